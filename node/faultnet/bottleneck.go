package faultnet

import (
	"sync"
	"time"
)

// bottleneck is a queue that several connections share.
type bottleneck struct {
	mu     sync.Mutex // locked after the mutex of a connection
	sentAt time.Time  // when the last packet has left the queue
}

// bottleneckOf returns the queue of one direction of a link, or nil unless the link is shared. Callers hold n.mu.
func (n *Network) bottleneckOf(l link) *bottleneck {
	if !n.links[l].Shared {
		return nil
	}
	if n.bottlenecks[l.to] == nil {
		n.bottlenecks[l.to] = &bottleneck{}
	}
	return n.bottlenecks[l.to]
}

// pass returns when a packet leaves the queue. It arrives at the time `at`, and takes `transfer`. A nil queue is always empty.
func (b *bottleneck) pass(at time.Time, transfer time.Duration) time.Time {
	if b == nil {
		return at.Add(transfer)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sentAt = latest(b.sentAt, at).Add(transfer)
	return b.sentAt
}

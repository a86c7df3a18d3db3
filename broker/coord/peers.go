package coord

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"sync"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Peer is a connection to another broker. Several requests can be in progress on it at the same time.
// *conn.Client implements it.
type Peer interface {
	Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
	Versions() *conn.Versions
	Done() <-chan struct{}
	Close() error
}

// DialPeer connects to another broker.
type DialPeer func(ctx context.Context, node ids.NodeID) (Peer, error)

var errPeersClosed = errors.New("the broker shuts down")

// maxLinks is the largest number of connections that one `peers` opens to a broker.
const maxLinks = 32

// peers holds the connections to the brokers to which requests were sent.
//
// A broker answers the requests of a connection in order, so a request that waits for a partition would delay
// all later ones. Requests in progress therefore share a connection only if they wait for the same partitions.
type peers struct {
	dial DialPeer
	seed maphash.Seed

	mu     sync.Mutex // guards the fields below and those of the links; no other lock is taken while it is held
	links  map[ids.NodeID][]*link
	uses   int64 // how often an idle link was taken
	closed bool
}

// link is a connection to a broker.
type link struct {
	dialed chan struct{} // closed when peer or err is set
	peer   Peer
	err    error

	requests   int    // in progress
	partitions uint64 // hash of the partitions for which the first of these requests waits
	taken      int64  // value of peers.uses when the link was last idle
	failed     bool   // the link takes no more requests, and is closed after the last one
}

func newPeers(dial DialPeer) *peers {
	return &peers{dial: dial, seed: maphash.MakeSeed(), links: map[ids.NodeID][]*link{}}
}

// do sends a request to a broker and waits for the response. The version of req must be set. The response may
// wait for the replicas of the partitions in waitsFor.
func (p *peers) do(ctx context.Context, node ids.NodeID, req kmsg.Request, waitsFor ...ids.TopicPartition) (kmsg.Response, error) {
	return p.use(ctx, node, waitsFor, func(peer Peer) (kmsg.Response, error) { return peer.Do(ctx, req) })
}

// use is like do, for a caller that must see the connection before it sends its request.
func (p *peers) use(ctx context.Context, node ids.NodeID, waitsFor []ids.TopicPartition, send func(Peer) (kmsg.Response, error)) (_ kmsg.Response, err error) {
	var h maphash.Hash
	h.SetSeed(p.seed)
	for _, tp := range waitsFor {
		maphash.WriteComparable(&h, tp)
	}
	l, isNew := p.take(node, h.Sum64())
	if l == nil {
		return nil, errPeersClosed
	}
	defer func() { p.release(node, l, err != nil) }()
	if isNew {
		p.connect(ctx, node, l)
	}
	select {
	case <-l.dialed:
		err = l.err
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		return nil, fmt.Errorf("connect to broker %d: %w", node, err)
	}
	resp, err := send(l.peer)
	if err != nil {
		return nil, fmt.Errorf("broker %d: %w", node, err)
	}
	return resp, nil
}

// take returns the link for a request, or nil after close. The caller must connect a new link.
func (p *peers) take(node ids.NodeID, partitions uint64) (_ *link, isNew bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, false
	}
	p.links[node] = slices.DeleteFunc(p.links[node], (*link).hasEnded)
	var idle, newest *link
	for _, l := range p.links[node] {
		switch {
		case l.failed:
		case l.requests > 0 && l.partitions == partitions:
			l.requests++
			return l, false
		case l.requests == 0 && idle == nil:
			idle = l
		case newest == nil || l.taken > newest.taken:
			newest = l
		}
	}
	if idle == nil && newest != nil && len(p.links[node]) >= maxLinks {
		newest.requests++ // its requests are the least likely ones to wait for long
		return newest, false
	}
	if isNew = idle == nil; isNew {
		idle = &link{dialed: make(chan struct{})}
		p.links[node] = append(p.links[node], idle)
	}
	p.uses++
	idle.requests, idle.partitions, idle.taken = 1, partitions, p.uses
	return idle, isNew
}

func (l *link) hasEnded() bool {
	if l.peer == nil {
		return false
	}
	select {
	case <-l.peer.Done():
		return true
	default:
		return false
	}
}

func (p *peers) connect(ctx context.Context, node ids.NodeID, l *link) {
	peer, err := p.dial(ctx, node)
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil && p.closed {
		_ = peer.Close()
		err = errPeersClosed
	}
	if l.err = err; err == nil {
		l.peer = peer
	}
	close(l.dialed)
}

// release is called when a request has ended. A failure also closes the idle links to that broker: if a firewall has forgotten
// them too, each would cost another timeout.
func (p *peers) release(node ids.NodeID, l *link, failed bool) {
	p.mu.Lock()
	l.requests--
	l.failed = l.failed || failed
	var ended []Peer
	if l.failed {
		p.links[node] = slices.DeleteFunc(p.links[node], func(other *link) bool {
			ends := other.requests == 0 && (failed || other == l)
			if ends && other.peer != nil {
				ended = append(ended, other.peer)
			}
			return ends
		})
	}
	p.mu.Unlock()
	for _, peer := range ended {
		_ = peer.Close()
	}
}

func (p *peers) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, links := range p.links {
		for _, l := range links {
			if l.peer != nil {
				_ = l.peer.Close()
			}
		}
	}
	clear(p.links)
}

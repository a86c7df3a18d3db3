package coord

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// leaderCheckInterval is how often a request that waits for a broker looks for an election. Nearly all requests
// are answered before the first check.
const leaderCheckInterval = 50 * time.Millisecond

// leaderWatch follows the partitions of a request to their leader. A broker whose machine has stopped neither
// answers nor closes its connections, so the request would otherwise wait for its time limit.
type leaderWatch struct {
	image       func() *image.Image
	node        ids.NodeID
	brokerEpoch int64
	moved       func([]ids.TopicPartition)
	cancel      context.CancelFunc

	mu      sync.Mutex // guards the fields below
	waiting []ids.TopicPartition
	seen    *image.Image // of the last check
	timer   *time.Timer
	stopped bool
	pinned  bool        // see ignoreElections
	useless func() bool // see endWhen; may be nil
}

// watchLeader returns a context for a request to the leader of partitions. The context ends after the timeout, or when
// all partitions have another leader. The function `moved`, which may be nil, gets the partitions that have one.
// The caller must call stop.
func watchLeader(img func() *image.Image, node ids.NodeID, partitions []ids.TopicPartition, timeout time.Duration,
	moved func([]ids.TopicPartition)) (context.Context, *leaderWatch) {
	ctx, cancel := conn.WithSilenceTimeout(context.Background(), timeout)
	w := &leaderWatch{image: img, node: node, brokerEpoch: brokerEpoch(img(), node), moved: moved, cancel: cancel, waiting: partitions}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(leaderCheckInterval, w.check)
	return ctx, w
}

func brokerEpoch(img *image.Image, node ids.NodeID) int64 {
	if b := img.Cluster.Broker(node); b != nil {
		return b.Epoch
	}
	return -1
}

// stop ends the watch, and returns the partitions that have not moved.
func (w *leaderWatch) stop() []ids.TopicPartition {
	w.cancel()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stopped = true
	w.timer.Stop()
	return w.waiting
}

// ignoreElections makes the request wait for its answer or its timeout, unless the broker restarts. It reports whether
// none of the n partitions has moved yet.
func (w *leaderWatch) ignoreElections(n int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pinned = true
	return len(w.waiting) == n
}

// endWhen also ends the context when useless() is true. A broker that is cut off learns of no election.
func (w *leaderWatch) endWhen(useless func() bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.useless = useless
}

func (w *leaderWatch) check() {
	if moved := w.takeMoved(); len(moved) > 0 && w.moved != nil {
		w.moved(moved)
	}
}

// takeMoved removes the partitions that another process leads, and those that were deleted. A partition without
// a leader is kept: if the same process leads it again, a repeated request could overtake the first.
func (w *leaderWatch) takeMoved() (moved []ids.TopicPartition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopped {
		return nil
	}
	if img := w.image(); img != w.seen {
		w.seen = img
		restarted := brokerEpoch(img, w.node) != w.brokerEpoch
		w.waiting = slices.DeleteFunc(slices.Clone(w.waiting), func(tp ids.TopicPartition) bool {
			p := img.Topics.Partition(tp)
			gone := restarted || !w.pinned && (p == nil || p.Leader != w.node && p.Leader != ids.NoNode)
			if gone {
				moved = append(moved, tp)
			}
			return gone
		})
	}
	if len(w.waiting) == 0 || w.useless != nil && w.useless() {
		w.cancel()
	} else {
		w.timer.Reset(leaderCheckInterval)
	}
	return moved
}

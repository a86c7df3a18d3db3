package raftio

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/conn"
)

// progressPeriod returns the time between two looks at a reply that is arriving.
func (w *network) progressPeriod() time.Duration {
	return min(w.node.o.Config.RequestTimeout, w.node.o.Config.FetchTimeout)/4 + time.Millisecond
}

// awaitSlowReply delays a request for records while an earlier reply arrives. The core asks again after each change of its role,
// and on a slow link the large replies to outdated requests would pile up.
func (w *network) awaitSlowReply(ctx context.Context, c *conn.Client, request raft.Body) error {
	_, snapshot := request.(raft.SnapshotRequest)
	_, fetch := request.(raft.FetchRequest)
	for period := w.progressPeriod(); (fetch || snapshot) && c.Receiving(period); {
		if !sleep.For(ctx, period/10) {
			return ctx.Err()
		}
	}
	return nil
}

// reportProgress sends raft.Receiving to the core while the reply to m arrives. The result ends this, and returns the
// number of periods that the reply has taken.
func (w *network) reportProgress(c *conn.Client, m raft.Message) (stop func() (periods int32)) {
	period := w.progressPeriod()
	var (
		mu      sync.Mutex // guards the variables below
		timer   *time.Timer
		reports int32
		stopped bool
	)
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(period, func() {
		receiving := c.Receiving(period)
		if receiving {
			w.node.receive(raft.Message{Call: m.Call, From: m.To.ID, Body: raft.Receiving{}})
		}
		mu.Lock()
		defer mu.Unlock()
		if receiving {
			reports++
		}
		if !stopped {
			timer.Reset(period)
		}
	})
	return func() int32 {
		mu.Lock()
		defer mu.Unlock()
		stopped = true
		timer.Stop()
		return reports
	}
}

// leastReplyBytes is the lowest value of a replyLimit.
const leastReplyBytes = 16 << 10

// replyLimit makes the replies on a slow link smaller. A leader resigns if a majority sends no requests, and a follower sends
// none while it receives a reply.
type replyLimit struct {
	bytes atomic.Int32 // 0 = no limit
}

func (l *replyLimit) apply(request raft.Body) raft.Body {
	limit := l.bytes.Load()
	if limit == 0 {
		return request
	}
	switch r := request.(type) {
	case raft.FetchRequest:
		r.MaxBytes = min(r.MaxBytes, limit)
		return r
	case raft.SnapshotRequest:
		r.MaxBytes = min(r.MaxBytes, limit)
		return r
	}
	return request
}

// adjust lowers the limit after a slow reply, and raises it after a fast one that has used most of it.
func (l *replyLimit) adjust(reply raft.Body, periods int32) {
	var size int32
	switch r := reply.(type) {
	case raft.FetchReply:
		size = int32(len(r.Data))
	case raft.SnapshotReply:
		size = int32(len(r.Data))
	}
	if limit := l.bytes.Load(); periods > 1 { // a fast reply may be seen once by chance
		l.bytes.Store(max(size/periods, leastReplyBytes))
	} else if limit > 0 && size > limit/2 {
		l.bytes.Store(2 * min(limit, math.MaxInt32/2))
	}
}

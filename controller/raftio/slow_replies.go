package raftio

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/protocol/conn"
)

// reportProgress sends raft.Receiving to the core while the reply to m arrives. The result ends this, and reports whether
// the reply was slow.
func (w *network) reportProgress(c *conn.Client, m raft.Message) (stop func() (slow bool)) {
	period := min(w.node.o.Config.RequestTimeout, w.node.o.Config.FetchTimeout)/4 + time.Millisecond
	var (
		mu      sync.Mutex // guards the variables below
		timer   *time.Timer
		reports int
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
	return func() bool {
		mu.Lock()
		defer mu.Unlock()
		stopped = true
		timer.Stop()
		return reports > 1 // one report may meet a fast reply by chance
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
func (l *replyLimit) adjust(reply raft.Body, slow bool) {
	var size int32
	switch r := reply.(type) {
	case raft.FetchReply:
		size = int32(len(r.Data))
	case raft.SnapshotReply:
		size = int32(len(r.Data))
	}
	if limit := l.bytes.Load(); slow {
		l.bytes.Store(max(size/4, leastReplyBytes))
	} else if limit > 0 && size > limit/2 {
		l.bytes.Store(2 * min(limit, math.MaxInt32/2))
	}
}

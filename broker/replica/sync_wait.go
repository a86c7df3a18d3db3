package replica

import (
	"time"

	"github.com/gregorbroker/gregor/storage/partlog"
)

// longestSyncWait limits SyncWait.Wait, after which a request is answered with the older high watermark.
const longestSyncWait = time.Second

// SyncWait lets a request see the records that were appended before it, if only the leader's own sync keeps them from being
// committed. On a single Apache Kafka node, a record with acks=1 or a transaction's marker counts at once, and applications
// rely on that when they ask for the end offset. The zero value is ready for use.
type SyncWait struct{ committed []chan struct{} }

// Add does not wait, so that the partitions of a request share a sync.
func (w *SyncWait) Add(p *Partition) {
	if !p.leadsOpenLog() || p.queueDisk().Stalled() || !p.lockUnlessStalled() {
		return
	}
	defer p.mu.Unlock()
	c := &p.core
	if !c.role.leads || !c.syncDue || len(c.followers) > 0 || c.highWatermark >= c.logEnd {
		return
	}
	committed := make(chan struct{})
	w.committed = append(w.committed, committed)
	p.unacked = append(p.unacked, unacked{origin: partlog.Coordinator, last: c.logEnd - 1, done: func(AppendResult) { close(committed) }})
}

// Wait returns when the records are committed or their partition has failed. It calls beforeWait if it may block.
func (w *SyncWait) Wait(beforeWait func()) {
	if len(w.committed) == 0 {
		return
	}
	beforeWait()
	limit := time.NewTimer(longestSyncWait)
	defer limit.Stop()
	for _, committed := range w.committed {
		select {
		case <-committed:
		case <-limit.C:
			return
		}
	}
}

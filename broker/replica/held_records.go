package replica

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/gregorbroker/gregor/broker/replica/holds"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/hold"
)

// HeldRecords keeps the retention by time from deleting unfinished jobs and dead letters. It implements
// logdir.Holds, and is safe for concurrent use.
type HeldRecords struct {
	m     *Manager
	table atomic.Pointer[holds.Table]

	mu   sync.Mutex
	held map[*Partition]extensions.HeldRecords // as the last retention has found them
}

func newHeldRecords(m *Manager) *HeldRecords {
	h := &HeldRecords{m: m, held: map[*Partition]extensions.HeldRecords{}}
	h.table.Store(&holds.Table{Stored: &holds.Stored{}, Starts: &holds.Starts{}})
	return h
}

// SetTable replaces the holds and the start offsets of the queues.
func (h *HeldRecords) SetTable(t *holds.Table) { h.table.Store(t) }

// Table returns the argument of SetTable.
func (h *HeldRecords) Table() *holds.Table { return h.table.Load() }

func (h *HeldRecords) find(p *Partition) (hold.Set, extensions.Hold) {
	id := ids.TopicIDPartition{Topic: p.TopicID(), Partition: p.TP().Partition}
	return h.table.Load().Find(id, p.TP().Topic, p.topic.settings().Holds, p.EpochHistory)
}

// Of implements logdir.Holds.
func (h *HeldRecords) Of(tp ids.TopicPartition) hold.Set {
	p, err := h.m.Get(tp)
	if err != nil {
		return holds.Everything()
	}
	set, _ := h.find(p)
	return set
}

// ReportHeld implements logdir.Holds.
func (h *HeldRecords) ReportHeld(tp ids.TopicPartition, bytes int64) {
	if p, err := h.m.Get(tp); err == nil {
		h.report(p, bytes)
	}
}

func (h *HeldRecords) report(p *Partition, bytes int64) {
	var why extensions.Hold
	if bytes > 0 {
		_, why = h.find(p)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if why.Reason == "" {
		delete(h.held, p)
		return
	}
	h.held[p] = extensions.HeldRecords{Topic: p.TP().Topic, Hold: why, Bytes: bytes}
}

// forgetRetired is called periodically, so that removed partitions can be freed.
func (h *HeldRecords) forgetRetired() {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.held, func(p *Partition, _ extensions.HeldRecords) bool { return p.retired.Load() })
}

// List returns the sum for each topic and hold, the largest first. It waits for no disk.
func (h *HeldRecords) List() (list []extensions.HeldRecords) {
	sums := map[extensions.HeldRecords]int64{}
	h.mu.Lock()
	for _, r := range h.held {
		sums[extensions.HeldRecords{Topic: r.Topic, Hold: r.Hold}] += r.Bytes
	}
	h.mu.Unlock()
	for r, bytes := range sums {
		r.Bytes = bytes
		list = append(list, r)
	}
	slices.SortFunc(list, func(a, b extensions.HeldRecords) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Group, b.Group))
	})
	return list
}

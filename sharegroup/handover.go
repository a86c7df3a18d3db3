package sharegroup

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// A leader that resigns reports the waits of its records to all brokers (window/handover.go). The next leader uses this
// report only if no other leader has loaded the state in between, because a member may have renewed a lock there. Without
// a report it keeps whole locks. A late report only makes the waits longer.

// handoverLifetime is how long a broker keeps a report for the case that it loads the partition.
const handoverLifetime = time.Minute

// knownHandover is the latest report for a share partition.
type knownHandover struct {
	*extensions.Handover
	arrivedAt int64 // ms
}

// handOver tells all brokers the waits of partitions that have a new leader epoch.
func (s *Service) handOver(partitions ...*Partition) {
	var list []extensions.Progress
	for _, p := range partitions {
		if h := p.handOver(); h != nil {
			list = append(list, extensions.Progress{Member: extensions.Member{Group: p.key.Group}, Handover: h})
		}
	}
	s.Progressed(list)
	if len(list) > 0 && s.Peers != nil {
		s.Peers.Report(list)
	}
}

// handOver returns nil if the next leader inherits no lock, or has been told.
func (p *Partition) handOver() *extensions.Handover {
	s := p.service.Settings(p.key.Group).Settings
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.window == nil || p.window.HandedOver() || !s.KeepsLocks() {
		return nil
	}
	if !p.window.Busy() && !p.window.HasRetries() {
		return nil
	}
	now := p.service.Clock()
	h := &extensions.Handover{
		TopicID: p.key.TopicID, Partition: p.key.Partition, LeaderEpoch: p.leader, StateEpoch: p.stateEpoch, StillMs: now - p.movedAt,
	}
	for _, w := range p.window.HandOver(now) {
		h.Waits = append(h.Waits, extensions.Wait(w))
	}
	return h
}

// rememberHandover handles the report of a former leader. The caller holds the group's lock.
func (s *Service) rememberHandover(group string, h *extensions.Handover) {
	k := deliverystate.Key{Group: group, TopicID: h.TopicID, Partition: h.Partition}
	st := s.stripeOf(group)
	if known, ok := st.handovers[k]; ok && known.LeaderEpoch >= h.LeaderEpoch {
		return
	}
	st.handovers[k] = knownHandover{h, s.Clock()}
	time.AfterFunc(handoverLifetime, func() {
		st.mu.Lock()
		defer st.mu.Unlock()
		if st.handovers[k].Handover == h {
			delete(st.handovers, k)
		}
	})
	go s.takeOver(k)
}

// findPredecessor asks which leader has loaded the state last. It must be called before this leader reads the state.
func (p *Partition) findPredecessor() {
	p.service.States.ReadSummary(p.key, p.leader, func(state deliverystate.State, err *kerr.Error) {
		if err != nil || state.LeaderEpoch >= p.leader {
			return
		}
		p.mu.Lock()
		p.predecessor = state.LeaderEpoch
		p.mu.Unlock()
	})
}

// takeOver applies the report of the predecessor, if it has arrived and the partition is loaded.
func (s *Service) takeOver(k deliverystate.Key) {
	st := s.stripeOf(k.Group)
	st.mu.Lock()
	h, ok := st.handovers[k]
	st.mu.Unlock()
	if !ok {
		return
	}
	if p := s.Known(k); p != nil && p.takeOver(h) {
		p.changed()
	}
}

func (p *Partition) takeOver(h knownHandover) bool {
	s := p.service.Settings(p.key.Group).Settings
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil || h.LeaderEpoch != p.predecessor || h.StateEpoch != p.stateEpoch {
		return false
	}
	p.predecessor = ids.NoEpoch
	waits := make([]window.Wait, len(h.Waits))
	for i, w := range h.Waits {
		waits[i] = window.Wait(w)
	}
	p.window.TakeOver(waits, h.arrivedAt, &s)
	if p.movedAt == p.loadedAt {
		p.movedAt = h.arrivedAt - h.StillMs
	}
	p.setTimer(p.service.Clock())
	return true
}

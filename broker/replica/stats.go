package replica

import (
	"sync/atomic"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/producers"
)

// Stats are the metrics of one partition. EachStats does not open logs. If a log is not open or its disk stalls, the
// fields that describe the log are 0.
type Stats struct {
	TP                 ids.TopicPartition
	Leads              bool
	Replicas, ISR, Min int // Min is the ISR size that acks=all requires
	Offline            bool
	Opened             bool
	Start, End         ids.Offset
	HighWatermark      ids.Offset
	LastStable         ids.Offset
	Bytes              int64
	Segments           int
	// Lag is the number of committed records that this follower lacked after its last fetch.
	Lag int64
	// Reassigning is true if this broker leads the partition and its replicas are being changed.
	Reassigning bool
	// Open is the open transaction that prevents the last stable offset from advancing, nil if there is
	// none.
	Open *producers.OpenTransaction
}

// ReplicationCounts counts events and bytes of replication since the start of the broker. The fields
// are safe for concurrent use.
type ReplicationCounts struct {
	ISRShrinks, ISRExpands atomic.Int64 // ISR changes of partitions that this broker leads
	ISRFailures            atomic.Int64 // changes that the controller refused
	BytesIn, BytesOut      atomic.Int64 // bytes of records copied from leaders and to followers
	FailingFetchers        atomic.Int64 // fetchers that cannot reach their leader at present
}

// Replication returns the counts of this broker.
func (m *Manager) Replication() *ReplicationCounts { return &m.counts }

// UnderReplicated reports whether this broker leads the partition and a replica is not in
// sync.
func (s *Stats) UnderReplicated() bool { return s.Leads && s.ISR < s.Replicas }

// UnderMinISR reports whether the ISR is too small for acks=all.
func (s *Stats) UnderMinISR() bool { return s.Leads && s.ISR < s.Min }

// AtMinISR reports whether acks=all would fail if one more replica left the ISR.
func (s *Stats) AtMinISR() bool { return s.Leads && s.ISR == s.Min }

// EachStats calls f for every partition of this broker.
func (m *Manager) EachStats(f func(Stats)) {
	img := m.Image()
	m.Each(func(p *Partition) bool {
		if t := img.Topics.ByID(p.TopicID()); t != nil {
			f(p.stats(t))
		}
		return true
	})
}

func (p *Partition) stats(t *image.Topic) Stats {
	s := Stats{TP: p.TP(), Leads: p.role.Load().leads, Min: p.topic.settings().MinISR, Lag: p.lag.Load()}
	if reg := t.Partition(p.index); reg != nil {
		s.Replicas, s.ISR = len(reg.Replicas), len(reg.ISR)
		s.Min = min(s.Min, s.Replicas)
		s.Reassigning = s.Leads && len(reg.Adding)+len(reg.Removing) > 0
		s.Offline = reg.Leader == ids.NoNode
	}
	log := p.log.Load()
	if log == nil || p.Stalled() { // the log's lock may be held
		return s
	}
	s.Opened = true
	s.Start, s.End = log.StartOffset(), log.EndOffset()
	s.HighWatermark, s.LastStable = p.HighWatermark(), p.LastStable()
	s.Bytes, s.Segments = log.Size(), log.Segments()
	if s.LastStable < s.HighWatermark {
		if t, ok := log.OldestTransaction(); ok {
			s.Open = &t
		}
	}
	return s
}

func (c *ReplicationCounts) isrChanged(before, after int) {
	switch {
	case after < before:
		c.ISRShrinks.Add(1)
	case after > before:
		c.ISRExpands.Add(1)
	}
}

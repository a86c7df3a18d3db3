package sharegroup

import (
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// StatsTag is a private tagged field (KIP-482). If a DescribeShareGroupOffsets request contains this
// field, with any value, the response contains it too. Its value in the response is []Stats as JSON,
// for the groups in the request and the partitions that the broker leads. Without the field, the
// response has the same bytes as Kafka's.
const StatsTag = 1_000_002

// Stats describes a share partition. A record is counted only if the group has received it and if it
// is after the offset `Start`.
type Stats struct {
	Group        string      `json:"group"`
	TopicID      ids.TopicID `json:"topicId"`
	Partition    int32       `json:"partition"`
	Start        ids.Offset  `json:"start"` // all records before it are finished
	Available    int64       `json:"available"`
	Acquired     int64       `json:"acquired"`
	Acknowledged int64       `json:"acknowledged"`
	Archived     int64       `json:"archived"`
	// OldestLockMs is the time since the oldest lock was given or renewed. It is 0 if no record is locked.
	OldestLockMs int64 `json:"oldestLockMs"`
	// Redeliveries counts records that were delivered again since this broker leads the partition.
	Redeliveries int64 `json:"redeliveries"`
	// DeadLetters counts records that were written to the group's dead-letter topic since this broker
	// leads the partition. LostDeadLetters counts records that could not be written there.
	DeadLetters     int64 `json:"deadLetters"`
	LostDeadLetters int64 `json:"lostDeadLetters"`
}

// Each calls the function f for every share partition that members read from this broker.
func (s *Service) Each(f func(Stats)) {
	for _, p := range s.all() {
		if x, ok := p.stats(); ok {
			f(x)
		}
	}
}

// stats returns false for a partition that is not loaded.
func (p *Partition) stats() (Stats, bool) {
	lockMs := p.service.Settings(p.key.Group).LockMs
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil {
		return Stats{}, false
	}
	c := p.window.Count()
	x := Stats{Group: p.key.Group, TopicID: p.key.TopicID, Partition: p.key.Partition, Start: p.window.Start(),
		Available: c.Available, Acquired: c.Acquired, Acknowledged: c.Acknowledged, Archived: c.Archived, Redeliveries: p.redeliveries,
		DeadLetters: p.deadLetters, LostDeadLetters: p.lostDeadLetters}
	if c.Expires != 0 {
		x.OldestLockMs = max(0, p.service.Clock()-(c.Expires-lockMs))
	}
	return x, true
}

// Acknowledged returns the number of records that were acknowledged with one type, such as
// window.Accept, since the start of the broker. A repeated acknowledgement is counted again.
func (s *Service) Acknowledged(kind int8) int64 { return s.acknowledged[kind].Load() }

// countAcknowledged counts the records of valid acknowledgements.
func (s *Service) countAcknowledged(acks []window.Ack) {
	var records [len(s.acknowledged)]int64
	for _, a := range acks {
		perType := int64(1)
		if len(a.Types) == 1 {
			perType = int64(a.Last-a.First) + 1
		}
		for _, kind := range a.Types {
			records[kind] += perType
		}
	}
	for kind, n := range records {
		if n > 0 {
			s.acknowledged[kind].Add(n)
		}
	}
}

package sharegroup

import (
	"maps"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// Stats describes a share partition. A record is counted only if the group has received it and if it
// is after the offset `Start`.
type Stats struct {
	Group        string      `json:"group"`
	TopicID      ids.TopicID `json:"topicId"`
	Partition    int32       `json:"partition"`
	Start        ids.Offset  `json:"start"` // all records before it are finished
	End          ids.Offset  `json:"end"`   // the group has not looked at the records from here on
	Available    int64       `json:"available"`
	Acquired     int64       `json:"acquired"`
	Acknowledged int64       `json:"acknowledged"`
	Archived     int64       `json:"archived"`
	// Claimed records belong to an open transaction, Delayed ones wait for their retry, and Blocked ones wait for
	// another record with their key. None of them is counted as available or acquired.
	Claimed int64 `json:"claimed"`
	Delayed int64 `json:"delayed"`
	Blocked int64 `json:"blocked"`
	// OldestLockMs is the time since the oldest lock was given or renewed. It is 0 if no record is locked.
	OldestLockMs int64 `json:"oldestLockMs"`
	// Redeliveries counts records that were delivered again since this broker leads the partition.
	Redeliveries int64 `json:"redeliveries"`
	// DeadLetters counts records that were written to the group's dead-letter topic since this broker
	// leads the partition. LostDeadLetters counts records that could not be written there.
	DeadLetters     int64 `json:"deadLetters"`
	LostDeadLetters int64 `json:"lostDeadLetters"`
	// WaitingDeadLetters is the number of records that are not yet in the dead-letter topic. DeadLetterWaitMs is
	// the time for which none of them could be written, and DeadLetterError is the error of the last attempt.
	WaitingDeadLetters int64  `json:"waitingDeadLetters"`
	DeadLetterWaitMs   int64  `json:"deadLetterWaitMs"`
	DeadLetterError    string `json:"deadLetterError,omitempty"`
	// Deleted counts the offsets that were deleted from the log before the group had finished them.
	Deleted int64 `json:"deleted"`
	// Stopped are those of the delayed records that have reached the delivery limit, and block their keys.
	Stopped int64 `json:"stopped"`
	// Scheduled records are not due. ScheduleFull is true if they fill the window, and later records may be due earlier.
	Scheduled    int64 `json:"scheduled"`
	ScheduleFull bool  `json:"scheduleFull"`
	// StillMs is the time for which records have been locked, claimed or delayed, and none was finished.
	StillMs int64 `json:"stillMs"`
	// GivenUp counts the records that were given up since this broker leads the partition, by the name of their window.Cause.
	GivenUp map[string]int64 `json:"givenUp,omitempty"`
	// DiscardedAtMs is the last time, since 1970, at which an option of the group gave up a record without a dead letter.
	DiscardedAtMs int64 `json:"discardedAtMs,omitempty"`
	// Hung has the members whose locks have expired without an answer, with the time since they got their records, in ms.
	Hung         map[string]int64 `json:"hung,omitempty"`
	JobTimeoutMs int64            `json:"jobTimeoutMs,omitempty"`
	// OnlyCounters is true if the share partition is not loaded. Only the counters are then valid.
	OnlyCounters bool `json:"onlyCounters,omitempty"`
}

// AlsoCounters is the value with which a request for Stats also asks for those with OnlyCounters. Older clients would
// take them for loaded partitions.
const AlsoCounters = "counters"

// Each calls the function f for every share partition that members read from this broker, and for those that
// only have counters.
func (s *Service) Each(f func(Stats)) {
	s.mu.Lock()
	rest := maps.Clone(s.counters)
	s.mu.Unlock()
	for _, p := range s.all() {
		if x, ok := p.stats(); ok {
			delete(rest, p.key)
			f(x)
		}
	}
	for k, c := range rest {
		x := c.stats(k)
		x.OnlyCounters = true
		f(x)
	}
}

// stats returns false for a partition that is not loaded.
func (p *Partition) stats() (Stats, bool) {
	s := p.service.Settings(p.key.Group).Settings
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil {
		return Stats{}, false
	}
	c := p.window.Count(&s)
	x := p.counters.stats(p.key)
	x.Start, x.Available, x.Acquired, x.Acknowledged, x.Archived = p.window.Start(), c.Available, c.Acquired, c.Acknowledged, c.Archived
	x.End, x.Claimed, x.Delayed, x.Blocked = p.window.End(), c.Claimed, c.Delayed, c.Blocked
	x.Scheduled, x.ScheduleFull = c.Scheduled, c.Scheduled > 0 && s.Schedule.ByHeader && p.window.Full(&s)
	if x.Stopped = c.Stopped; c.Acquired+c.Claimed+c.Delayed > 0 {
		x.StillMs = p.service.Clock() - p.movedAt
	}
	if x.WaitingDeadLetters = c.Archiving; p.letters.writing {
		x.DeadLetterWaitMs = p.service.Clock() - p.letters.since
	}
	if p.letters.err != nil {
		x.DeadLetterError = p.letters.err.Error()
	}
	x.Hung, x.JobTimeoutMs = p.hungMembers(&s), s.JobMs
	if c.Expires != 0 {
		x.OldestLockMs = max(0, p.service.Clock()-(c.Expires-s.LockMs))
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

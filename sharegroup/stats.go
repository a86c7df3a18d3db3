package sharegroup

import (
	"maps"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// Each calls the function f for every share partition that members read from this broker, and for those that
// only have counters.
func (s *Service) Each(f func(extensions.ShareStats)) {
	isFailing := map[string]bool{}
	report := func(x extensions.ShareStats) {
		if !isFailing[x.Group] {
			x.FailingJobs = s.stripeOf(x.Group).streaks.failingJobs(x.Group, x.TopicID, s.Clock())
			isFailing[x.Group] = x.FailingJobs > 0
		}
		f(x)
	}
	rest := map[deliverystate.Key]*counters{}
	s.eachStripe(func(st *stripe) { maps.Copy(rest, st.counters) })
	for _, p := range s.all() {
		if x, ok := p.stats(); ok {
			delete(rest, p.key)
			if len(x.Hung) > 0 {
				s.removeActive(x.Group, x.Hung)
			}
			report(x)
		}
	}
	for k, c := range rest {
		x := c.stats(k)
		x.OnlyCounters = true
		report(x)
	}
}

// stats returns false for a partition that is not loaded.
func (p *Partition) stats() (extensions.ShareStats, bool) {
	s := p.service.Settings(p.key.Group).Settings
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil {
		return extensions.ShareStats{}, false
	}
	c := p.window.Count(&s)
	x := p.counters.stats(p.key)
	x.Start, x.Available, x.Acquired, x.Acknowledged, x.Archived = p.window.Start(), c.Available, c.Acquired, c.Acknowledged, c.Archived
	x.End, x.Claimed, x.Delayed, x.Blocked = p.window.End(), c.Claimed, c.Delayed, c.Blocked
	x.Scheduled, x.ScheduleFull = c.Scheduled, c.Scheduled > 0 && s.Schedule.ByHeader && p.window.Full(&s)
	if x.Stopped = c.Stopped; c.Acquired+c.Claimed+c.Delayed > 0 && !s.Paused {
		x.StillMs = p.service.Clock() - p.movedAt
	}
	if x.WaitingDeadLetters = c.Archiving; p.letters.writing {
		x.DeadLetterWaitMs = p.service.Clock() - p.letters.since
	}
	if p.letters.err != nil {
		x.DeadLetterError = p.letters.err.Error()
	}
	x.Hung, x.HungJobs = p.hungMembers(&s)
	x.JobTimeoutMs = s.JobMs
	if !s.HasOptions() {
		x.Expiries = p.counters.recentExpiries(p.service.Clock())
	}
	if s.JobMs > 0 && !p.resigned.Load() {
		x.LongJobs = len(p.window.LongLocks(&s))
	}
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

package sharegroup

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"
	"weak"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/jobformat"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// counterRetention is how long the counters of a share partition are kept while no member reads it. The broker
// is not told when a group is deleted.
const counterRetention = 7 * 24 * time.Hour

// counters count records of a share partition. They outlive the Partition, which ends with the group's sessions.
type counters struct {
	redeliveries    atomic.Int64 // records that were acquired again
	deadLetters     atomic.Int64 // records that were written to the dead-letter topic
	lostDeadLetters atomic.Int64 // records that could not be written to the dead-letter topic
	deleted         atomic.Int64 // offsets that were deleted from the log before they were finished
	givenUp         [jobformat.NumCauses]atomic.Int64
	// reportedAt is the system time, in ms, of the last call of Options.Discarded, or 0.
	reportedAt [jobformat.NumCauses]atomic.Int64
	// expiries is the length of the latest series of expired locks, and expiredAt the time of the last one, in ms.
	expiries, expiredAt atomic.Int64

	expiry *time.Timer // nil while a Partition uses the counters; the group's lock guards it
}

func (c *counters) stats(k deliverystate.Key) extensions.ShareStats {
	x := extensions.ShareStats{Group: k.Group, TopicID: k.TopicID, Partition: k.Partition,
		Redeliveries: c.redeliveries.Load(), DeadLetters: c.deadLetters.Load(), LostDeadLetters: c.lostDeadLetters.Load(), Deleted: c.deleted.Load()}
	for why := range jobformat.NumCauses {
		if n := c.givenUp[why].Load(); n > 0 {
			if x.GivenUp == nil {
				x.GivenUp = map[string]int64{}
			}
			x.GivenUp[why.String()] = n
		}
	}
	return x
}

func (c *counters) isZero() bool {
	sum := c.redeliveries.Load() + c.deadLetters.Load() + c.lostDeadLetters.Load() + c.deleted.Load()
	for why := range c.givenUp {
		sum += c.givenUp[why].Load()
	}
	return sum == 0
}

// discardedIntervalMs is the least time between two calls of Options.Discarded for one partition and cause.
const discardedIntervalMs = 60_000

// countGivenUp counts the records that the window has given up, and reports discarded ones. It also counts the outcomes
// of deliveries. The caller holds p.mu.
func (p *Partition) countGivenUp() {
	if o := p.window.TakeOutcomes(); o != (window.Outcomes{}) {
		p.service.stripeOf(p.key.Group).streaks.add(p.key, o, p.service.Clock())
	}
	c := p.counters
	for why, g := range p.window.TakeGivenUp() {
		if g.Records > 0 {
			c.givenUp[why].Add(g.Records)
		}
		if !g.Discarded {
			continue
		}
		now := p.service.Now().UnixMilli()
		if p.service.Discarded != nil && now-c.reportedAt[why].Load() >= discardedIntervalMs {
			c.reportedAt[why].Store(now)
			go p.service.Discarded(p.key, g.First, jobformat.Cause(why))
		}
	}
}

// expiryGapMs is the time without an expired lock that ends a series of them.
const expiryGapMs = 5 * 60_000

func (c *counters) recentExpiries(now int64) int64 {
	if now-c.expiredAt.Load() > expiryGapMs {
		return 0
	}
	return c.expiries.Load()
}

func (c *counters) countExpiry(now int64) {
	c.expiries.Store(c.recentExpiries(now) + 1)
	c.expiredAt.Store(now)
}

func (c *counters) stopExpiry() {
	if c.expiry != nil {
		c.expiry.Stop()
		c.expiry = nil
	}
}

// countersOf returns the counters for a new Partition. The caller holds the group's lock.
func (s *Service) countersOf(k deliverystate.Key) *counters {
	st := s.stripeOf(k.Group)
	c := st.counters[k]
	if c == nil {
		c = &counters{}
		st.counters[k] = c
	}
	c.stopExpiry()
	return c
}

// releaseCounters is called when the Partition of a key is removed. The caller holds the group's lock.
func (s *Service) releaseCounters(k deliverystate.Key) {
	st := s.stripeOf(k.Group)
	c := st.counters[k]
	if c == nil || c.isZero() {
		delete(st.counters, k)
		return
	}
	service := weak.Make(s) // the timer must not keep a broker in memory that has stopped
	c.expiry = time.AfterFunc(counterRetention, func() {
		s := service.Value()
		if s == nil {
			return
		}
		st := s.stripeOf(k.Group) // the outer one would keep the service too
		st.mu.Lock()
		defer st.mu.Unlock()
		if st.counters[k] == c && c.expiry != nil {
			delete(st.counters, k)
		}
	})
}

// forgetCounters removes the counters of the keys for which gone() is true.
func (s *Service) forgetCounters(gone func(deliverystate.Key) bool) {
	var keys []deliverystate.Key
	s.eachStripe(func(st *stripe) { keys = slices.AppendSeq(keys, maps.Keys(st.counters)) })
	for _, k := range slices.DeleteFunc(keys, func(k deliverystate.Key) bool { return !gone(k) }) {
		st := s.stripeOf(k.Group)
		st.mu.Lock()
		if c := st.counters[k]; c != nil {
			c.stopExpiry()
			delete(st.counters, k)
		}
		st.mu.Unlock()
	}
}

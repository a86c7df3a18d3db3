package groupcoord

import (
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/offsets"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
)

// sweepGroups is the number of groups that one step of the sweep examines. Requests are
// handled between steps.
const sweepGroups = 256

// sweep is the periodic search for expired offsets and empty groups
// (offsets.retention.check.interval.ms).
type sweep struct {
	next int64    // ms, when the next sweep begins
	left []string // groups that the current sweep has not examined yet

	// unread has the topics that a group with members has stopped reading, with Retention.Since at the first sweep that found
	// them so. Otherwise each rebalance would restart their retention time. Each sweep carries over the entries that still
	// apply from unreadBefore.
	unread, unreadBefore map[groupTopic]int64
}

type groupTopic struct{ group, topic string }

// unreadSince implements offsets.Expiration.UnreadSince.
func (w *sweep) unreadSince(id string, g group, topic string) (int64, bool) {
	if g.Subscribed(topic) {
		return 0, false
	}
	rule := g.Retention()
	if g.IsEmpty() {
		return rule.Since, !rule.Unlimited
	}
	key := groupTopic{id, topic}
	since, found := w.unreadBefore[key]
	if !found {
		since = rule.Since
	}
	if w.unread == nil {
		w.unread = map[groupTopic]int64{}
	}
	w.unread[key] = since
	return since, !rule.Unlimited
}

// nextSweep returns when the sweep continues. A shard without groups needs no sweep.
func (s *shard) nextSweep() (int64, bool) {
	if len(s.sweep.left) > 0 {
		return 0, true
	}
	return s.sweep.next, slices.ContainsFunc(s.kinds, func(k groupKind) bool { return k.Len() > 0 })
}

// sweepStep examines some groups. The deletions are independent of each other.
func (s *shard) sweepStep(now int64) runtime.Outcome {
	w := &s.sweep
	if len(w.left) == 0 {
		if now < w.next {
			return runtime.Outcome{}
		}
		w.left = s.groupIDs()
		w.unread, w.unreadBefore = nil, w.unread
		w.next = now + s.cfg.OffsetsRetentionCheck
	}
	n := min(sweepGroups, len(w.left))
	var out []runtime.Record
	expiryTime := min(now, s.s.clock.ExpiryTime())
	for _, id := range w.left[:n] {
		out = append(out, s.expired(id, expiryTime)...)
	}
	if w.left = w.left[n:]; len(w.left) == 0 {
		w.left = nil
	}
	return runtime.Outcome{Records: out, Split: true}
}

// expired returns the tombstones of a group's expired offsets, and of the group itself
// if it is empty and has no other offsets.
func (s *shard) expired(id string, now int64) []runtime.Record {
	_, g := s.find(id)
	if g == nil || g.Retention().Permanent {
		return nil
	}
	unreadSince := func(topic string) (int64, bool) { return s.sweep.unreadSince(id, g, topic) }
	out, all := s.offsets.Expired(id, offsets.Expiration{Time: s.cfg.OffsetsRetention, UnreadSince: unreadSince}, now)
	s.count.expired.Add(uint64(len(out)))
	if all && g.IsEmpty() {
		out = append(out, g.Tombstones()...)
	}
	return out
}

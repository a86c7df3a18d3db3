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
	// makesRoom is true in the second part of a sweep, in which `left` has the groups that lose their overdue offsets.
	makesRoom bool

	// unread has the topics that a group with members has stopped reading, with Retention.Since at the first sweep that found
	// them so. Otherwise each rebalance would restart their retention time. Each sweep carries over the entries that still
	// apply from unreadBefore.
	unread, unreadBefore map[groupTopic]int64
}

type groupTopic struct{ group, topic string }

// unreadSince implements offsets.Expiration.UnreadSince.
func (w *sweep) unreadSince(id string, g group, topic string) (int64, bool) {
	since, isUnread := w.knownUnreadSince(id, g, topic)
	if !g.IsEmpty() && !g.Subscribed(topic) {
		if w.unread == nil {
			w.unread = map[groupTopic]int64{}
		}
		w.unread[groupTopic{id, topic}] = since
	}
	return since, isUnread
}

// knownUnreadSince is unreadSince without an effect on later sweeps.
func (w *sweep) knownUnreadSince(id string, g group, topic string) (int64, bool) {
	if g.Subscribed(topic) {
		return 0, false
	}
	rule := g.Retention()
	if !g.IsEmpty() {
		for _, known := range []map[groupTopic]int64{w.unread, w.unreadBefore} {
			if since, found := known[groupTopic{id, topic}]; found {
				return since, !rule.Unlimited
			}
		}
	}
	return rule.Since, !rule.Unlimited
}

// nextSweep returns when the sweep continues. A shard without groups needs one only to forget its overdue offsets.
func (s *shard) nextSweep() (int64, bool) {
	if len(s.sweep.left) > 0 {
		return 0, true
	}
	return s.sweep.next, s.overdue.bytes > 0 || slices.ContainsFunc(s.kinds, func(k groupKind) bool { return k.Len() > 0 })
}

// sweepStep examines some groups. The deletions are independent of each other.
func (s *shard) sweepStep(now int64) runtime.Outcome {
	w := &s.sweep
	if len(w.left) == 0 {
		if now < w.next {
			return runtime.Outcome{}
		}
		w.left, w.makesRoom = s.groupIDs(), false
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
		if !w.makesRoom {
			w.left, w.makesRoom = s.selectExcess(s.finishOverdue()), true
		}
	}
	return runtime.Outcome{Records: out, Split: true}
}

// expired returns the tombstones of a group's expired offsets, and of the group itself
// if it is empty and has no other offsets. The new partitions of a group without offsets keep it for the retention time.
func (s *shard) expired(id string, now int64) []runtime.Record {
	_, g := s.find(id)
	if g == nil {
		return nil
	}
	if share := s.share.Get(id); share != nil && share.IsQueue() {
		share.Wake(now) // nothing reports that a closed topic was opened
	}
	out, all := s.findExpired(id, now, !s.sweep.makesRoom)
	s.count.expired.Add(uint64(len(out)))
	if all && g.IsEmpty() && (len(out) > 0 || !s.newPartitions.Has(id)) {
		return slices.Concat(out, s.newPartitions.DeleteGroup(id), g.Tombstones())
	}
	return append(out, s.newPartitions.review(id, g, now)...)
}

// findExpired has the results of offsets.Store.Expired, and records the overdue offsets that it keeps.
func (s *shard) findExpired(id string, now int64, keepsOverdue bool) (out []runtime.Record, all bool) {
	_, g := s.find(id)
	if g == nil || g.Retention().Permanent {
		return nil, false
	}
	kept := overdueGroup{id: id}
	out, all = s.offsets.Expired(id, offsets.Expiration{
		Time:        s.cfg.OffsetsRetention,
		UnreadSince: func(topic string) (int64, bool) { return s.sweep.unreadSince(id, g, topic) },
		Keeps: func(o offsets.Overdue) bool {
			keeps := keepsOverdue && now-o.Since < s.overdueLifeMs(id, g)
			if keeps {
				kept.add(o)
			}
			return keeps
		},
	}, now)
	s.addOverdue(kept, len(out))
	return out, all
}

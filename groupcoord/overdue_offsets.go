package groupcoord

import (
	"cmp"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/offsets"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// An offset is overdue when offsets.retention.minutes has passed. A group without members keeps it for the case that the
// group returns, until gregor.offsets.retention.max.minutes has passed too. A group that runs has left the topic, and loses it.
//
// The table of groups does not count overdue offsets, so they cause no refusal. They may use the free part of the table,
// up to a fraction. Each sweep deletes those that do not fit, beginning with the groups that have been unused for longest.

// overdueFraction is the part of the table's limit that overdue offsets may use.
const overdueFraction = 0.25

// overdueOffsets is what the sweeps of a shard know about its overdue offsets.
type overdueOffsets struct {
	bytes  int            // as the last sweep has found them
	groups []overdueGroup // that the running sweep has found so far
}

// overdueGroup describes the overdue offsets of one group.
type overdueGroup struct {
	id      string
	offsets int
	bytes   int
	usedAt  int64  // ms, when the retention time of the newest offset began
	topic   string // of the last offset
}

func (g *overdueGroup) add(o offsets.Overdue) {
	g.offsets++
	g.bytes += o.Bytes(o.Topic != g.topic)
	g.usedAt, g.topic = max(g.usedAt, o.Since), o.Topic
}

// overdueLifeMs returns the unread time up to which a group keeps an overdue offset.
func (s *shard) overdueLifeMs(id string, g group) int64 {
	if !g.IsEmpty() {
		return 0
	}
	policy := s.s.policy(id)
	if policy.StartsLikeKafka {
		return 0
	}
	return policy.MaxRetentionMs
}

// addOverdue records the overdue offsets that a group keeps. The group itself is overdue too if it has nothing else.
func (s *shard) addOverdue(kept overdueGroup, deleted int) {
	if kept.offsets == 0 {
		return
	}
	if kind, _ := s.find(kept.id); kept.offsets+deleted == s.offsets.CountOf(kept.id) {
		kept.bytes += groupBytes
		if kind != s.classic {
			kept.bytes += modernBytes
		}
	}
	s.overdue.groups = append(s.overdue.groups, kept)
}

// measureOverdue finds the overdue offsets of a loaded shard, so that the table does not count them until the first sweep.
func (s *shard) measureOverdue(now int64) {
	for _, id := range s.groupIDs() {
		s.findExpired(id, min(now, s.s.clock.ExpiryTime()), true)
	}
	s.finishOverdue()
}

// finishOverdue ends a sweep. It returns the groups with overdue offsets.
func (s *shard) finishOverdue() []overdueGroup {
	groups := s.overdue.groups
	s.overdue.groups = nil
	bytes := 0
	for _, g := range groups {
		bytes += g.bytes
	}
	s.setOverdueBytes(bytes)
	return groups
}

// selectExcess returns the groups whose overdue offsets have no room. Each shard gives up the same fraction.
func (s *shard) selectExcess(groups []overdueGroup) (excess []string) {
	s.Measure()
	tooMuch := int(float64(s.overdue.bytes) * excessOf(s.count.overdueBytes.Load(), s.s.tables.Groups))
	if tooMuch == 0 {
		return nil
	}
	slices.SortFunc(groups, func(a, b overdueGroup) int { return cmp.Or(cmp.Compare(a.usedAt, b.usedAt), cmp.Compare(a.id, b.id)) })
	for _, g := range groups {
		if tooMuch < g.bytes/2 { // rounds to the nearest, so that a slight excess does not cost each shard a group
			break
		}
		excess, tooMuch = append(excess, g.id), tooMuch-g.bytes
		s.setOverdueBytes(s.overdue.bytes - g.bytes)
	}
	return excess
}

// excessOf returns the fraction of a broker's overdue bytes for which the table has no room.
func excessOf(overdue int64, table *fair.Table) float64 {
	if table == nil || overdue == 0 {
		return 0
	}
	t := table.Stats()
	if t.Limit == 0 {
		return 0
	}
	room := max(0, min(float64(t.Limit-t.Bytes), overdueFraction*float64(t.Limit)))
	return max(0, 1-room/float64(overdue))
}

func (s *shard) setOverdueBytes(n int) {
	s.count.overdueBytes.Add(int64(n - s.overdue.bytes))
	s.overdue.bytes = n
}

// isAbandoned reports whether an offset is kept only for the case that its group returns. Metrics leave it out, so that an
// abandoned group raises an alert no longer than for the retention time. A mirror commits its copy of such an offset
// again and again, so there only a change of the offset counts.
func (s *shard) isAbandoned(id string, g group, topic string, c *offsets.Committed, now int64) bool {
	if now-c.MovedAt < s.cfg.OffsetsRetention {
		return false
	}
	since, isUnread := s.sweep.knownUnreadSince(id, g, topic)
	if c.LeaderEpoch != ids.NoEpoch || s.s.topics.MirrorSource(topic) == "" {
		since = max(since, c.CommitTime)
	}
	return isUnread && now-since >= s.cfg.OffsetsRetention
}

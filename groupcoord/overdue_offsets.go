package groupcoord

import (
	"cmp"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/gregorbroker/gregor/groupcoord/offsets"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// An offset is overdue when its retention time has passed. With Config.KeepsOverdueOffsets, it is kept until the start of
// its log has passed it. That includes an offset at the end of the log, because records may still arrive. An offset before
// the start has no use: its consumer gets OFFSET_OUT_OF_RANGE, and applies auto.offset.reset as if there were no offset.
//
// The table of groups does not count overdue offsets, so they cause no refusal. They may use the free part of the table,
// up to a fraction. Each sweep deletes those that do not fit, beginning with the groups that have been unused for longest.

// overdueFraction is the part of the table's limit that overdue offsets may use.
const overdueFraction = 0.25

// overdueOffsets is what the sweeps of a shard know about its overdue offsets.
type overdueOffsets struct {
	bytes int // as the last sweep has found them
	// starts has the log starts for which the last sweep has asked, as far as the leaders have answered. An old answer
	// only keeps an offset longer.
	starts atomic.Pointer[map[ids.TopicIDPartition]ids.Offset]

	// The running sweep has found these so far.
	groups     []overdueGroup
	partitions map[ids.TopicPartition]ids.TopicID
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

// keepsOverdue reports whether a consumer may still continue at an overdue offset.
func (s *shard) keepsOverdue(o offsets.Overdue) bool {
	id, exists := s.s.topics.IDOf(o.Topic)
	if !exists || o.Offset < 0 {
		return false
	}
	if starts := s.overdue.starts.Load(); starts != nil && o.Offset < (*starts)[ids.TopicIDPartition{Topic: id, Partition: o.Partition}] {
		return false
	}
	if s.overdue.partitions == nil {
		s.overdue.partitions = map[ids.TopicPartition]ids.TopicID{}
	}
	s.overdue.partitions[o.TopicPartition] = id
	return true
}

// addOverdue records the overdue offsets that a group keeps. The group itself is overdue too if it has nothing else.
func (s *shard) addOverdue(kept overdueGroup, deleted int) {
	if kept.offsets == 0 {
		return
	}
	if kind, g := s.find(kept.id); g.IsEmpty() && kept.offsets+deleted == s.offsets.CountOf(kept.id) {
		kept.bytes += groupBytes
		if kind != s.classic {
			kept.bytes += modernBytes
		}
	}
	s.overdue.groups = append(s.overdue.groups, kept)
}

// measureOverdue finds the overdue offsets of a loaded shard, so that the table does not count them until the first sweep.
func (s *shard) measureOverdue(now int64) {
	if !s.cfg.KeepsOverdueOffsets {
		return
	}
	for _, id := range s.groupIDs() {
		s.findExpired(id, min(now, s.s.clock.ExpiryTime()), true)
	}
	s.finishOverdue()
}

// finishOverdue ends a sweep, and asks for the log starts that the next one needs. It returns the groups
// with overdue offsets.
func (s *shard) finishOverdue() []overdueGroup {
	groups, partitions := s.overdue.groups, s.overdue.partitions
	s.overdue.groups, s.overdue.partitions = nil, nil
	s.askForStarts(partitions)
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

func (s *shard) askForStarts(partitions map[ids.TopicPartition]ids.TopicID) {
	s.overdue.starts.Store(nil)
	if len(partitions) == 0 {
		return
	}
	s.s.logStarts(slices.Collect(maps.Keys(partitions)), func(found map[ids.TopicPartition]ids.Offset) {
		starts := make(map[ids.TopicIDPartition]ids.Offset, len(found))
		for tp, start := range found {
			starts[ids.TopicIDPartition{Topic: partitions[tp], Partition: tp.Partition}] = start
		}
		s.overdue.starts.Store(&starts)
	})
}

// isAbandoned reports whether an offset is kept only for the case that its group returns. Metrics leave it out, so that an
// abandoned group raises an alert no longer than for the retention time. A mirror commits its copy of such an offset
// again and again, so there only a change of the offset counts.
func (s *shard) isAbandoned(id string, g group, topic string, c *offsets.Committed, now int64) bool {
	if !s.cfg.KeepsOverdueOffsets || now-c.MovedAt < s.cfg.OffsetsRetention {
		return false
	}
	since, isUnread := s.sweep.knownUnreadSince(id, g, topic)
	if c.LeaderEpoch != ids.NoEpoch || s.s.topics.MirrorSource(topic) == "" {
		since = max(since, c.CommitTime)
	}
	return isUnread && now-since >= s.cfg.OffsetsRetention
}

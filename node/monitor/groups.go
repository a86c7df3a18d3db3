package monitor

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/gregorbroker/gregor/groupcoord"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Ends returns the high watermarks of partitions, or their first offsets. If an offset is not known, the result does
// not contain the partition.
type Ends func([]ids.TopicPartition) map[ids.TopicPartition]ids.Offset

// Ages returns the age, in ms, of the first record at or after each position. If an age is not known, the result
// does not contain the position.
type Ages func([]extensions.Position) map[extensions.Position]int64

// maxAges is the largest number of positions for whose age a request asks.
const maxAges = 50_000

// of returns the ages for the groups and positions that collect adds, or for a random sample if there are too many.
func (a Ages) of(p *Page, collect func(add func(group string, at extensions.Position))) map[groupPartition]int64 {
	var groups []string
	var sample []extensions.Position
	seen := 0
	collect(func(group string, at extensions.Position) {
		if seen++; seen <= maxAges {
			groups, sample = append(groups, group), append(sample, at)
		} else if i := rand.IntN(seen); i < maxAges {
			groups[i], sample[i] = group, at
		}
	})
	if len(sample) == 0 || p.ended() {
		return nil
	}
	found, ages := a(sample), make(map[groupPartition]int64, len(sample))
	for i, at := range sample {
		if ms, ok := found[at]; ok {
			ages[groupPartition{groups[i], at.TopicPartition}] = ms
		}
	}
	return ages
}

// Groups returns the metrics of the group coordinator.
func Groups(stats func() groupcoord.Stats) Source {
	return func(p *Page) {
		s := stats()
		bean := func(name string, v float64, labels ...Label) {
			p.Gauge("kafka.server", "group-coordinator-metrics", name, v, labels...)
		}
		for _, x := range []struct {
			state string
			n     int
		}{{"loading", s.Loading}, {"active", s.Active}, {"failed", s.Failed}} {
			bean("num-partitions", float64(x.n), Label{"state", x.state})
		}
		classic, consumer := sum(s.Classic), sum(s.Consumer)
		bean("group-count", classic, Label{"protocol", "classic"})
		bean("group-count", consumer, Label{"protocol", "consumer"})
		for _, state := range []string{"Empty", "Assigning", "Reconciling", "Stable", "Dead"} {
			bean("consumer-group-count", float64(s.Consumer[state]), Label{"state", state})
		}
		bean("group-count", sum(s.Share), Label{"protocol", "share"})
		for _, state := range []string{"Empty", "Stable", "Dead"} {
			bean("share-group-count", float64(s.Share[state]), Label{"state", state})
		}
		bean("group-count", sum(s.Streams), Label{"protocol", "streams"})
		for _, state := range []string{"Empty", "NotReady", "Assigning", "Reconciling", "Stable", "Dead"} {
			bean("streams-group-count", float64(s.Streams[state]), Label{"state", state})
		}
		count := func(name string, n uint64) {
			p.Counter("kafka.server", "group-coordinator-metrics", name, float64(n))
		}
		count("offset-commit-count", s.OffsetCommits)
		count("offset-expiration-count", s.OffsetExpirations)
		count("offset-deletion-count", s.OffsetDeletions)
		count("group-completed-rebalance-count", s.ClassicRebalances)
		count("consumer-group-rebalance-count", s.ConsumerRebalances)
		count("share-group-rebalance-count", s.ShareRebalances)
		count("streams-group-rebalance-count", s.StreamsRebalances)
		manager := func(name string, v float64) {
			p.Gauge("kafka.coordinator.group", "GroupMetadataManager", name, v)
		}
		manager("NumGroups", classic)
		for _, state := range []string{"PreparingRebalance", "CompletingRebalance", "Stable", "Dead", "Empty"} {
			manager("NumGroups"+state, float64(s.Classic[state]))
		}
		manager("NumOffsets", float64(s.Offsets))
		p.Own("gregor_streams_warmup_tasks", "Tasks of streams groups that restore their state on a new owner while the old owner still runs them.", float64(s.StreamsWarmups))
	}
}

func sum(by map[string]int) (n float64) {
	for _, v := range by {
		n += float64(v)
	}
	return n
}

// Lag returns the committed offsets and the lag of groups. The metrics in records have the names that
// kafka_exporter uses. A partition has no lag metric if its high watermark is not known.
// It shows at most maxEmpty groups without members.
func Lag(maxEmpty int, all func(func(groupcoord.GroupInfo)), starts, ends Ends, ages Ages) Source {
	return func(p *Page) {
		each := limitEmptyGroups(p, maxEmpty, all)
		known := lags{sums: map[string]ids.Offset{}, gaps: map[string]ids.Offset{}, incomplete: map[string]bool{}}
		known.ends = ends.ofAll(p, func(add func(ids.TopicPartition)) {
			each(func(g groupcoord.GroupInfo) {
				for _, o := range g.Offsets {
					add(positionOf(o).TopicPartition)
				}
			})
		})
		if p.ended() {
			return
		}
		known.starts = once(p, "starts of groups", func() map[ids.TopicPartition]ids.Offset { return known.askForStarts(each, starts) })
		// Groups commit while the leaders are asked. So a group's age belongs to the offset that it had before.
		known.ages = once(p, "ages of groups", func() map[groupPartition]int64 { return known.askForAges(p, each, ages) })
		each(func(g groupcoord.GroupInfo) {
			if !p.ended() {
				known.add(p, &g)
			}
		})
		p.Own("gregor_consumergroup_lag_seconds_missing", "Committed offsets whose lag in seconds is not known in this scrape.", float64(known.missing))
	}
}

// limitEmptyGroups returns the groups with members, and a selection of the others.
func limitEmptyGroups(p *Page, limit int, all func(func(groupcoord.GroupInfo))) func(func(groupcoord.GroupInfo)) {
	shown := once(p, "shown groups", func() shownGroups {
		var empty []candidate
		all(func(g groupcoord.GroupInfo) {
			if g.Members > 0 {
				return
			}
			c := candidate{name: g.Group, lastCommit: g.LastCommit}
			if time.Since(time.UnixMilli(g.LastCommit)) > idleAfter {
				c.idleOffsets = len(g.Offsets)
			}
			empty = append(empty, c)
		})
		return selectGroups(empty, limit)
	})
	shown.addOmitted(p, "consumer")
	return func(f func(groupcoord.GroupInfo)) {
		all(func(g groupcoord.GroupInfo) {
			if g.Members > 0 || shown.has(g.Group) {
				f(g)
			}
		})
	}
}

func positionOf(o groupcoord.GroupOffset) extensions.Position {
	return extensions.Position{TopicPartition: ids.TopicPartition{Topic: o.Topic, Partition: o.Partition}, Offset: o.Offset}
}

// ofAll returns the high watermarks of the partitions that collect adds. It asks for them once per
// request.
func (e Ends) ofAll(p *Page, collect func(add func(ids.TopicPartition))) map[ids.TopicPartition]ids.Offset {
	return once(p, "groups", func() map[ids.TopicPartition]ids.Offset {
		wanted := map[ids.TopicPartition]bool{}
		collect(func(tp ids.TopicPartition) { wanted[tp] = true })
		if p.ended() {
			return nil
		}
		return e(slices.Collect(maps.Keys(wanted)))
	})
}

// groupPartition is a partition that a consumer group or share group reads.
type groupPartition struct {
	group string
	ids.TopicPartition
}

// lags has what the leaders have answered for one request.
type lags struct {
	starts, ends map[ids.TopicPartition]ids.Offset
	ages         map[groupPartition]int64
	sums, gaps   map[string]ids.Offset // by topic; empty between two groups
	incomplete   map[string]bool       // topics with a partition whose lag is not known; empty between two groups
	missing      int                   // committed offsets without an age
}

// askForStarts returns the first offsets of the partitions that a group has not read to the end.
func (l *lags) askForStarts(each func(func(groupcoord.GroupInfo)), starts Ends) map[ids.TopicPartition]ids.Offset {
	wanted := map[ids.TopicPartition]bool{}
	each(func(g groupcoord.GroupInfo) {
		for _, o := range g.Offsets {
			if tp := positionOf(o).TopicPartition; o.Offset < l.ends[tp] {
				wanted[tp] = true
			}
		}
	})
	return starts(slices.Collect(maps.Keys(wanted)))
}

// askForAges returns the ages for the groups that have not read their partitions to the end.
func (l *lags) askForAges(p *Page, each func(func(groupcoord.GroupInfo)), ages Ages) map[groupPartition]int64 {
	return ages.of(p, func(add func(string, extensions.Position)) {
		each(func(g groupcoord.GroupInfo) {
			for _, o := range g.Offsets {
				at := positionOf(o)
				if end, ok := l.ends[at.TopicPartition]; ok && o.Offset < end {
					add(g.Group, at)
				}
			}
		})
	})
}

// add adds the metrics of one group.
func (l *lags) add(p *Page, g *groupcoord.GroupInfo) {
	group := Label{"consumergroup", g.Group}
	p.Own("kafka_consumergroup_members", "Members of a group.", float64(g.Members), group)
	for _, o := range g.Offsets {
		tp, labels := positionOf(o).TopicPartition, []Label{group, {"partition", strconv.Itoa(int(o.Partition))}, {"topic", o.Topic}}
		p.Own("kafka_consumergroup_current_offset", "Committed offset of a group.", float64(o.Offset), labels...)
		end, ok := l.ends[tp]
		if !ok {
			l.missing++
			l.incomplete[o.Topic] = true
			p.unknown("kafka_consumergroup_lag", labels)
			continue
		}
		lag, ms := max(0, end-o.Offset), int64(0)
		p.Own("kafka_consumergroup_lag", "Records between a group's committed offset and the high watermark.", float64(lag), labels...)
		l.sums[o.Topic] += lag
		if o.Offset >= 0 {
			l.gaps[o.Topic] += max(0, l.starts[tp]-o.Offset)
		}
		if lag > 0 {
			if ms, ok = l.ages[groupPartition{g.Group, tp}]; !ok {
				l.missing++
				continue
			}
		}
		p.Own("gregor_consumergroup_lag_seconds", "Age of the oldest record at or after a group's committed offset, by the first timestamp in that record's batch; 0 if there is none.", float64(ms)/1000, labels...)
	}
	for _, o := range g.Offsets {
		if lag, ok := l.sums[o.Topic]; ok && !l.incomplete[o.Topic] {
			p.Own("kafka_consumergroup_lag_sum", "Lag of a group over the partitions of a topic. The series is missing while the lag of one of them is not known.", float64(lag), group, Label{"topic", o.Topic})
			p.Own("gregor_consumergroup_deleted_records", "Offsets between a group's committed offsets and the first stored records of a topic. The group continues after this gap.", float64(l.gaps[o.Topic]), group, Label{"topic", o.Topic})
		}
		delete(l.sums, o.Topic)
		delete(l.gaps, o.Topic)
		delete(l.incomplete, o.Topic)
	}
}

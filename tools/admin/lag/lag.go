// Package lag finds how far a group or queue is behind in time, and when it catches up.
//
// The lag in time has the meaning of the metric gregor_consumergroup_lag_seconds. A gregor broker tells the timestamps.
// From Apache Kafka, the package fetches one batch per lagging partition, which needs READ and counts for the user's
// quota. A trend needs earlier lags: the console collects its own, and the commands get them from the coordinator.
package lag

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/admin/share"
)

// Backlog is what a group or queue has not finished.
type Backlog struct {
	Records     int64 // -1 if it is not known
	Uncommitted int64 // the records in partitions without a committed offset
	Age         Age   // is set by Measure

	byTopic map[string]int64
	unread  []group.Position // the first unread offset of each partition that has one
	// doubtful has the backlog of those unread positions of a queue whose first records may be finished.
	doubtful map[group.Position]int64
	times    recordTimes // of the unread positions
	afterEnd bool        // a committed offset is after the end of its log
}

// Age is the age of the oldest unread record.
type Age struct {
	time.Duration                    // -1 if it is not known
	In            ids.TopicPartition // has that record; zero if the duration is not positive
	Problem       string             // why the age of a partition is not known; the duration is then a lower bound
	AtLeast       bool               // an older record may be unread
	NoRecord      bool               // the unread offsets have no record, or there are none
}

func position(topic string, partition int32, offset int64) group.Position {
	return group.Position{TopicPartition: ids.TopicPartition{Topic: topic, Partition: partition}, Offset: ids.Offset(offset)}
}

// firstUnread returns the committed offset of a partition with a lag, or the start of its log if there is none.
func firstUnread(p group.Partition) group.Position {
	return position(p.Topic, p.Partition, p.End-p.Lag)
}

// OfGroup returns the backlog of a group in the partitions of its progress.
func OfGroup(progress group.Progress) Backlog {
	b := Backlog{Records: progress.Lag, Uncommitted: progress.Uncommitted, byTopic: map[string]int64{}}
	for _, p := range progress.Partitions {
		b.byTopic[p.Topic] += max(p.Lag, 0)
		if p.Lag > 0 {
			b.unread = append(b.unread, firstUnread(p))
		}
		b.afterEnd = b.afterEnd || p.End >= 0 && p.Committed > p.End
	}
	return b
}

// OfQueue returns the backlog of a queue in one topic, or in all for "".
func OfQueue(q *share.Report, topic string) Backlog {
	b := Backlog{Records: -1, byTopic: map[string]int64{}, doubtful: map[group.Position]int64{}}
	for _, p := range q.Partitions {
		if p.Lag < 0 || topic != "" && p.Topic != topic {
			continue
		}
		b.byTopic[p.Topic] += p.Lag
		if q.Lag >= 0 {
			b.Records = max(b.Records, 0) + p.Lag
		}
		if p.Lag > 0 {
			at := position(p.Topic, p.Partition, p.Start)
			b.unread = append(b.unread, at)
			if p.Acquired < 0 { // the start is that of the coordinator, which stores it late
				b.doubtful[at] = p.Lag
			}
		}
	}
	return b
}

// Measure finds the ages of backlogs. The number of its requests does not grow with theirs.
func Measure(ctx context.Context, cl *kgo.Client, cache *TimeCache, backlogs ...*Backlog) {
	ends := doubtfulEnds(ctx, cl, backlogs)
	// The N unfinished records of a partition begin at the latest N offsets before its end.
	latest := func(b *Backlog, at group.Position) group.Position {
		if records, ok := b.doubtful[at]; ok {
			at.Offset = max(at.Offset, ids.Offset(ends[at.TopicPartition].Offset-records))
		}
		return at
	}
	var unread []group.Position
	for _, b := range backlogs {
		for _, at := range b.unread {
			unread = append(unread, latest(b, at))
		}
	}
	times := findTimes(ctx, cl, cache, unread)
	now := time.Now()
	for _, b := range backlogs {
		b.times = recordTimes{}
		for _, at := range b.unread {
			t := times[latest(b, at)]
			if _, ok := b.doubtful[at]; ok && ends[at.TopicPartition].Err != nil {
				t.problem = notAnswered
			}
			t.isLater = latest(b, at) != at
			b.times[at] = t
		}
		b.Age = b.times.oldest(now, b.Records, b.unread...)
	}
}

// doubtfulEnds returns the log ends of the partitions with doubtful positions.
func doubtfulEnds(ctx context.Context, cl *kgo.Client, backlogs []*Backlog) map[ids.TopicPartition]admin.Offset {
	set := map[ids.TopicPartition]bool{}
	for _, b := range backlogs {
		for at := range b.doubtful {
			set[at.TopicPartition] = true
		}
	}
	partitions := slices.Collect(maps.Keys(set))
	topics, _ := admin.DescribeTopicsOf(ctx, cl, partitions) // without topics, each end has an error
	return topics.ListOffsets(ctx, cl, partitions, admin.LogEnd)
}

// oldest returns the age for a lag in records and its unread positions.
func (times recordTimes) oldest(now time.Time, records int64, unread ...group.Position) Age {
	if records < 0 {
		return Age{Duration: -1}
	}
	a := Age{NoRecord: true}
	for _, at := range unread {
		switch t := times[at]; {
		case t.problem != "":
			a.Problem, a.NoRecord = cmp.Or(a.Problem, t.problem), false
		case t.ms != group.NoRecord:
			a.NoRecord = false
			if age := now.Sub(time.UnixMilli(t.ms)); age > a.Duration {
				a.Duration, a.In = age, at.TopicPartition
			}
		case t.isLater:
			a.NoRecord = false
		}
		a.AtLeast = a.AtLeast || times[at].isLater || a.Problem != ""
	}
	if a.Problem != "" && a.Duration == 0 {
		a.Duration = -1
	}
	return a
}

// AgeInGroup returns the age for one partition of a group's measured backlog.
func (b *Backlog) AgeInGroup(p group.Partition) Age { return b.ageAt(firstUnread(p), p.Lag) }

// AgeInQueue returns the age for one partition of a queue's measured backlog.
func (b *Backlog) AgeInQueue(p share.Partition) Age {
	return b.ageAt(position(p.Topic, p.Partition, p.Start), p.Lag)
}

func (b *Backlog) ageAt(at group.Position, records int64) Age {
	if records == 0 {
		return Age{NoRecord: true}
	}
	return b.times.oldest(time.Now(), records, at)
}

// Note explains an age that is unknown, or 0 in spite of a lag. Otherwise it returns "".
func (b *Backlog) Note() string {
	if b.Records > 0 && b.Age.NoRecord {
		return "The remaining offsets are transaction markers or deleted records."
	}
	return b.Age.Problem
}

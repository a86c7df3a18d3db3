package groups

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// lag is how far a group or queue is behind. measure sets age, times and samples.
type lag struct {
	series  seriesKey
	records int64            // -1 if it is not known
	unread  []group.Position // the first unread offset of each partition that has one
	// doubtful has the backlog of those unread positions of a queue whose first records may be finished.
	doubtful map[group.Position]int64
	age      age
	times    recordTimes // of the unread positions
	samples  []sample    // the last is the present

	uncommitted int64 // the records in partitions without a committed offset
	afterEnd    bool  // a committed offset is after the end of its log
}

// age is the age of the oldest unread record.
type age struct {
	time.Duration        // -1 if it is not known
	problem       string // why the age of a partition is not known; the duration is then a lower bound
	atLeast       bool   // an older record may be unread
	noRecord      bool   // the unread offsets have no record, or there are none
}

func position(topic string, partition int32, offset int64) group.Position {
	return group.Position{TopicPartition: ids.TopicPartition{Topic: topic, Partition: partition}, Offset: ids.Offset(offset)}
}

// firstUnread returns the committed offset of a partition with a lag, or the start of its log if there is none.
func firstUnread(p group.Partition) group.Position {
	return position(p.Topic, p.Partition, p.End-p.Lag)
}

// groupLag returns the lag of a group in one topic, or in all for "". The partitions are those of this topic.
func groupLag(name, topic string, progress group.Progress) *lag {
	l := &lag{series: seriesKey{name, topic}, records: progress.Lag, uncommitted: progress.Uncommitted}
	for _, p := range progress.Partitions {
		if p.Lag > 0 {
			l.unread = append(l.unread, firstUnread(p))
		}
		l.afterEnd = l.afterEnd || p.End >= 0 && p.Committed > p.End
	}
	return l
}

// queueLag returns the backlog of a queue in one topic, or in all for "".
func queueLag(q *share.Report, topic string) *lag {
	l := &lag{series: seriesKey{q.Group, topic}, records: -1, doubtful: map[group.Position]int64{}}
	for _, p := range q.Partitions {
		if q.Lag >= 0 && p.Lag >= 0 && (topic == "" || p.Topic == topic) {
			l.records = max(l.records, 0) + p.Lag
		}
		if p.Lag > 0 && (topic == "" || p.Topic == topic) {
			at := position(p.Topic, p.Partition, p.Start)
			if l.unread = append(l.unread, at); p.Acquired < 0 { // the start is that of the coordinator, which stores it late
				l.doubtful[at] = p.Lag
			}
		}
	}
	return l
}

// measure finds the ages, and adds the lags to the user's history.
func measure(r *web.Request, lags ...*lag) {
	ends := doubtfulEnds(r, lags)
	// The N unfinished records of a partition begin at the latest N offsets before its end.
	latest := func(l *lag, at group.Position) group.Position {
		if backlog, ok := l.doubtful[at]; ok {
			at.Offset = max(at.Offset, ids.Offset(ends[at.TopicPartition].Offset-backlog))
		}
		return at
	}
	var unread []group.Position
	for _, l := range lags {
		for _, at := range l.unread {
			unread = append(unread, latest(l, at))
		}
	}
	times := findTimes(r, unread)
	now := time.Now()
	for _, l := range lags {
		l.times = recordTimes{}
		for _, at := range l.unread {
			t := times[latest(l, at)]
			if _, ok := l.doubtful[at]; ok && ends[at.TopicPartition].Err != nil {
				t.problem = notAnswered
			}
			t.isLater = latest(l, at) != at
			l.times[at] = t
		}
		if l.age = l.times.oldest(now, l.records, l.unread...); l.records >= 0 {
			s := sample{now.UnixMilli(), l.records, l.age.Duration}
			if l.age.problem != "" {
				s.age = -1
			}
			l.samples = web.Kept[history](r.User).add(l.series, s)
		}
	}
}

// doubtfulEnds returns the log ends of the partitions with doubtful positions.
func doubtfulEnds(r *web.Request, lags []*lag) map[ids.TopicPartition]admin.Offset {
	set := map[ids.TopicPartition]bool{}
	for _, l := range lags {
		for at := range l.doubtful {
			set[at.TopicPartition] = true
		}
	}
	partitions := slices.Collect(maps.Keys(set))
	topics, _ := admin.DescribeTopicsOf(r.Context(), r.Client, partitions) // without topics, each end has an error
	return topics.ListOffsets(r.Context(), r.Client, partitions, admin.LogEnd)
}

// oldest returns the age for a lag in records and its unread positions.
func (times recordTimes) oldest(now time.Time, records int64, unread ...group.Position) age {
	if records < 0 {
		return age{Duration: -1}
	}
	a := age{noRecord: true}
	for _, at := range unread {
		if t := times[at]; t.problem != "" {
			a.problem, a.noRecord = cmp.Or(a.problem, t.problem), false
		} else if t.ms != group.NoRecord {
			a.Duration, a.noRecord = max(a.Duration, now.Sub(time.UnixMilli(t.ms))), false
		} else if t.isLater {
			a.noRecord = false
		}
		a.atLeast = a.atLeast || times[at].isLater || a.problem != ""
	}
	if a.problem != "" && a.Duration == 0 {
		a.Duration = -1
	}
	return a
}

// inPartition returns the age for one partition of a measured lag.
func (times recordTimes) inPartition(at group.Position, records int64) age {
	if records == 0 {
		return age{noRecord: true}
	}
	return times.oldest(time.Now(), records, at)
}

func (a age) String() string {
	if a.atLeast && a.Duration >= 0 {
		return "≥ " + web.Duration(a.Duration)
	}
	return web.Duration(a.Duration)
}

// ageNote explains the age.
func (l *lag) ageNote() string {
	switch {
	case l.age.problem != "":
		return l.age.problem
	case l.records > 0 && l.age.noRecord:
		return "The remaining offsets are transaction markers or deleted records."
	}
	return "Age of the oldest waiting record"
}

// ageProblem returns why the first incomplete age of a list is so; "" if all are complete.
func ageProblem(lags []*lag) (problem string) {
	for _, l := range lags {
		problem = cmp.Or(problem, l.age.problem)
	}
	return problem
}

package groups

import (
	"cmp"
	"time"

	"github.com/gregorbroker/gregor/cmd/gregor/client/group"
	"github.com/gregorbroker/gregor/cmd/gregor/client/share"
	"github.com/gregorbroker/gregor/cmd/gregor/console/web"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// lag is how far a group or queue is behind. measure sets age and samples.
type lag struct {
	series  seriesKey
	records int64            // -1 if it is not known
	unread  []group.Position // the first unread offset of each partition that has one
	age     age
	samples []sample // the last is the present
}

// age is the age of the oldest unread record.
type age struct {
	time.Duration        // -1 if it is not known
	problem       string // why the age of a partition is not known; the duration is then a lower bound
	noRecord      bool   // the unread offsets have no record, or there are none
}

func position(topic string, partition int32, offset int64) group.Position {
	return group.Position{TopicPartition: ids.TopicPartition{Topic: topic, Partition: partition}, Offset: ids.Offset(offset)}
}

// groupLag returns the lag of a group in one topic, or in all for "". The partitions are those of this topic.
func groupLag(name, topic string, progress group.Progress) *lag {
	l := &lag{series: seriesKey{name, topic}, records: progress.Lag}
	for _, p := range progress.Partitions {
		if p.Lag > 0 {
			l.unread = append(l.unread, position(p.Topic, p.Partition, p.Committed))
		}
	}
	return l
}

// queueLag returns the backlog of a queue in one topic, or in all for "".
func queueLag(q *share.Report, topic string) *lag {
	l := &lag{series: seriesKey{q.Group, topic}, records: -1}
	for _, p := range q.Partitions {
		if q.Lag >= 0 && p.Lag >= 0 && (topic == "" || p.Topic == topic) {
			l.records = max(l.records, 0) + p.Lag
		}
		if p.Lag > 0 && (topic == "" || p.Topic == topic) {
			l.unread = append(l.unread, position(p.Topic, p.Partition, p.Start))
		}
	}
	return l
}

// measure finds the ages, and adds the lags to the user's history. It returns the timestamps of the unread positions.
func measure(r *web.Request, lags ...*lag) recordTimes {
	var unread []group.Position
	for _, l := range lags {
		unread = append(unread, l.unread...)
	}
	times := findTimes(r, unread)
	now := time.Now()
	for _, l := range lags {
		if l.age = times.oldest(now, l.records, l.unread...); l.records >= 0 {
			s := sample{now.UnixMilli(), l.records, l.age.Duration}
			if l.age.problem != "" {
				s.age = -1
			}
			l.samples = web.Kept[history](r.User).add(l.series, s)
		}
	}
	return times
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
		}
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
	if a.problem != "" && a.Duration > 0 {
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

package groups

import (
	"cmp"
	"time"

	"github.com/gregorbroker/gregor/tools/admin/group"
	lags "github.com/gregorbroker/gregor/tools/admin/lag"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// lag is a backlog with the user's history of it. measure sets the age and the samples.
type lag struct {
	lags.Backlog
	series  seriesKey
	samples []sample // the last is the present
}

type age = lags.Age

func unknownLag() *lag { return &lag{Backlog: lags.Backlog{Records: -1}} }

// groupLag returns the lag of a group in one topic, or in all for "". The partitions are those of this topic.
func groupLag(name, topic string, progress group.Progress) *lag {
	return &lag{Backlog: lags.OfGroup(progress), series: seriesKey{name, topic}}
}

// queueLag returns the backlog of a queue in one topic, or in all for "".
func queueLag(q *share.Report, topic string) *lag {
	return &lag{Backlog: lags.OfQueue(q, topic), series: seriesKey{q.Group, topic}}
}

// measure finds the ages, and adds the lags to the user's history.
func measure(r *web.Request, all ...*lag) {
	var backlogs []*lags.Backlog
	for _, l := range all {
		backlogs = append(backlogs, &l.Backlog)
	}
	lags.Measure(r.Context(), r.Client, web.Kept[lags.TimeCache](r.User), backlogs...)
	for _, l := range all {
		if l.Records < 0 {
			continue
		}
		s := sample{time.Now().UnixMilli(), l.Records, l.Age.Duration}
		if l.Age.Problem != "" {
			s.age = -1
		}
		l.samples = web.Kept[history](r.User).add(l.series, s)
	}
}

func ageText(a age) string {
	if a.AtLeast && a.Duration >= 0 {
		return "≥ " + web.Duration(a.Duration)
	}
	return web.Duration(a.Duration)
}

// ageNote explains the age.
func (l *lag) ageNote() string { return cmp.Or(l.Note(), "Age of the oldest waiting batch") }

// ageProblem returns why the first incomplete age of a list is so; "" if all are complete.
func ageProblem(all []*lag) (problem string) {
	for _, l := range all {
		problem = cmp.Or(problem, l.Age.Problem)
	}
	return problem
}

// trend is how a page shows a lags.Trend.
type trend struct {
	Word, Detail string
	Tone         web.Tone
}

var measuring = trend{"Measuring", "Keep this page open for 20 s", web.Plain}

func (l *lag) trend() trend {
	var points []lags.Point
	for _, p := range l.recordPoints() {
		points = append(points, lags.Point(p))
	}
	switch t := l.Trend(points); t.Direction {
	case lags.Unknown:
		return trend{web.Unknown, "", web.Plain}
	case lags.Measuring:
		return measuring
	case lags.CaughtUp, lags.CatchingUp:
		return trend{t.Word, t.Detail, web.Good}
	case lags.Growing, lags.AfterEnd:
		return trend{t.Word, t.Detail, web.Warning}
	default:
		return trend{t.Word, t.Detail, web.Plain}
	}
}

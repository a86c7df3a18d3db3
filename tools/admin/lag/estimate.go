package lag

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/admin/share"
)

// Estimate is the lag of a group or queue in time, and its trend. Its JSON names must not change.
type Estimate struct {
	LagMs        int64     `json:"lagMs"` // the age of the oldest waiting record; -1 if it is not known
	LagMsAtLeast bool      `json:"lagMsAtLeast,omitempty"`
	Direction    Direction `json:"trend"`
	CatchUpMs    int64     `json:"catchUpMs"`       // -1 unless the trend is caught-up or catching-up
	Notes        []string  `json:"notes,omitempty"` // why a figure is not known

	Age   Age   `json:"-"`
	Trend Trend `json:"-"`
}

// GroupReport is the result of DescribeGroup.
type GroupReport struct {
	*group.Report
	Estimate
}

// QueueReport is the result of DescribeQueue.
type QueueReport struct {
	*share.Report
	Estimate
}

// DescribeGroup is group.Describe with an estimate. A figure of the estimate that is not known is no error.
func DescribeGroup(ctx context.Context, cl *kgo.Client, name string) (GroupReport, error) {
	r, err := group.Describe(ctx, cl, name)
	if r == nil {
		return GroupReport{}, err
	}
	b := OfGroup(group.Progress{Lag: r.Lag, Uncommitted: r.Uncommitted, Partitions: r.Partitions})
	return GroupReport{r, b.estimate(ctx, cl, subject{name, r.Coordinator, len(r.Members)})}, err
}

// DescribeQueue is like DescribeGroup for share.Describe.
func DescribeQueue(ctx context.Context, cl *kgo.Client, name string) (QueueReport, error) {
	r, err := share.Describe(ctx, cl, name)
	if r == nil {
		return QueueReport{}, err
	}
	b := OfQueue(r, "")
	return QueueReport{r, b.estimate(ctx, cl, subject{name, r.Coordinator, len(r.Members)})}, err
}

// subject is the group of a backlog.
type subject struct {
	name        string
	coordinator int32
	members     int
}

func (b *Backlog) estimate(ctx context.Context, cl *kgo.Client, of subject) Estimate {
	if b.Records < 0 {
		return Estimate{LagMs: -1, Direction: Unknown, CatchUpMs: -1}
	}
	ctx, cancel := context.WithTimeout(ctx, 2*timesTimeout)
	defer cancel()
	points, noHistory := b.history(ctx, cl, of)
	Measure(ctx, cl, &TimeCache{}, b)
	e := Estimate{LagMs: -1, LagMsAtLeast: b.Age.AtLeast && b.Age.Duration >= 0, CatchUpMs: -1, Age: b.Age, Trend: b.Trend(points)}
	if b.Age.Duration >= 0 {
		e.LagMs = b.Age.Milliseconds()
	}
	if b.Age.Problem != "" {
		e.Notes = append(e.Notes, "The age of some waiting records is not known. "+b.Age.Problem)
	} else if note := b.Note(); note != "" {
		e.Notes = append(e.Notes, note)
	}
	switch e.Trend.Direction {
	case CaughtUp, CatchingUp:
		e.CatchUpMs = e.Trend.CatchUp.Milliseconds()
	case Measuring:
		e.Trend = Trend{Direction: Unknown}
		e.Notes = append(e.Notes, "The trend is not known. "+noHistory)
	}
	e.Direction = e.Trend.Direction
	return e
}

// history returns the lags that the coordinator has recorded, and then the present one. The text says why they may be
// too few for a trend.
func (b *Backlog) history(ctx context.Context, cl *kgo.Client, of subject) (_ []Point, whyFew string) {
	now := time.Now()
	if b.Records == 0 {
		return b.points(now, nil), ""
	}
	ctx, cancel := context.WithTimeout(ctx, timesTimeout)
	defer cancel()
	samples, isKnown, err := extensions.GetLagHistory.Send(ctx, cl.Broker(int(of.coordinator)).Request, of.name)
	switch {
	case err != nil:
		whyFew = "The group's coordinator has not answered."
	case !isKnown:
		whyFew = "The group's coordinator is Apache Kafka, and records no lags. 'gregor console' measures the trend."
	case len(samples) == 0 && of.members == 0:
		whyFew = "The group has no members. Its coordinator needs to see it run for 30 s."
	default:
		whyFew = "The group's coordinator needs 30 s to measure it."
	}
	return b.points(now, samples), whyFew
}

// points sums the topics of the backlog. It skips a sample that lacks a topic in which records wait.
func (b *Backlog) points(now time.Time, samples []extensions.LagSample) (points []Point) {
	for _, s := range samples {
		sum, isComplete := int64(0), true
		for topic, present := range b.byTopic {
			records, isKnown := s.Lags[topic]
			sum += records
			isComplete = isComplete && (isKnown || present == 0)
		}
		if isComplete {
			points = append(points, Point{now.Add(-time.Duration(s.AgoMs) * time.Millisecond), float64(sum)})
		}
	}
	return append(points, Point{now, float64(b.Records)})
}

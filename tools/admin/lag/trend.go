package lag

import (
	"math"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/tools/human"
)

// A trend comes from the points of the last trendWindow, which must span minTrendTime.
const (
	trendWindow  = 90 * time.Second
	minTrendTime = 15 * time.Second
	minPoints    = 4
)

// Direction says how a lag changes. Scripts use the values.
type Direction string

// The directions of a Trend.
const (
	Unknown    Direction = "unknown"
	Measuring  Direction = "measuring" // there are too few points
	CaughtUp   Direction = "caught-up"
	CatchingUp Direction = "catching-up"
	Steady     Direction = "steady"
	Growing    Direction = "growing"
	AfterEnd   Direction = "after-end"
)

// Trend is how a lag changes. Word and Detail are empty for Unknown and Measuring.
type Trend struct {
	Direction    Direction
	Word, Detail string
	CatchUp      time.Duration // for CatchingUp; at most maxCatchUp
}

// maxCatchUp keeps the estimate for a lag that hardly shrinks within a time.Duration.
const maxCatchUp = 100 * 365 * 24 * time.Hour

var caughtUp = Trend{Direction: CaughtUp, Word: "Caught up", Detail: "No record waits"}

// Point is a lag in records at a time.
type Point struct {
	At    time.Time
	Value float64
}

// Trend returns the trend of a measured backlog. The last point is the present one.
func (b *Backlog) Trend(points []Point) Trend {
	switch {
	case b.Records < 0:
		return Trend{Direction: Unknown}
	case b.Age.NoRecord && b.afterEnd:
		return Trend{Direction: AfterEnd, Word: "After the end", Detail: "A committed offset is after the end of its log, so the group may skip records."}
	case b.Age.NoRecord:
		return caughtUp
	}
	return trendOf(points)
}

// trendOf returns the trend of a lag in records. There is at least one point, and the last is the present.
//
// The lag of a healthy group rises between two commits and falls at each. So a change counts only if it is three times
// its standard error. It must also show in both halves of the window, or a reset of offsets would look like progress.
func trendOf(points []Point) Trend {
	now := points[len(points)-1]
	points = points[slices.IndexFunc(points, func(p Point) bool { return now.At.Sub(p.At) <= trendWindow }):]
	if now.Value == 0 {
		return caughtUp
	}
	if len(points) < minPoints || now.At.Sub(points[0].At) < minTrendTime {
		return Trend{Direction: Measuring}
	}
	perSecond, standardError := fitLine(points)
	first, _ := fitLine(points[:len(points)/2])
	second, _ := fitLine(points[len(points)/2:])
	switch {
	case math.Abs(perSecond) <= 3*standardError || first*perSecond <= 0 || second*perSecond <= 0:
		return Trend{Direction: Steady, Word: "Steady", Detail: "in the last " + human.Duration(now.At.Sub(points[0].At).Round(time.Second))}
	case perSecond > 0:
		return Trend{Direction: Growing, Word: "Growing", Detail: "by " + human.Rounded(perSecond) + " records/s"}
	}
	seconds := min(now.Value/-perSecond, maxCatchUp.Seconds())
	return Trend{CatchingUp, "Catching up", "in " + roughly(seconds), time.Duration(seconds * float64(time.Second))}
}

// fitLine returns the slope of the line of least squares, and for more than two points its standard error.
func fitLine(points []Point) (perSecond, standardError float64) {
	n := float64(len(points))
	var x, y, xx, xy, yy float64
	for _, p := range points {
		dx, dy := p.At.Sub(points[0].At).Seconds(), p.Value-points[0].Value
		x, y, xx, xy, yy = x+dx, y+dy, xx+dx*dx, xy+dx*dy, yy+dy*dy
	}
	xx, xy, yy = xx-x*x/n, xy-x*y/n, yy-y*y/n
	return xy / xx, math.Sqrt(max(yy-xy*xy/xx, 0) / max(n-2, 1) / xx)
}

func roughly(seconds float64) string {
	const month = 30 * 24 * time.Hour
	switch {
	case seconds < 60:
		return "less than a minute"
	case seconds > month.Seconds():
		return "more than a month"
	}
	return "about " + human.Duration((time.Duration(seconds) * time.Second).Round(time.Minute))
}

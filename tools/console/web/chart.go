package web

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// Point is a value of a chart. It is not negative.
type Point struct {
	At    time.Time
	Value float64
}

// plot places points in a square of 100 units, which the browser stretches.
type plot struct {
	points []Point // at least two, oldest first
	top    float64 // the value at the upper edge
}

func newPlot(points []Point) plot {
	highest := 0.0
	for _, p := range points {
		highest = max(highest, p.Value)
	}
	if highest == 0 {
		return plot{points, 1}
	}
	power := math.Pow(10, math.Floor(math.Log10(highest)))
	for _, step := range []float64{1, 2, 4, 6, 8} {
		if step*power >= highest {
			return plot{points, step * power}
		}
	}
	return plot{points, 10 * power}
}

func (p plot) first() time.Time { return p.points[0].At }
func (p plot) last() time.Time  { return p.points[len(p.points)-1].At }

func (p plot) x(i int) float64 {
	return 100 * float64(p.points[i].At.Sub(p.first())) / float64(max(p.last().Sub(p.first()), 1))
}

func (p plot) line() string {
	var out strings.Builder
	for i, point := range p.points {
		fmt.Fprintf(&out, "%.2f,%.2f ", p.x(i), 100-100*point.Value/p.top)
	}
	return out.String()
}

func (p plot) area() string { return "0,100 " + p.line() + "100,100" }

// band returns the part of the width in which the pointer shows point i.
func (p plot) band(i int) (left, width string) {
	from, to := (p.x(max(i-1, 0))+p.x(i))/2, (p.x(i)+p.x(min(i+1, len(p.points)-1)))/2
	return fmt.Sprintf("%.2f", from), fmt.Sprintf("%.2f", to-from)
}

// before returns how long a time lies before the last point.
func (p plot) before(at time.Time) string {
	if d := p.last().Sub(at).Round(time.Second); d > 0 {
		return Duration(d) + " ago"
	}
	return "now"
}

// summary describes the chart for a screen reader.
func (p plot) summary(unit string) string {
	return fmt.Sprintf("%s: %s %s, and %s now", unit, Rounded(p.points[0].Value), p.before(p.first()), Rounded(p.points[len(p.points)-1].Value))
}

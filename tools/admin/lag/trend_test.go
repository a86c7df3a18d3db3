package lag

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

func TestTrendOfALag(t *testing.T) {
	t.Parallel()
	series := func(n int, value func(i int) int) (points []Point) {
		for i := range n {
			points = append(points, Point{At: time.Unix(int64(5*i), 0), Value: float64(value(i))})
		}
		return points
	}
	for _, c := range []struct {
		what, want string
		points     []Point
	}{
		{"one point", "measuring", series(1, func(int) int { return 5 })},
		{"ten seconds", "measuring", series(3, func(i int) int { return 5 + 100*i })},
		{"no lag", "Caught up", series(1, func(int) int { return 0 })},
		{"no change", "Steady in the last 1 min 30 s", series(100, func(int) int { return 1 << 50 })},
		{"commits", "Steady", series(19, func(i int) int { return 100 + 400*(i%3) })},
		{"a reset", "Steady", series(19, func(i int) int { return 10 + 5000*(1-min(i/7, 1)) })},
		{"growth", "Growing by 20 records/s", series(4, func(i int) int { return 5 + 100*i })},
		{"growth with commits", "Growing", series(19, func(i int) int { return 100*i + 200*(i%3) })},
		{"a small part of a large lag", "Catching up in about 2 h 46 min", series(10, func(i int) int { return 10_000_000 - 5000*i })},
		{"the end", "Catching up in less than a minute", series(10, func(i int) int { return 1000 - 100*i })},
		{"after growth", "Catching up in about 7 min", series(120, func(i int) int { return 100 * min(i, 200-i) })},
		{"very slow", "Catching up in more than a month", series(10, func(i int) int { return 1<<50 - i })},
	} {
		if got := trendOf(c.points); !strings.HasPrefix(cmp.Or(got.Word, string(got.Direction))+" "+got.Detail, c.want) {
			t.Errorf("%s: the trend is %v, want %s", c.what, got, c.want)
		}
	}
}

// A topic whose lag was not known for a moment must not look like a drop of the lag.
func TestPointsNeedEveryTopicWithWaitingRecords(t *testing.T) {
	now := time.Unix(100, 0)
	b := Backlog{Records: 7, byTopic: map[string]int64{"a": 3, "b": 4, "empty": 0}}
	got := b.points(now, []extensions.LagSample{
		{AgoMs: 20_000, Lags: map[string]int64{"a": 5, "b": 6, "no longer read": 100}},
		{AgoMs: 10_000, Lags: map[string]int64{"a": 4}},
	})
	if want := []Point{{time.Unix(80, 0), 11}, {now, 7}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

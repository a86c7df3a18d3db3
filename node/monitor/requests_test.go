package monitor

import (
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/conn"
)

// Quantiles describe the requests of the last one to two minutes.
func TestQuantilesOfRecentRequests(t *testing.T) {
	var h requestHistory
	stats := func(slow, fast uint64) map[string]*conn.RequestStats {
		s := &conn.RequestStats{Requests: slow + fast}
		s.Buckets[conn.TotalTime][100], s.Buckets[conn.TotalTime][3] = slow, fast
		return map[string]*conn.RequestStats{"Produce": s}
	}
	now := time.Now()
	for i, x := range []struct {
		after      time.Duration
		slow, fast uint64
		want       uint64
	}{
		{0, 100, 0, conn.BucketEnd(100)}, {time.Minute, 100, 50, conn.BucketEnd(100)},
		{2 * time.Minute, 100, 100, 3}, {3 * time.Minute, 100, 100, 0}, {3 * time.Minute, 101, 100, conn.BucketEnd(100)},
	} {
		all := stats(x.slow, x.fast)
		before := h.before(now.Add(x.after), all)["Produce"]
		if before == nil {
			before = &conn.RequestStats{}
		}
		if got := requestQuantile(all["Produce"], before, conn.TotalTime, 0.5); got != x.want {
			t.Errorf("%d: the median is %d, want %d", i, got, x.want)
		}
	}
}

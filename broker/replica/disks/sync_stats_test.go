package disks

import (
	"testing"
	"time"
)

func TestRecentCommitIsTheMedianOfAFullWindow(t *testing.T) {
	var m syncMeter
	now := time.Unix(1000, 0)
	for _, step := range []struct {
		commits    int
		each, want time.Duration
	}{
		{recentCommits - 1, time.Second, 0},
		{1, time.Millisecond, time.Second},
		{recentCommits / 2, time.Millisecond, time.Millisecond},
	} {
		for range step.commits {
			m.countCommit(10, now.Add(-step.each), now)
		}
		if got := m.stats(now); got.RecentCommit != step.want || got.CommitBytes != 10*got.Commits {
			t.Errorf("%+v: %+v", step, got)
		}
	}
	if got := m.stats(now.Add(staleAfter)); got.RecentCommit != 0 {
		t.Errorf("an idle disk has %+v", got)
	}
}

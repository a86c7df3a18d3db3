package netpoll

import (
	"runtime/metrics"
	"testing"
	"time"
)

func handOffs(f func()) uint64 {
	created := []metrics.Sample{{Name: "/sched/goroutines-created:goroutines"}}
	metrics.Read(created)
	before := created[0].Value.Uint64()
	f()
	metrics.Read(created)
	return created[0].Value.Uint64() - before
}

// calls returns a function that makes n calls on the file fd, each of which seems to take the time d.
func calls(fd uintptr, n int, d time.Duration) func() {
	return func() {
		for range n {
			c := Begin(fd, 100)
			c.began = c.began.Add(-d)
			c.End()
		}
	}
}

func TestOnlyASlowFileHandsOff(t *testing.T) {
	const file, other, many, fast = 5000, 5001, 2 * guardedCalls, -time.Hour
	if n := handOffs(calls(file, many, fast)); n != 0 {
		t.Errorf("%d hand-offs before a slow call", n)
	}
	calls(file, 1, 2*slowCall)()
	if n := handOffs(calls(other, many, fast)); n != 0 {
		t.Errorf("%d hand-offs for another file", n)
	}
	if n := handOffs(calls(file, many, fast)); n != guardedCalls {
		t.Errorf("%d hand-offs after a slow call, want %d", n, guardedCalls)
	}
}

func TestALargeCallMayTakeLonger(t *testing.T) {
	const file, huge = 5002, 1 << 30
	for took, want := range map[time.Duration]int32{100 * slowCall: 0, 2 * huge * slowByte: guardedCalls} {
		c := Begin(file, huge)
		c.guarded.Store(0)
		c.began = c.began.Add(-took)
		c.End()
		if got := c.guarded.Swap(0); got != want {
			t.Errorf("after %v, the next %d calls hand off, want %d", took, got, want)
		}
	}
}

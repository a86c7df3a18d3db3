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
			c := Begin(fd)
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

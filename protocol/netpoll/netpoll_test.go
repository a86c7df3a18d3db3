package netpoll

import (
	"runtime/metrics"
	"testing"
	"time"
)

func handOffs(calls func()) uint64 {
	created := []metrics.Sample{{Name: "/sched/goroutines-created:goroutines"}}
	metrics.Read(created)
	before := created[0].Value.Uint64()
	calls()
	metrics.Read(created)
	return created[0].Value.Uint64() - before
}

func TestGuardHandsOffOnlyAfterASlowCall(t *testing.T) {
	var g Guard
	fastCalls := func() {
		for range 2 * guardedCalls {
			g.End(g.Begin().Add(time.Hour))
		}
	}
	if n := handOffs(fastCalls); n != 0 {
		t.Errorf("%d hand-offs before a slow call", n)
	}
	g.End(g.Begin().Add(-2 * slowCall))
	if n := handOffs(fastCalls); n != guardedCalls {
		t.Errorf("%d hand-offs after a slow call, want %d", n, guardedCalls)
	}
}

package system

import (
	"context"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/slow"
)

// Requests wait in the sockets of a paused leader, so only its own timers show the pauses.
func TestPausingLeaderIsNamedAndAvoided(t *testing.T) {
	slow.Test(t, "it waits for the detection in real time")
	w := rig.NewWard(t, map[string]string{"gregor.slow.broker.action": "leave-isr"}, nil, nil, nil)
	pause(t, w.Brokers[1]) // skips the test on a system that cannot pause
	resume(t, w.Brokers[1])
	w.Create("t", 1, "2", 1, 2, 3)
	write := func() (leader int32) {
		leader = w.State(2, "t", 0).Leader
		_ = w.Produce(leader, "t", 0, 10) // the leader may have changed
		time.Sleep(50 * time.Millisecond)
		return leader
	}
	ctx, cancel := context.WithCancel(t.Context())
	throttled := make(chan error)
	go func() { throttled <- w.Brokers[1].Throttle(ctx, 400*time.Millisecond, 100*time.Millisecond) }()
	defer func() {
		cancel()
		rig.Must(t, <-throttled)
	}()
	rig.Until(t, "another leader without broker 1", func() bool { return write() != 1 && len(w.State(2, "t", 0).ISR) == 2 })
	w.WantMetric(1, `gregor_broker_impaired{cause="slow_process"}`, "1")
}

package integration

import (
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// A killed broker is fenced because its connection closes and its port refuses connections. It can
// register again at once. On a busy machine, the controller may not have found the broker's open port
// yet, and then fences the broker when its session ends. If this happened in every round, the test would
// not end in time.
func TestBrokerThatDiesIsFencedAtOnce(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		settings := map[string]string{"broker.session.timeout.ms": "50000", "broker.heartbeat.interval.ms": "200"}
		ctrl := rig.StartAt(t, node.Place{ID: 100, Roles: "controller"}, settings)
		ctx := rig.Context(t)
		brokers, adm := rig.TwoBrokers(t, ctx, ctrl, settings)
		for range 3 {
			rig.AwaitLeaderless(t, ctx, adm, "spread", 0)
			began := time.Now()
			if err := brokers[1].Kill(); err != nil {
				t.Fatal(err)
			}
			rig.AwaitLeaderless(t, ctx, adm, "spread", 5)
			t.Logf("fenced after %v", time.Since(began))
			if err := brokers[1].Start(); err != nil {
				t.Fatal(err)
			}
		}
		rig.AwaitLeaderless(t, ctx, adm, "spread", 0)
	})
}

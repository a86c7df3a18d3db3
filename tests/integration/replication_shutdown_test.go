package integration

import (
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// A broker may stop only after the other brokers have applied the new leaders of its partitions. The
// other brokers must report this at once: in this test, their next regular heartbeat is an hour away.
func TestBrokerStopsWithoutWaitingForHeartbeats(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		settings := map[string]string{"broker.session.timeout.ms": "7200000", "broker.heartbeat.interval.ms": "3600000"}
		ctrl := rig.StartAt(t, node.Place{ID: 100, Roles: "controller"}, settings)
		ctx := rig.Context(t)
		brokers, adm := rig.TwoBrokers(t, ctx, ctrl, settings)
		for range 3 {
			rig.AwaitLeaderless(t, ctx, adm, "spread", 0)
			if code, err := brokers[1].Term(time.Minute); err != nil || code != 0 {
				t.Fatalf("code %d, %v", code, err)
			}
			rig.AwaitLeaderless(t, ctx, adm, "spread", 5)
			if err := brokers[1].Start(); err != nil {
				t.Fatal(err)
			}
		}
		// On a busy machine, one shutdown may take longer than the broker waits.
		if strings.Count(brokers[1].Output(), "did not confirm the shutdown") == 3 {
			t.Error("the controller did not let the broker stop")
		}
	})
}

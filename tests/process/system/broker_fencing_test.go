package system

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// A broker is not fenced when its connection breaks, because its port still accepts connections. A
// broker is also not fenced when its process is paused for less than the session timeout, because its
// port does not refuse connections. A killed broker is fenced, even if its connection to the
// controller goes through a proxy.
func TestABrokenConnectionFencesNobody(t *testing.T) {
	t.Parallel()
	ports, err := rig.Gregor(t).On().FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	behind := fmt.Sprintf("127.0.0.1:%d", ports[0])
	settings := map[string]string{"broker.session.timeout.ms": "600000", "broker.heartbeat.interval.ms": "100"}
	hidden := map[string]string{"listeners": "CONTROLLER://" + behind}
	maps.Copy(hidden, settings)
	ctrl := rig.NewNode(t, node.Place{ID: 100, Roles: "controller"}, hidden)
	w := rig.StartRelay(t, ctrl.Controller(), behind)
	if err := ctrl.Start(); err != nil {
		t.Fatal(err)
	}
	ctx := rig.Context(t)
	brokers, adm := rig.TwoBrokers(t, ctx, ctrl, settings)
	rig.AwaitLeaderless(t, ctx, adm, "spread", 0)
	before := rig.LeaderEpochs(t, ctx, adm, "spread")
	for i := range 5 {
		for had := w.Cut(); w.Made() < had+4; { // each broker opens two connections again: one to fetch the metadata log and one for heartbeats
			select {
			case <-ctx.Done():
				t.Fatal("the brokers do not come back")
			case <-time.After(5 * time.Millisecond):
			}
		}
		if _, err := adm.CreateTopic(ctx, 1, 1, nil, fmt.Sprint("after-", i)); err != nil {
			t.Fatal(err)
		}
	}
	if err := brokers[1].Pause(); err != nil {
		t.Logf("processes cannot be paused here: %v", err)
	} else {
		for i := range 5 {
			if _, err := adm.CreateTopic(ctx, 1, 1, nil, fmt.Sprint("meanwhile-", i)); err != nil {
				t.Fatal(err)
			}
		}
		if err := brokers[1].Resume(); err != nil {
			t.Fatal(err)
		}
	}
	rig.AwaitLeaderless(t, ctx, adm, "spread", 0)
	if now := rig.LeaderEpochs(t, ctx, adm, "spread"); !slices.Equal(now, before) {
		t.Errorf("leader epochs %v, before %v: a broker was fenced", now, before)
	}
	if err := brokers[1].Kill(); err != nil {
		t.Fatal(err)
	}
	rig.AwaitLeaderless(t, ctx, adm, "spread", 5)
}

// A paused broker, whose port still accepts connections, is fenced when its session ends.
// It is unfenced when it continues.
func TestPausedBrokerIsFencedWhenItsSessionEnds(t *testing.T) {
	t.Parallel()
	settings := map[string]string{"broker.session.timeout.ms": "3000", "broker.heartbeat.interval.ms": "100"}
	ctrl := rig.StartAt(t, node.Place{ID: 100, Roles: "controller"}, settings)
	ctx := rig.Context(t)
	brokers, adm := rig.TwoBrokers(t, ctx, ctrl, settings)
	rig.AwaitLeaderless(t, ctx, adm, "spread", 0)
	if err := brokers[1].Pause(); err != nil {
		t.Skip("processes cannot be paused here: ", err)
	}
	rig.AwaitLeaderless(t, ctx, adm, "spread", 5)
	if err := brokers[1].Resume(); err != nil {
		t.Fatal(err)
	}
	rig.AwaitLeaderless(t, ctx, adm, "spread", 0)
}

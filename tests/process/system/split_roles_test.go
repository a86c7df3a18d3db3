package system

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// A controller and two brokers run in separate processes. Each process can restart while the other two
// continue to work, and no record is lost.
func TestRolesInProcessesOfTheirOwn(t *testing.T) {
	t.Parallel()
	for _, static := range []bool{false, true} {
		t.Run(fmt.Sprintf("static=%v", static), func(t *testing.T) { splitRoles(t, static) })
	}
}

func splitRoles(t *testing.T, static bool) {
	// A broker stops only after the other brokers have reported in a heartbeat that they know the new
	// leaders of its partitions. The short heartbeat interval shortens this wait.
	settings := map[string]string{"metadata.log.max.record.bytes.between.snapshots": "3000", "broker.heartbeat.interval.ms": "100"}
	ctrl := rig.StartAt(t, node.Place{ID: 100, Roles: "controller", Static: static}, settings)
	var brokers []*node.Server
	for id := 1; id <= 2; id++ {
		brokers = append(brokers, rig.StartAt(t, node.Place{ID: id, Roles: "broker", Controller: ctrl, Static: static}, settings))
	}
	ctx := rig.Context(t)
	cl := rig.Client(t, brokers[0], kgo.DefaultProduceTopic("spread"))
	adm := kadm.NewClient(cl)
	if _, err := adm.CreateTopic(ctx, 40, 1, nil, "spread"); err != nil {
		t.Fatal(err)
	}
	produced := 0
	produce := func() {
		t.Helper()
		for range 200 {
			if err := cl.ProduceSync(ctx, &kgo.Record{Value: fmt.Append(nil, produced)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
			produced++
		}
	}
	produce()
	for _, srv := range append([]*node.Server{ctrl}, brokers...) {
		rig.Restart(t, srv)
		if _, err := adm.CreateTopic(ctx, 1, 1, nil, fmt.Sprintf("after-%d", produced)); err != nil {
			t.Fatal(err)
		}
		produce()
	}
	for _, srv := range brokers {
		rig.AwaitRecords(t, ctx, srv, "spread", produced)
		if out := srv.Output(); strings.Contains(out, "DUPLICATE_BROKER_REGISTRATION") && !strings.Contains(out, "did not confirm the shutdown") {
			t.Error("a broker that was let go had to wait until it could come back")
		}
	}
	first := rig.AdminOf(t, brokers[0])
	rig.AwaitLeaderless(t, ctx, first, "spread", 0)
	leaders := map[int32]int{}
	for _, p := range rig.PartitionsOf(t, ctx, first, "spread") {
		leaders[p.Leader]++
	}
	if leaders[1] != 20 || leaders[2] != 20 {
		t.Errorf("leaders: %v", leaders)
	}
}

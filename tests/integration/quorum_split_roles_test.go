package integration

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// While the controller is down, the broker still serves its partitions. Requests that need the
// controller wait until the controller is back.
func TestBrokerOutlivesItsController(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		ctrl := rig.StartAt(t, node.Place{ID: 100, Roles: "controller"}, nil)
		srv := rig.StartAt(t, node.Place{ID: 1, Roles: "broker", Controller: ctrl}, nil)
		ctx := rig.Context(t)
		cl := rig.Client(t, srv, kgo.DefaultProduceTopic("before"))
		adm := kadm.NewClient(cl)
		if _, err := adm.CreateTopic(ctx, 1, 1, nil, "before"); err != nil {
			t.Fatal(err)
		}
		produce := func() {
			t.Helper()
			if err := cl.ProduceSync(ctx, &kgo.Record{Value: []byte("v")}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		produce()
		if err := ctrl.Kill(); err != nil {
			t.Fatal(err)
		}
		produce()
		rig.AwaitRecords(t, ctx, srv, "before", 2)
		created := make(chan error, 1)
		go func() {
			_, err := adm.CreateTopic(ctx, 1, 1, nil, "meanwhile")
			created <- err
		}()
		if err := ctrl.Start(); err != nil {
			t.Fatal(err)
		}
		if err := <-created; err != nil {
			t.Fatal(err)
		}
		rig.Restart(t, srv)
		rig.AwaitRecords(t, ctx, srv, "before", 2)
	})
}

package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// While a broker runs, a second process cannot take its id. The second process is refused. Until it
// exits, it must not act in the name of the first process. If the second process reported its
// directories, the partitions of the first process would go offline. If the second process copied
// partitions, the leaders would count the copied records as records of the first process.
func TestSecondBrokerWithTheSameIDDisturbsNothing(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		ctrl := rig.StartAt(t, node.Place{ID: 100, Roles: "controller"}, map[string]string{"broker.session.timeout.ms": "600000"})
		ctx := rig.Context(t)
		brokers, adm := rig.TwoBrokers(t, ctx, ctrl, nil)
		if _, err := adm.CreateTopic(ctx, 4, 2, nil, "both"); err != nil {
			t.Fatal(err)
		}
		cl := rig.Client(t, brokers[1], kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
		produce := func() {
			t.Helper()
			for i := range 20 {
				for _, topic := range []string{"spread", "both"} {
					if err := cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: fmt.Append(nil, i)}).FirstErr(); err != nil {
						t.Fatal(err)
					}
				}
			}
		}
		produce()
		before := rig.LeaderEpochs(t, ctx, adm, "spread")
		second := rig.NewNode(t, node.Place{ID: 2, Roles: "broker", Controller: ctrl},
			map[string]string{"initial.broker.registration.timeout.ms": "2000"})
		if err := second.Start(); err == nil {
			t.Fatal("two brokers have the id 2")
		}
		if !strings.Contains(second.Output(), "node.id") {
			t.Errorf("the second broker does not say why it is refused:\n%s", second.Output())
		}
		if copied, _ := filepath.Glob(filepath.Join(second.LogDir(), "both-*")); len(copied) > 0 {
			t.Errorf("the second broker has copied %v", copied)
		}
		produce()
		rig.AwaitLeaderless(t, ctx, adm, "spread", 0)
		if now := rig.LeaderEpochs(t, ctx, adm, "spread"); fmt.Sprint(now) != fmt.Sprint(before) {
			t.Errorf("leader epochs %v, before %v: a partition changed", now, before)
		}
		rig.AwaitRecords(t, ctx, brokers[0], "spread", 40)
	})
}

// A broker that comes back with its id and a new, empty disk leads its partitions
// again; they are empty.
func TestBrokerWithANewDiskLeadsAgain(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		ctrl := rig.StartAt(t, node.Place{ID: 100, Roles: "controller"}, nil)
		ctx := rig.Context(t)
		brokers, adm := rig.TwoBrokers(t, ctx, ctrl, nil)
		for _, kill := range []bool{false, true} {
			stop := func() error { _, err := brokers[1].Term(time.Minute); return err }
			if kill {
				stop = brokers[1].Kill
			}
			if err := stop(); err != nil {
				t.Fatal(err)
			}
			if err := os.RemoveAll(brokers[1].LogDir()); err != nil {
				t.Fatal(err)
			}
			rig.Must(t, brokers[1].Format())
			if err := brokers[1].Start(); err != nil {
				t.Fatal(err)
			}
			rig.AwaitLeaderless(t, ctx, adm, "spread", 0)
			cl := rig.Client(t, brokers[1], kgo.RecordPartitioner(kgo.ManualPartitioner()))
			for i := range int32(10) {
				if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "spread", Partition: i, Value: []byte("v")}).FirstErr(); err != nil {
					t.Fatalf("killed=%v, partition %d: %v", kill, i, err)
				}
			}
		}
	})
}

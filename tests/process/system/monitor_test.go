package system

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
)

// Operators can see the readiness of a node, metrics with the same names as in Kafka, the lag of a
// group, and the reason for the group's last rebalance.
func TestAnOperatorSeesANodeAndItsGroups(t *testing.T) {
	t.Parallel()
	srv := rig.StartNode(t, map[string]string{"gregor.http.listener": "127.0.0.1:0"})
	base := rig.HTTPAddress(t, srv)
	rig.Until(t, "/readyz", func() bool { // the client port opens shortly before the node reports that it is ready
		resp, err := http.Get(base + "/readyz")
		if err != nil {
			t.Fatal(err)
		}
		return resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
	if got := rig.GetPage(t, base+"/readyz"); got != "ok\n" {
		t.Errorf("/readyz: %q", got)
	}
	ctx, producer := rig.Context(t), rig.Client(t, srv, kgo.DefaultProduceTopic("t"))
	if _, err := kadm.NewClient(producer).CreateTopic(ctx, 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	for range 5 {
		if err := producer.ProduceSync(ctx, kgo.StringRecord("x")).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	// The consumer starts when all records exist. Otherwise its first fetch could return only one record.
	cl := rig.Client(t, srv, kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.DisableAutoCommit())
	if fs := cl.PollRecords(ctx, 2); fs.Err() != nil || fs.NumRecords() != 2 {
		t.Fatalf("polled %d records: %v", fs.NumRecords(), fs.Err())
	}
	if err := cl.CommitUncommittedOffsets(ctx); err != nil {
		t.Fatal(err)
	}

	for _, want := range []string{
		`kafka_consumergroup_lag{consumergroup="g",partition="0",topic="t"} 3`,
		`kafka_controller_kafkacontroller_activecontrollercount 1`,
		`kafka_controller_kafkacontroller_activebrokercount 1`,
		`kafka_server_raftmetrics_current_state{current_state="leader"} 1`,
		`kafka_log_log_logendoffset{partition="0",topic="t"} 5`,
		`kafka_consumergroup_members{consumergroup="g"} 1`,
	} {
		rig.Until(t, want, func() bool { return strings.Contains(rig.GetPage(t, base+"/metrics"), want+"\n") })
	}

	var report struct {
		Type, State string
		Lag         int64
		Members     []struct{ Partitions int }
		Rebalances  []struct {
			Reason string
			Ended  int64
		}
	}
	if err := json.Unmarshal(cli(t, "group", "describe", "g", "-b", srv.Addr(), "-o", "json"), &report); err != nil {
		t.Fatal(err)
	}
	if report.Type != "classic" || report.State != "Stable" || report.Lag != 3 || len(report.Members) != 1 || report.Members[0].Partitions != 1 {
		t.Errorf("gregor group describe: %+v", report)
	}
	if n := len(report.Rebalances); n == 0 || report.Rebalances[n-1].Reason == "" || report.Rebalances[n-1].Ended == 0 {
		t.Errorf("why did it rebalance? %+v", report.Rebalances)
	}
	if list := string(cli(t, "group", "list", "-b", srv.Addr())); !strings.Contains(list, "g      classic  consumer  Stable") {
		t.Errorf("gregor group list:\n%s", list)
	}
}

// cli runs a command of the gregor program and returns what it prints.
func cli(t *testing.T, args ...string) []byte {
	t.Helper()
	p := rig.Launch(t, args...)
	p.AwaitExit(0)
	return []byte(p.Stdout.String())
}

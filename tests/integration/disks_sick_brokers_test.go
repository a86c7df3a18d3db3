package integration

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
)

// A replica that gets no records has all records of the leader, also after its disk has failed. It must leave the ISR
// and stay out, and acks=all must not wait for the other replicas on that disk.
func TestIdleReplicaOnAFailedDiskIsNotInSync(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		a, b := filepath.Join(t.TempDir(), "a"), filepath.Join(t.TempDir(), "b")
		w := rig.NewWard(t, map[string]string{"replica.high.watermark.checkpoint.interval.ms": "100", "replica.lag.time.max.ms": "600000"}, nil, rig.InDirs(t, a, b))
		for _, topic := range []string{"idle", "busy"} {
			w.Create(topic, 4, "1", 1, 2)
			for i := range int32(4) {
				w.Put(1, topic, i, 10)
			}
		}
		idle, busy := w.PartitionIn(b, "idle"), w.PartitionIn(b, "busy")
		if err := errors.Join(os.Rename(b, b+".gone"), os.WriteFile(b, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		rig.Until(t, "the failure", func() bool { return len(w.State(1, "idle", idle).OfflineReplicas) == 1 })
		if err := w.Produce(1, "busy", busy, 10); err != nil {
			t.Fatal("acks=all waits for the failed disk: ", err)
		}
		w.Create("later", 1, "1", 1) // the leader has applied the failure, and sent what it proposes
		if isr := w.State(1, "idle", idle).ISR; !slices.Equal(isr, []int32{1}) {
			t.Errorf("the ISR is %v", isr)
		}
		if n := rig.Metric(t, w.Brokers[1], "kafka_server_replicamanager_failedisrupdates_total"); n != "0" {
			t.Errorf("the leader has proposed the failed replica %s times", n)
		}
	})
}

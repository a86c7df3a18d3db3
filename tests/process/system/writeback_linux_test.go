package system

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/gregorbroker/gregor/tests/rig"
)

// dirtyMiB returns how much of the first segment of "moved" the kernel has not begun to write to the disk.
func dirtyMiB(t *testing.T, logDir string) uint64 {
	t.Helper()
	f, err := os.Open(filepath.Join(logDir, "moved-0", "00000000000000000000.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var pages unix.Cachestat_t
	if err := unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{}, &pages, 0); err != nil {
		t.Skipf("cachestat needs Linux 6.5: %v", err)
	}
	return pages.Dirty * uint64(os.Getpagesize()) >> 20
}

// A new replica passes its records to the disk while it copies them, so that the flush at its next roll has little to do.
func TestMovedReplicaIsWrittenEarly(t *testing.T) {
	t.Parallel()
	nodes, adm := rig.ThreeNodes(t, nil)
	ctx := rig.Context(t)
	if err := rig.TopicCreated(adm.CreateTopic(ctx, 1, 1, nil, "moved")); err != nil {
		t.Fatal(err)
	}
	cl := rig.ClusterClient(t, nodes, kgo.DefaultProduceTopic("moved"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 24 {
		if err := cl.ProduceSync(ctx, &kgo.Record{Value: make([]byte, 900<<10)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	leader, _, err := cl.PartitionLeader("moved", 0)
	if err != nil {
		t.Fatal(err)
	}
	to := leader%3 + 1
	var move kadm.AlterPartitionAssignmentsReq
	move.Assign("moved", 0, []int32{to})
	if resp, err := adm.AlterPartitionAssignments(ctx, move); err != nil || resp.Error() != nil {
		t.Fatal(err, resp.Error())
	}
	rig.Until(t, "the move is complete", func() bool {
		topics, err := adm.ListTopics(ctx, "moved")
		return err == nil && topics["moved"].Partitions[0].Leader == to
	})
	if dirty := dirtyMiB(t, nodes[to-1].LogDir()); dirty > 8 {
		t.Errorf("%d of 21 MiB of the new replica are only in memory", dirty)
	}
}

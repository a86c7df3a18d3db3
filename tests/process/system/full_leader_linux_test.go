package system

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/slow"
	"github.com/gregorbroker/gregor/tools/admin/doctor"
)

// onSmallDisks starts three brokers, each with a disk of 16 MiB, and returns the disks by broker id.
func onSmallDisks(t *testing.T) (*rig.Ward, map[int32]string) {
	disks := map[int32]string{}
	var own []map[string]string
	for id := range int32(3) {
		disks[id+1] = smallDisk(t, "16m")
		own = append(own, rig.InDirs(t, filepath.Join(disks[id+1], "data")))
	}
	return rig.NewWard(t, map[string]string{"replica.lag.time.max.ms": "600000", "replica.fetch.backoff.ms": "100", "log.segment.bytes": "1048576",
		"log.segment.delete.delay.ms": "0", "log.retention.check.interval.ms": "100", "leader.imbalance.check.interval.seconds": "1"}, own...), disks
}

// leaveFree fills a disk with a file, until the given number of bytes is free.
func leaveFree(t *testing.T, disk string, free int64) {
	t.Helper()
	var fs syscall.Statfs_t
	if err := syscall.Statfs(disk, &fs); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(disk, "filler"), make([]byte, int64(fs.Bavail)*int64(fs.Bsize)-free), 0o600); err != nil {
		t.Fatal(err)
	}
}

// A broker with a full disk gives up its leaderships, also idle ones, and leaves the ISR that it holds back. It goes on
// leading a partition without other replicas. It returns when there is space, also after a restart.
func TestFullDiskGivesUpLeadership(t *testing.T) {
	t.Parallel()
	w, disks := onSmallDisks(t)
	w.Create("led", 2, "2", 1, 2, 3)
	w.Create("followed", 2, "2", 2, 1, 3)
	w.Create("sole", 1, "1", 1)
	for _, topic := range []string{"led", "followed", "sole"} {
		w.Put(2, topic, 0, 10)
	}
	leaveFree(t, disks[1], 512<<10)
	// The broker may read the free space while the filler grows, and then still copies records for a second.
	rig.Until(t, "the full disk", func() bool { return strings.Contains(w.Brokers[1].Output(), "is full and refuses all records") })
	w.AwaitISR(2, "led", 0, 2, 3)
	w.AwaitISR(2, "led", 1, 2, 3)
	w.Put(2, "led", 0, 10)
	if err := w.Produce(2, "followed", 0, 10); err != nil {
		t.Fatal("acks=all waits for the full disk: ", err)
	}
	w.AwaitISR(2, "followed", 0, 2, 3)
	w.AwaitISR(2, "followed", 1, 1, 2, 3) // it holds nothing back there
	if end, err := w.Latest(1, "sole", 0); end != 1 || err != nil {
		t.Errorf("the only replica ends at %d: %v", end, err)
	}
	report := doctor.Examine(t.Context(), &conn.Dialer{Timeout: time.Minute}, []string{w.Brokers[2].Addr()}, func(int) {})
	if !slices.ContainsFunc(report.Findings, func(f doctor.Finding) bool { return f.Where == "broker 1" && strings.Contains(f.Problem, "is full") }) {
		t.Errorf("doctor says %v", report.Findings)
	}
	if n := rig.Metric(t, w.Brokers[1], "gregor_log_directories_full"); n != "1" {
		t.Errorf("%s full directories", n)
	}
	if _, err := w.Brokers[1].Term(time.Minute); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(w.Brokers[1].Start(), os.Remove(filepath.Join(disks[1], "filler"))); err != nil {
		t.Fatal(err)
	}
	w.AwaitISR(2, "followed", 0, 1, 2, 3)
	rig.Until(t, "the preferred leader", func() bool { return w.State(2, "led", 0).Leader == 1 && w.State(2, "led", 1).Leader == 1 })
	w.Put(2, "led", 0, 10)
}

// When producers fill all disks, one leader remains. A deletion of records reaches all replicas, and they return.
func TestScaleAllDisksAreFull(t *testing.T) {
	slow.Scale(t)
	t.Parallel()
	w, _ := onSmallDisks(t)
	w.Create("t", 1, "2", 1, 2, 3)
	rig.Until(t, "full disks", func() bool {
		p := w.State(2, "t", 0)
		return errors.Is(w.Produce(p.Leader, "t", 0, 900_000), kerr.KafkaStorageError) && len(p.ISR) == 2
	})
	before := w.State(2, "t", 0)
	rig.Until(t, "all brokers to see it", func() bool {
		return errors.Is(w.Produce(before.Leader, "t", 0, 900_000), kerr.KafkaStorageError) && rig.Metric(t, w.Brokers[before.Leader], "gregor_log_directories_full") == "1"
	})
	w.Create("later", 1, "1", before.Leader)
	if now := w.State(2, "t", 0); now.Leader != before.Leader || now.LeaderEpoch != 1 {
		t.Fatalf("the leadership moves on: %+v", now)
	}
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.TimeoutMillis = 50_000
	req.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: -1}}}}
	if err := kerr.ErrorForCode(w.Ask(before.Leader, req).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode); err != nil {
		t.Fatal(err)
	}
	w.AwaitISR(2, "t", 0, 1, 2, 3)
	w.Put(2, "t", 0, 900_000)
}

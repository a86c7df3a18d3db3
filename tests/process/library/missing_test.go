package library

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor"
	"github.com/gregorbroker/gregor/tests/rig"
)

// segmented is a cluster whose topic orders has the numbers before 50, in five segments. Node 1 leads it.
type segmented struct {
	*testing.T
	*gregor.Cluster
	dir string
}

func startSegmented(t *testing.T, configs map[string]string, replicas ...int32) *segmented {
	s := &segmented{T: t, dir: t.TempDir()}
	s.Cluster = start(t, gregor.ClusterOptions{Nodes: len(replicas), Controllers: 1, Dir: s.dir, Properties: map[string]string{"log.cleaner.backoff.ms": "50",
		"gregor.remote.storage.url": folderURL(t.TempDir()), "remote.log.manager.task.interval.ms": "50"}})
	if configs == nil {
		configs = map[string]string{}
	}
	configs["internal.segment.bytes"] = "1400"
	createOn(t, connect(t, s.Addrs()), "orders", configs, replicas)
	s.write(0, 50)
	return s
}

// write writes one batch of 131 bytes for each number.
func (s *segmented) write(from, to int) {
	cl := connect(s, s.Addrs(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer cl.Close()
	for i := from; i < to; i++ {
		value := []byte(strconv.Itoa(i))
		must(s, cl.ProduceSync(within(s, patience), &kgo.Record{Key: fmt.Appendf(nil, "%0*d", 62-len(value), i), Value: value}).FirstErr())
	}
}

// stopLast stops the followers and then node 1, which is therefore the one that may lead again.
func (s *segmented) stopLast(stop func(...int) error, followers ...int) {
	for _, id := range followers {
		must(s, s.Stop(id))
	}
	must(s, stop(1))
}

func (s *segmented) remove(node int, patterns ...string) {
	s.Helper()
	for _, pattern := range patterns {
		names := inLogDir(s.dir, node, pattern)
		must(s, unless(names != nil, "there is no "+pattern))
		for _, name := range names {
			must(s, os.RemoveAll(name))
		}
	}
}

func (s *segmented) read(node int, pattern string) (all []byte) {
	for _, name := range inLogDir(s.dir, node, pattern) {
		b, _ := os.ReadFile(name)
		all = append(all, b...)
	}
	return all
}

func (s *segmented) await(node int, pattern string, want []byte) {
	s.Helper()
	rig.Await(s, func() error {
		got := s.read(node, pattern)
		return unless(bytes.Equal(got, want), fmt.Sprintf("%s on node %d has %d bytes, want %d: %.60q", pattern, node, len(got), len(want), got))
	})
}

const (
	allSegments = "orders-0/*.log"
	lossFile    = "gregor-lost-records"
)

func segment(base int) string { return fmt.Sprintf("orders-0/%020d.*", base) }

func TestRemovedFilesComeBackFromAnotherReplica(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		policy           string
		kill             bool
		leader, follower []string
	}{
		"first segments":              {"delete", false, []string{segment(0), segment(10)}, nil},
		"first segments after a kill": {"delete", true, []string{segment(0), segment(10)}, nil},
		"first segments and the list": {"delete", false, []string{segment(0), segment(10), "orders-0/*.deleted"}, nil},
		"middle of a compacted log":   {"compact", false, []string{segment(20)}, nil},
		"middle after a kill":         {"delete", true, []string{segment(20)}, nil},
		"last segments":               {"delete", false, []string{segment(30), segment(40)}, nil},
		"all segments":                {"delete", false, []string{"orders-0/0*"}, nil},
		"folder":                      {"delete", false, []string{"orders-0"}, nil},
		"directory and checkpoints":   {"delete", false, []string{"orders-0", "*-checkpoint"}, nil},
		"other segments on each":      {"delete", false, []string{segment(0), segment(30)}, []string{segment(10), segment(20)}},
		"all but the segments' logs":  {"delete", false, []string{"orders-0/*index", "orders-0/*.snapshot", "orders-0/[a-z]*", "*-checkpoint"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSegmented(t, map[string]string{"cleanup.policy": c.policy}, 1, 2)
			if c.kill {
				s.stopLast(s.Kill, 2)
			} else {
				s.stopLast(s.Stop, 2)
			}
			whole := s.read(1, allSegments) // not earlier, because the cleaner renames the files
			s.remove(1, c.leader...)
			s.remove(2, c.follower...)
			must(t, s.Restart(1))
			must(t, s.Restart(2))
			wantRecords(t, s.Addrs(), 50)
			must(t, s.WaitInSync(within(t, patience)))
			for node := 1; node <= 2; node++ {
				s.await(node, allSegments, whole)
				s.await(node, lossFile, nil)
			}
		})
	}
}

func TestSegmentThatIsRemovedFromARunningBrokerComesBack(t *testing.T) {
	t.Parallel()
	s := startSegmented(t, nil, 1, 2)
	whole := s.read(1, allSegments)
	s.stopLast(s.Stop, 2)
	must(t, s.Restart(1, 2)) // the files are not open now
	must(t, s.WaitInSync(within(t, patience)))
	s.remove(1, segment(0), segment(20))
	wantRecords(t, s.Addrs(), 50)
	s.await(1, allSegments, whole)
}

// The follower has lost one segment less than the leader, so only the first one is lost.
func TestLogStartPassesOnlyWhatNoReplicaHas(t *testing.T) {
	t.Parallel()
	s := startSegmented(t, nil, 1, 2)
	s.stopLast(s.Stop, 2)
	s.remove(1, segment(0), segment(10))
	s.remove(2, segment(0))
	rest := s.read(2, allSegments)
	must(t, s.Restart(1, 2))
	s.await(1, lossFile, []byte("orders 0 0 10\n"))
	s.await(1, allSegments, rest)
	s.await(2, allSegments, rest)
	if r := connect(t, s.Addrs(), kgo.ConsumeTopics("orders")).PollRecords(within(t, patience), 1).Records(); len(r) != 1 || r[0].Offset != 10 {
		t.Errorf("first record: %+v", r)
	}
}

func TestReadersStopAtAGapWithoutACopy(t *testing.T) {
	t.Parallel()
	s := startSegmented(t, nil, 1)
	offsets := func(until func(kgo.Fetches) bool) (got []int64) {
		cl, ctx := connect(t, s.Addrs(), kgo.ConsumeTopics("orders"), kgo.KeepRetryableFetchErrors()), within(t, patience)
		defer cl.Close()
		for {
			f := cl.PollFetches(ctx)
			must(t, ctx.Err())
			if f.EachRecord(func(r *kgo.Record) { got = append(got, r.Offset) }); until(f) || slices.Contains(got, 49) {
				return got
			}
		}
	}
	must(t, s.Stop(1))
	must(t, os.Truncate(inLogDir(s.dir, 1, "orders-0/*20.log")[0], 5*131+7))
	for range 2 { // the second start finds what the first has left
		must(t, s.Restart(1))
		if got := offsets(func(f kgo.Fetches) bool { return errors.Is(f.Err(), kerr.CorruptMessage) }); len(got) != 25 {
			t.Fatalf("offsets: %v", got)
		}
		must(t, s.Stop(1))
	}
	s.remove(1, "orders-0/.gregor-segments-v2.deleted", segment(20))
	must(t, s.Restart(1))
	if got := offsets(func(kgo.Fetches) bool { return false }); len(got) != 40 {
		t.Fatalf("offsets after the operator has accepted the loss: %v", got)
	}
}

// Nothing on the leader's disk shows that it has had more records, because its checkpoints are as old as its log.
func TestFollowerKeepsCommittedRecordsThatItsLeaderLacks(t *testing.T) {
	t.Parallel()
	s := startSegmented(t, nil, 1, 2)
	s.stopLast(s.Stop, 2)
	logs, old := filepath.Dir(inLogDir(s.dir, 1, "orders-0")[0]), t.TempDir()
	must(t, os.CopyFS(old, os.DirFS(logs)))
	must(t, s.Restart(1, 2))
	must(t, s.WaitInSync(within(t, patience)))
	s.write(50, 65)
	lost := s.read(1, allSegments)[50*131:]
	s.stopLast(s.Stop, 2)
	s.remove(1, "orders-0", "*-checkpoint")
	for _, name := range []string{".kafka_cleanshutdown", "meta.properties", ".lock", "bootstrap.checkpoint", "gregor-remote-compared", "gregor-remote-store",
		"gregor-last-uses"} {
		must(t, os.RemoveAll(filepath.Join(old, name)))
	}
	must(t, os.CopyFS(logs, os.DirFS(old)))
	must(t, s.Restart(1, 2))
	s.await(2, "orders-0.*-stray/*", lost)
}

func TestTieredLogThatLostLocalSegments(t *testing.T) {
	t.Parallel()
	s := startSegmented(t, map[string]string{"remote.storage.enable": "true", "local.retention.bytes": "3000"}, 1)
	rig.Await(t, func() error {
		return unless(inLogDir(s.dir, 1, "orders-0/*10.log") == nil, "nothing was deleted locally")
	})
	setConfig(t, connect(t, s.Addrs()), "local.retention.bytes", "100000")
	must(t, s.Stop(1))
	s.remove(1, segment(20))
	must(t, s.Restart(1))
	wantRecords(t, s.Addrs(), 50)
	s.await(1, lossFile, nil)
}

// Retention, DeleteRecords and the cleaner remove segments, and the process is killed before its next checkpoint.
func TestDeletedSegmentsAreNotMissing(t *testing.T) {
	t.Parallel()
	s := startSegmented(t, map[string]string{"cleanup.policy": "compact,delete", "file.delete.delay.ms": "0", "min.cleanable.dirty.ratio": "0"}, 1)
	cl := connect(t, s.Addrs())
	_, err := kadm.NewClient(cl).DeleteRecords(within(t, patience), kadm.Offsets{"orders": {0: {Topic: "orders", At: 10}}})
	must(t, err)
	s.write(20, 50)
	s.write(20, 50)
	s.await(1, segment(0), nil)
	s.await(1, "orders-0/*30.log*", nil)
	must(t, s.Kill(1))
	must(t, s.Restart(1))
	if end := endOffset(t, s.Addrs()); end != 110 {
		t.Errorf("the log ends at %d", end)
	}
	consumer, ctx := connect(t, s.Addrs(), kgo.ConsumeTopics("orders")), within(t, patience)
	for last := int64(0); last < 109; must(t, ctx.Err()) {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { last = r.Offset })
	}
	s.await(1, lossFile, nil)
}

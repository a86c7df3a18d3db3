package logdir

import (
	"bytes"
	"maps"
	"math"
	"runtime"
	"runtime/debug"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig/racetest"
)

// The checkpoint of high watermarks follows each change of the partitions.
func TestWatermarksFollowThePartitions(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection would drop outdated lines
	n := newNode(t, vfs.NewMem(), "/d")
	a, b, c := ids.TopicPartition{Topic: "a", Partition: 2}, ids.TopicPartition{Topic: "a", Partition: 10}, ids.TopicPartition{Topic: "b"}
	write := func(tp ids.TopicPartition) { n.must(n.append(n.log(tp, id1))) }
	for _, step := range []struct {
		name string
		do   func()
		want Offsets
	}{
		{"two logs and one without a directory", func() { write(c); write(b); n.log(a, id1) }, Offsets{b: 1, c: 1}},
		{"an append", func() { write(b) }, Offsets{b: 2, c: 1}},
		{"a first append", func() { write(a) }, Offsets{a: 1, b: 2, c: 1}},
		{"a deletion", func() { n.s.RemovePartition(b, deleted...) }, Offsets{a: 1, c: 1}},
		{"a log in the place of another", func() { n.s.RemovePartition(c, deleted...); write(b) }, Offsets{a: 1, b: 1}},
		{"a restart", func() { n.s.CloseUnclean(); n.s = n.open("/d") }, Offsets{a: 1, b: 1}},
		{"an open log beside an unopened one", func() { write(a) }, Offsets{a: 2, b: 1}},
	} {
		step.do()
		n.must(n.s.SaveCheckpoints(n.hw))
		got, err := vfs.ReadFile(n.fs, "/d/"+ReplicationFile, 1<<10)
		n.must(err)
		if want := EncodeOffsets(step.want); !bytes.Equal(got, want) {
			t.Errorf("after %s: %q, want %q", step.name, got, want)
		}
		for tp, off := range step.want {
			if got := n.s.HighWatermark(tp); got != off {
				t.Errorf("after %s: %v has the high watermark %d, want %d", step.name, tp, got, off)
			}
		}
	}
}

func TestWatermarksFollowAMove(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection would drop outdated lines
	n := newNode(t, vfs.NewMem(), "/a", "/b")
	n.must(n.append(n.log(tp0, id1)))
	n.must(n.copyAll(tp0, id1, n.dir("/b")))
	n.must(n.s.SaveCheckpoints(n.hw))
	_, _, err := n.s.Promote(tp0)
	n.must(err)
	n.must(n.s.SaveCheckpoints(n.hw))
	for dir, want := range map[string]Offsets{"/a": {}, "/b": {tp0: 1}} {
		if got, err := ReadOffsets(n.fs, dir, ReplicationFile); err != nil || !maps.Equal(got, want) {
			t.Errorf("%s has %v, want %v: %v", dir, got, want, err)
		}
	}
}

// A busy partition causes a checkpoint every few seconds, in which each idle partition must cost little.
func TestCheckpointOfWatermarksKeepsItsLines(t *testing.T) {
	racetest.Skip(t, "it counts allocations")
	const logs = 1000
	n := newNode(t, vfs.NewMem(), "/d")
	for i := range int32(logs) {
		n.must(n.append(n.log(ids.TopicPartition{Topic: "t", Partition: i}, id1)))
	}
	least := uint64(math.MaxUint64)
	for range 5 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		n.must(n.s.checkpoint(n.s.OnlineDirs(), false, n.hw))
		runtime.ReadMemStats(&after)
		least = min(least, (after.TotalAlloc-before.TotalAlloc)/logs)
	}
	t.Logf("%d bytes a log", least)
	if least > 150 { // the text, and its copies in the file system
		t.Errorf("a checkpoint allocates %d bytes for each log", least)
	}
}

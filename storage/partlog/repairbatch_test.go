package partlog

import (
	"bytes"
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig/testseed"
)

// TestReplaceDamagedBatch flips a random bit of a log and replaces the damaged batch by the copy of
// another replica. Then the log has its original bytes. ReplaceDamaged refuses to replace an undamaged
// batch.
func TestReplaceDamagedBatch(t *testing.T) {
	t.Parallel()
	var replaced atomic.Int32
	t.Cleanup(func() { // runs after the parallel subtests
		if n := replaced.Load(); int(n) < testseed.Count(50) {
			t.Errorf("only %d batches were replaced", n)
		}
	})
	seeds(t, 200, func(t *testing.T, seed uint64) {
		w := newWalk(t, seed)
		for range 10 + w.r.IntN(40) {
			if w.r.IntN(10) == 0 {
				w.must(w.l.Roll())
			}
			w.append()
		}
		w.must(w.l.Close(true))
		w.checkpoint()
		w.flipSomewhere()
		w.open(true)
		for range 3 { // damage in a header can hide damage that is reported later
			for _, b := range w.m.batches {
				if s, err := w.l.Read(b.BaseOffset(), 1, w.m.end, true); err == nil {
					s.Release()
				}
			}
			for _, base := range w.l.DamagedBatches() {
				for _, b := range w.m.batches {
					err := w.l.ReplaceDamaged(b)
					if err != nil && b.BaseOffset() == base && !errors.Is(err, ErrCorrupt) {
						w.failf("batch %d: %v", base, err)
					}
					if err == nil {
						replaced.Add(1)
					}
				}
			}
		}
		if got := readAll(t, w.l, w.m.start, 1<<20); !bytes.Equal(got, w.m.bytesFrom(w.m.start)) {
			w.failf("the log differs after the repair")
		}
		other := makeBatch(1, testNow, 10, 1, batch.Options{})
		if err := w.l.ReplaceDamaged(other); err == nil {
			w.failf("an undamaged batch was replaced")
		}
	})
}

// TestFollowerAppendsAfterARepair: to rebuild its producer state, a follower must read its log again.
// A damaged header hides some batches of the log. So the follower appends nothing until the damaged
// batch is replaced. Then it appends again.
func TestFollowerAppendsAfterARepair(t *testing.T) {
	mem, cfg := vfs.NewMem(), DefaultConfig()
	leader := mustOpen(t, testOptions(vfs.NewMem(), quietEnv(), &cfg))
	for i := range 10 {
		o := batch.Options{Producer: &batch.Producer{ID: 7, Sequence: int32(i)}}
		if _, err := leader.AppendAsLeader(makeBatch(1, testNow, 300, int64(i), o), 1, Client, testNow, nil); err != nil {
			t.Fatal(err)
		}
	}
	all := readAll(t, leader, 0, 1<<20)
	size := len(all) / 10
	l := mustOpen(t, testOptions(mem, quietEnv(), &cfg))
	if _, err := l.AppendAsFollower(all[:9*size], 1); err != nil {
		t.Fatal(err)
	}
	if err := l.Close(true); err != nil {
		t.Fatal(err)
	}
	flip(t, mem, l.Dir()+"/"+segment.FileName(0, segment.LogSuffix), int64(3*size+8), 4) // the length
	o := testOptions(mem, quietEnv(), &cfg)
	o.CleanShutdown, o.RecoveryPoint = true, 9
	l = mustOpen(t, o)
	if err := l.TruncateTo(8); err != nil && !errors.Is(err, ErrCorrupt) { // removes the snapshot
		t.Fatal(err)
	}
	if _, err := l.AppendAsFollower(all[int(l.EndOffset())*size:], 1); !errors.Is(err, ErrCorrupt) || errors.Is(err, ErrFailed) {
		t.Fatalf("append beside the damage: %v", err)
	}
	if got := l.DamagedBatches(); !slices.Equal(got, []ids.Offset{3}) {
		t.Fatalf("damaged batches: %v", got)
	}
	if err := l.ReplaceDamaged(batch.View(all[3*size : 4*size])); err != nil {
		t.Fatal(err)
	}
	if _, err := l.AppendAsFollower(all[int(l.EndOffset())*size:], 1); err != nil {
		t.Fatal(err)
	}
	if got := readAll(t, l, 0, 1<<20); !bytes.Equal(got, all) {
		t.Fatal("the replicas differ")
	}
}

// The other replicas have deleted the damaged batch. After its replacement, the batches after it can be
// read. If its header is intact, only this batch is replaced.
func TestDamageBeforeTheLogStart(t *testing.T) {
	for what, at := range map[string]int64{"the offset of the last record": 23, "a record": 100} {
		mem, cfg := vfs.NewMem(), DefaultConfig()
		l := mustOpen(t, testOptions(mem, quietEnv(), &cfg))
		for i := range 30 {
			if _, err := l.AppendAsLeader(makeBatch(1, testNow, 300, int64(i), batch.Options{}), 1, Client, testNow, nil); err != nil {
				t.Fatal(err)
			}
		}
		all := readAll(t, l, 0, 1<<20)
		size := len(all) / 30
		if err := l.Close(true); err != nil {
			t.Fatal(err)
		}
		file := l.Dir() + "/" + segment.FileName(0, segment.LogSuffix)
		flip(t, mem, file, int64(3*size)+at, 8) // with another last offset, the batch seems to contain all later offsets
		o := testOptions(mem, quietEnv(), &cfg)
		o.CleanShutdown, o.RecoveryPoint = true, 30
		l = mustOpen(t, o)
		if s, err := l.Read(3, 1<<20, 30, true); err == nil && s.Len > 0 {
			t.Fatalf("%s: the damage was not found: %+v", what, s)
		}
		if _, err := l.AdvanceStartOffset(5); err != nil {
			t.Fatal(err)
		}
		if got := l.DamagedBatches(); !slices.Equal(got, []ids.Offset{3}) {
			t.Fatalf("%s: damaged batches: %v", what, got)
		}
		if err := l.ReplaceDeleted(3, batch.View(all[5*size:6*size])); err != nil {
			t.Fatal(err)
		}
		if got := readAll(t, l, 5, 1<<20); !bytes.Equal(got, all[5*size:]) {
			t.Errorf("%s: other records", what)
		}
		stored, err := vfs.ReadFile(mem, file, 1<<20)
		if intact := bytes.Equal(stored[4*size:5*size], all[4*size:5*size]); err != nil || intact != (at == 100) {
			t.Errorf("%s: the next batch is intact: %v, %v", what, intact, err)
		}
	}
}

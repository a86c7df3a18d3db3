package partlog

import (
	"errors"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// TestTruncateBesideDamage: a damaged base offset must not make a truncation remove
// earlier records. The truncation is refused, the damage is reported, and nothing is
// removed. If only the index is wrong, it is rebuilt.
func TestTruncateBesideDamage(t *testing.T) {
	t.Parallel()
	mem, o, _ := epochLog(t)
	r := rand.New(rand.NewPCG(6, 6))
	l := mustOpen(t, o)
	begins := []int64{0} // position of each batch, as if the log were one file
	for n := range 60 {
		h, _, _, err := l.segs[l.segs.floor(ids.Offset(2*n))].Position(ids.Offset(2*n), 500)
		if err != nil {
			t.Fatal(err)
		}
		begins = append(begins, begins[n]+int64(h.Size))
	}
	refused, cut := 0, 0
	for range 600 {
		o := o
		o.FS, o.Env = mem.CrashClone(0, r), quietEnv()
		n := r.IntN(60)
		off := ids.Offset(2 * n)
		s := l.segs[l.segs.floor(off)]
		_, pos, _, err := s.Position(off, 500)
		if err != nil {
			t.Fatal(err)
		}
		again := mustOpen(t, o)
		if r.IntN(2) == 0 { // in half of the cases all batches are verified before one is damaged
			refusedBatches(t, again)
		}
		if r.IntN(4) == 0 {
			x, err := s.Index(500)
			if err != nil {
				t.Fatal(err)
			}
			if x.Len() == 0 {
				continue
			}
			again.unloadAll()
			flip(t, o.FS, o.Dir+"/"+segment.FileName(s.Base, segment.IndexSuffix), int64(r.IntN(x.Len()*8)), 1<<r.IntN(8))
		} else {
			flip(t, o.FS, s.Path(), pos+int64(r.IntN(8)), 1<<r.IntN(8))
		}
		to := ids.Offset(r.IntN(120))
		err = again.TruncateTo(to)
		if err != nil {
			if !errors.Is(err, ErrCorrupt) || again.EndOffset() != 120 {
				t.Fatalf("truncate to %d beside the batch at %d: %v, ends at %d", to, off, err, again.EndOffset())
			}
			refused++
			if err = again.Err(); err != nil { // a refused truncation writes nothing and does not stop the log
				t.Fatal(err)
			}
			to = 120
		} else {
			to = to / 2 * 2
			cut++
		}
		if got := again.EndOffset(); got != to {
			t.Fatalf("truncated to %d beside the batch at %d: ends at %d", to, off, got)
		}
		if got, want := again.Size(), begins[to/2]; got != want {
			t.Fatalf("truncated to %d beside the batch at %d: %d bytes are left, want %d", to, off, got, want)
		}
	}
	if refused < 10 || cut < 100 {
		t.Fatalf("%d refused, %d cut: nothing was tried", refused, cut)
	}
}

// TruncateTo itself does not sync the removal of unflushed records. But once the log has gone on, no power cut brings
// one of them back, even if the kernel had written them all.
func TestTruncationIsDurableBeforeTheLogGoesOn(t *testing.T) {
	appendTo := func(l *Log, epoch ids.LeaderEpoch, end ids.Offset) error {
		for l.EndOffset() < end {
			b := makeBatch(1, testNow, 1000, int64(l.EndOffset()), batch.Options{})
			if _, err := l.AppendAsLeader(b, epoch, Client, testNow, nil); err != nil {
				return err
			}
		}
		return nil
	}
	for name, goOn := range map[string]func(*Log) error{
		"sync":       (*Log).SyncTruncation,
		"flush":      (*Log).Flush,
		"after kill": func(l *Log) error { return appendTo(l, 2, 23) },
		"roll":       (*Log).Roll,
		"as leader":  func(l *Log) error { return appendTo(l, 2, 23) },
		"as follower": func(l *Log) error {
			v := batch.View(makeBatch(1, testNow, 1000, 20, batch.Options{}))
			v.SetBaseOffset(20)
			v.SetLeaderEpoch(2)
			_, err := l.AppendAsFollower(v, 2)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			must := func(errs ...error) {
				t.Helper()
				if err := errors.Join(errs...); err != nil {
					t.Fatal(err)
				}
			}
			cfg, mem := DefaultConfig(), vfs.NewMem()
			must(mem.MkdirAll("/data"), mem.SyncDir("/"))
			fsys := vfs.NewFaulty(mem)
			l := mustOpen(t, testOptions(fsys, quietEnv(), &cfg))
			must(appendTo(l, 1, 10), l.Flush(), appendTo(l, 1, 30))
			must(vfs.SyncFile(mem, l.Dir()+"/"+segment.FileName(0, segment.LogSuffix)))

			fsys.Set(vfs.Fault{Op: vfs.OpSync, Err: syscall.EIO}, vfs.Fault{Op: vfs.OpSyncDir, Err: syscall.EIO})
			must(l.TruncateTo(20))
			fsys.Set()
			if name == "after kill" {
				must(l.Close(false))
				o := testOptions(fsys, quietEnv(), &cfg)
				o.RecoveryPoint = 10
				l = mustOpen(t, o)
			}
			if !l.TruncationUnsynced() {
				t.Fatal("the truncation counts as durable without a sync")
			}
			if name == "sync" { // producers wait for it, so it costs one fsync
				fsys.Set(vfs.Fault{Op: vfs.OpSyncDir, Err: syscall.EIO})
			}
			must(goOn(l))
			if _, err := mem.Stat(l.Dir() + "/" + truncationMark); err == nil || l.TruncationUnsynced() {
				t.Error("the next append would sync the truncation again")
			}
			for seed := range uint64(30) {
				o := testOptions(mem.CrashClone(float64(seed%3)/2, rand.New(rand.NewPCG(seed, 3))), quietEnv(), &cfg)
				o.RecoveryPoint = 10
				recovered := mustOpen(t, o)
				if end := recovered.EndOffsetForEpoch(1).Offset; end != 20 {
					t.Fatalf("seed %d: the truncated epoch ends at %d after a power cut, want 20", seed, end)
				}
			}
		})
	}
}

// TestFlushAfterTruncation: the next flush makes a truncation durable, even if nothing was
// appended after it.
func TestFlushAfterTruncation(t *testing.T) {
	mem, cfg := vfs.NewMem(), DefaultConfig()
	if err := errors.Join(mem.MkdirAll("/data"), mem.SyncDir("/")); err != nil {
		t.Fatal(err)
	}
	l := mustOpen(t, testOptions(mem, quietEnv(), &cfg))
	appendAt(t, l, 100, testNow)
	if err := l.Flush(); err != nil {
		t.Fatal(err)
	}
	flushed := l.EndOffset()
	appendAt(t, l, 100, testNow)
	if err := errors.Join(l.TruncateTo(flushed), l.Flush()); err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(20) {
		o := testOptions(mem.CrashClone(0.5, rand.New(rand.NewPCG(seed, 1))), quietEnv(), &cfg)
		o.RecoveryPoint = flushed
		if got := mustOpen(t, o).EndOffset(); got != flushed {
			t.Errorf("seed %d: the log ends at %d after a power cut, want %d", seed, got, flushed)
		}
	}
}

// A truncation to the recovery point does not sync. If the log rolls there, later flushes begin with the next segment.
func TestTruncationBeforeARollSurvivesAPowerCut(t *testing.T) {
	cfg, mem := DefaultConfig(), vfs.NewMem()
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	must(mem.MkdirAll("/data"), mem.SyncDir("/"))
	l := mustOpen(t, testOptions(mem, quietEnv(), &cfg))
	write := func(id int64) error {
		_, err := l.AppendAsLeader(makeBatch(1, testNow, 100, id, batch.Options{}), 1, Client, testNow, nil)
		return err
	}
	first := l.Dir() + "/" + segment.FileName(0, segment.LogSuffix)
	must(write(1), l.Flush(), write(2), vfs.SyncFile(mem, first), l.TruncateTo(1), l.Roll(), write(3), l.Flush())
	want, err := vfs.ReadFile(mem, first, 1<<20)
	got, otherErr := vfs.ReadFile(mem.CrashClone(0, rand.New(rand.NewPCG(1, 1))), first, 1<<20)
	if must(err, otherErr); len(got) != len(want) {
		t.Fatalf("the sealed segment has %d bytes after a power cut, and had %d", len(got), len(want))
	}
}

// After a kill, the time index of a log that was closed before has an entry only for the largest new timestamp.
func TestLookupByTimeAfterARecoveryAndATruncation(t *testing.T) {
	w := newWalk(t, 1)
	w.cfg = DefaultConfig()
	w.cfg.IndexIntervalBytes = 1
	write := func(times ...int64) {
		for _, ts := range times {
			_, err := w.l.AppendAsLeader(makeBatch(1, testNow+ts, 10, ts, batch.Options{}), 1, Client, testNow, nil)
			w.must(err)
		}
	}
	write(300)
	w.must(w.l.Close(true))
	w.open(true)
	write(800, 400, 400, 900)
	w.must(w.l.Close(false))
	w.open(false)
	w.must(w.l.TruncateTo(4))
	write(200, 850)
	if found, ok, err := w.l.OffsetForTimestamp(testNow + 500); err != nil || !ok || found.Offset != 1 {
		t.Errorf("found %+v, %v, %v; want offset 1", found, ok, err)
	}
}

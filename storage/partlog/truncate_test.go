package partlog

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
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

// TestTruncationWithoutSync: a follower removes unflushed records and does not sync the removal. After
// a power cut some of these records may exist again. But each batch in the log must have the offset at
// which it was written, and no flushed record may be missing.
func TestTruncationWithoutSync(t *testing.T) {
	returned := 0
	for seed := range uint64(200) {
		r, cfg := rand.New(rand.NewPCG(seed, 3)), DefaultConfig()
		mem := vfs.NewMem()
		if err := errors.Join(mem.MkdirAll("/data"), mem.SyncDir("/")); err != nil {
			t.Fatal(err)
		}
		fsys := vfs.NewFaulty(mem)
		l := mustOpen(t, testOptions(fsys, quietEnv(), &cfg))
		written := map[ids.Offset][][]byte{}
		appendTo := func(epoch ids.LeaderEpoch, end ids.Offset) {
			for l.EndOffset() < end {
				at := l.EndOffset()
				b := makeBatch(1, testNow, 1+r.IntN(3000), int64(epoch)<<20+int64(at), batch.Options{})
				if _, err := l.AppendAsLeader(b, epoch, Client, testNow, nil); err != nil {
					t.Fatal(err)
				}
				written[at] = append(written[at], b)
			}
		}
		appendTo(1, 10)
		if err := l.Flush(); err != nil {
			t.Fatal(err)
		}
		appendTo(1, 30)
		if err := vfs.SyncFile(mem, l.Dir()+"/"+segment.FileName(0, segment.LogSuffix)); err != nil { // as the kernel does after a while
			t.Fatal(err)
		}
		fsys.Set(vfs.Fault{Op: vfs.OpSync, Err: syscall.EIO}, vfs.Fault{Op: vfs.OpSyncDir, Err: syscall.EIO})
		if err := l.TruncateTo(20); err != nil {
			t.Fatalf("the truncation syncs: %v", err)
		}
		appendTo(2, 20+ids.Offset(r.IntN(5)))
		end := l.EndOffset()
		o := testOptions(mem.CrashClone([]float64{0, 0.5, 1}[r.IntN(3)], r), quietEnv(), &cfg)
		o.RecoveryPoint = 10
		l = mustOpen(t, o)
		if l.EndOffset() < 10 {
			t.Fatalf("seed %d: the log ends at %d, 10 was flushed", seed, l.EndOffset())
		}
		if l.EndOffset() > end {
			returned++
		}
		at := ids.Offset(0)
		for data := readAll(t, l, 0, 1<<20); len(data) > 0; at++ {
			v, rest, err := batch.Next(data)
			if err != nil || !slices.ContainsFunc(written[at], func(b []byte) bool { return bytes.Equal(b, v) }) {
				t.Fatalf("seed %d: offset %d has a batch that was never written there: %v", seed, at, err)
			}
			data = rest
		}
	}
	if returned == 0 {
		t.Error("no removed record has returned: nothing was tried")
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

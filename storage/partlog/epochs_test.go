package partlog

import (
	"errors"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// epochLog returns a closed log of 60 batches with two records each, in leader epochs 1,
// 2, 4 and 9 and several segments.
func epochLog(t *testing.T) (*vfs.Mem, Options, []epochs.Entry) {
	t.Helper()
	mem := vfs.NewMem()
	if err := errors.Join(mem.MkdirAll("/data"), mem.SyncDir("/")); err != nil {
		t.Fatal(err)
	}
	cfg := DefaultConfig()
	cfg.SegmentBytes, cfg.IndexIntervalBytes = 4000, 500
	o := testOptions(mem, quietEnv(), &cfg)
	l := mustOpen(t, o)
	for i := range 60 {
		epoch := []ids.LeaderEpoch{1, 2, 4, 9}[i/15]
		if _, err := l.AppendAsLeader(makeBatch(2, testNow, 100, int64(i), batch.Options{}), epoch, Client, testNow, nil); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Close(true); err != nil {
		t.Fatal(err)
	}
	o.RecoveryPoint, o.CleanShutdown = l.EndOffset(), true
	return mem, o, l.epochs.Entries()
}

// refusedBatches reads every batch. It returns the base offsets of the batches that cannot be read
// because they are damaged.
func refusedBatches(t *testing.T, l *Log) (refused []ids.Offset) {
	t.Helper()
	for off := ids.Offset(0); off < l.EndOffset(); off += 2 {
		s, err := l.Read(off, 1, l.EndOffset(), true)
		switch {
		case errors.Is(err, ErrCorrupt):
			refused = append(refused, off)
		case err != nil:
			t.Fatal(err)
		default:
			s.Release()
		}
	}
	return refused
}

// TestLeaderEpochOfABatch changes the leader epoch of one batch. The batch's CRC does not cover this
// field. Reads and Scrub still find the damage, after a clean stop and after a kill. Only this batch
// is refused and reported, and nothing is removed.
func TestLeaderEpochOfABatch(t *testing.T) {
	t.Parallel()
	mem, o, history := epochLog(t)
	r := rand.New(rand.NewPCG(4, 4))
	l := mustOpen(t, o)
	for n := range 60 {
		off := ids.Offset(2 * n)
		s := l.segs[l.segs.floor(off)]
		_, pos, _, err := s.Position(off, 500)
		if err != nil {
			t.Fatal(err)
		}
		for _, bit := range []byte{1, 2, 8, 128} {
			for _, clean := range []bool{true, false} {
				o := o
				fsys := mem.CrashClone(0, r)
				flip(t, fsys, s.Path(), pos+12+3*int64(1-bit>>7), bit)
				told := 0
				o.FS, o.CleanShutdown, o.Env = fsys, clean, quietEnv()
				o.Env.Warn = func(ids.TopicPartition, string, error) { told++ }
				again := mustOpen(t, o)
				if bit == 8 && s != l.segs.active() { // here Scrub must find the damage before a read finds it
					for at, more := (ScrubPoint{}), true; more; {
						if at, _, more, err = again.Scrub(at, 1000); err != nil {
							t.Fatal(err)
						}
					}
					if again.Defects().Count(defects.Damage) != 1 {
						t.Fatalf("batch %d bit %d: the scrubber reports %d damaged places", n, bit, again.Defects().Count(defects.Damage))
					}
				}
				if got := refusedBatches(t, again); !reflect.DeepEqual(got, []ids.Offset{off}) || told != 1 || again.Defects().Count(defects.Damage) != 1 {
					t.Fatalf("batch at %d bit %d clean %v: refused %v, told %d times", off, bit, clean, got, told)
				}
				if again.EndOffset() != l.EndOffset() || !reflect.DeepEqual(again.epochs.Entries(), history) {
					t.Fatalf("batch at %d bit %d clean %v: the log ends at %d, epochs %v", off, bit, clean, again.EndOffset(), again.epochs.Entries())
				}
			}
		}
	}
}

// TestEpochHistoryIsWrong: if leader-epoch-checkpoint is damaged, all batches can still be read. The
// epoch history is rebuilt from the batches and saved.
func TestEpochHistoryIsWrong(t *testing.T) {
	t.Parallel()
	mem, o, history := epochLog(t)
	r := rand.New(rand.NewPCG(5, 5))
	for name, text := range map[string]string{
		"an epoch higher":     "0\n4\n1 0\n3 30\n4 60\n9 90\n",
		"the first":           "0\n4\n0 0\n2 30\n4 60\n9 90\n",
		"the last":            "0\n4\n1 0\n2 30\n4 60\n25 90\n",
		"begins later":        "0\n4\n1 0\n2 38\n4 60\n9 90\n",
		"begins earlier":      "0\n4\n1 0\n2 10\n4 60\n9 90\n",
		"an entry is missing": "0\n3\n1 0\n4 60\n9 90\n",
	} {
		for _, clean := range []bool{true, false} {
			o := o
			o.FS, o.CleanShutdown = mem.CrashClone(0, r), clean
			if err := ReplaceFile(o.FS, o.Dir+"/"+epochs.FileName, []byte(text)); err != nil {
				t.Fatal(err)
			}
			for range 2 {
				l := mustOpen(t, o)
				if got := refusedBatches(t, l); len(got) > 0 || l.Defects().Has(defects.Damage) {
					t.Fatalf("%s, clean %v: %v refused", name, clean, got)
				}
				if got := l.epochs.Entries(); !reflect.DeepEqual(got, history) {
					t.Fatalf("%s, clean %v: %v, want %v", name, clean, got, history)
				}
				if err := l.Close(true); err != nil {
					t.Fatal(err)
				}
				o.CleanShutdown = true
			}
		}
	}
}

// TestEpochsWithoutALog: a directory has an invalid epoch checkpoint and no segment. The log can still
// be opened and written.
func TestEpochsWithoutALog(t *testing.T) {
	mem := vfs.NewMem()
	cfg := DefaultConfig()
	o := testOptions(mem, quietEnv(), &cfg)
	if err := errors.Join(mem.MkdirAll(o.Dir), ReplaceFile(mem, o.Dir+"/"+epochs.FileName, []byte("x"))); err != nil {
		t.Fatal(err)
	}
	l := mustOpen(t, o)
	if _, err := l.AppendAsLeader(makeBatch(1, testNow, 1, 1, batch.Options{}), 3, Client, testNow, nil); err != nil {
		t.Fatal(err)
	}
	if e, ok := l.LatestEpoch(); !ok || e != 3 {
		t.Fatal(e, ok)
	}
}

// TestInvalidEpochsRemoveNothing: if leader-epoch-checkpoint is invalid, the history is rebuilt, and the
// flushed records are kept. In this log there is a gap between the segments, as compaction leaves it.
func TestInvalidEpochsRemoveNothing(t *testing.T) {
	for _, clean := range []bool{true, false} {
		disk, _, l := smallSegments(t)
		for i, off := range []ids.Offset{0, 1, 10, 11} {
			v := batch.View(makeBatch(1, testNow, 50, 1, batch.Options{}))
			v.SetBaseOffset(off)
			v.SetLeaderEpoch(ids.LeaderEpoch(i / 2))
			if _, err := l.AppendAsFollower(v, 9); err != nil {
				t.Fatal(err)
			}
		}
		want := l.epochs.Entries()
		name := l.Dir() + "/" + epochs.FileName
		if err := errors.Join(l.Close(true), ReplaceFile(disk, name, nil)); err != nil || l.Segments() != 2 {
			t.Fatal(err, l.Segments())
		}
		o := testOptions(disk, quietEnv(), l.Config())
		o.CleanShutdown, o.RecoveryPoint = clean, 12
		again := mustOpen(t, o)
		if lost := again.Defects().LostEnd(); again.EndOffset() != 12 || again.RecoveryPoint() != 12 || !lost.Empty() || !reflect.DeepEqual(again.epochs.Entries(), want) {
			t.Errorf("clean %v: the log ends at %d and is flushed to %d, epochs %v, want %v", clean, again.EndOffset(), again.RecoveryPoint(), again.epochs.Entries(), want)
		}
		if err := again.Close(true); err != nil {
			t.Fatal(err)
		}
		if b, err := vfs.ReadFile(disk, name, 100); err != nil || string(b) != "0\n2\n0 0\n1 10\n" {
			t.Errorf("clean %v: the file has %q after a clean stop, %v", clean, b, err)
		}
	}
}

// TestInvalidEpochsAndADamagedBatch: the damaged batch was flushed, so the batches after it are kept.
func TestInvalidEpochsAndADamagedBatch(t *testing.T) {
	t.Parallel()
	mem, o, history := epochLog(t)
	l := mustOpen(t, o)
	s := l.segs[l.segs.floor(40)]
	_, pos, _, err := s.Position(40, 500)
	if err != nil {
		t.Fatal(err)
	}
	flip(t, mem, s.Path(), pos+100, 1)
	if err := ReplaceFile(mem, o.Dir+"/"+epochs.FileName, nil); err != nil {
		t.Fatal(err)
	}
	for _, clean := range []bool{true, false} {
		o := o
		o.FS, o.CleanShutdown = mem.CrashClone(0, rand.New(rand.NewPCG(6, 6))), clean
		again := mustOpen(t, o)
		if got := refusedBatches(t, again); again.EndOffset() != l.EndOffset() || !reflect.DeepEqual(got, []ids.Offset{40}) || !reflect.DeepEqual(again.epochs.Entries(), history) {
			t.Errorf("clean %v: the log ends at %d, not %d; refused %v, epochs %v", clean, again.EndOffset(), l.EndOffset(), got, again.epochs.Entries())
		}
	}
}

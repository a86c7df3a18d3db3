package partlog

import (
	"errors"
	"io/fs"
	"math"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// steppedFS calls a function before each operation on the name of a file.
type steppedFS struct {
	vfs.FS
	before func(step string)
}

func (s *steppedFS) OpenFile(name string, flag int) (vfs.File, error) {
	s.before("open " + name)
	return s.FS.OpenFile(name, flag)
}

func (s *steppedFS) Rename(from, to string) error {
	s.before("rename " + from)
	return s.FS.Rename(from, to)
}

func (s *steppedFS) Remove(name string) error {
	s.before("remove " + name)
	return s.FS.Remove(name)
}

func (s *steppedFS) SyncDir(name string) error {
	s.before("sync " + name)
	return s.FS.SyncDir(name)
}

// The log must still know its hole after the crash, or it must not report the committed transaction as aborted.
func TestCrashAtEachStepOfARefill(t *testing.T) {
	type crash struct {
		step string
		kept float64 // the share of the unsynced changes that survive
		disk *vfs.Mem
	}
	mem := vfs.NewMem()
	if err := errors.Join(mem.MkdirAll("/data"), mem.SyncDir("/")); err != nil {
		t.Fatal(err)
	}
	fsys := &steppedFS{FS: mem, before: func(string) {}}
	l, whole, o := withoutCommitMarker(t, fsys)
	var crashes []crash
	random := rand.New(rand.NewPCG(1, 1))
	fsys.before = func(step string) {
		for _, kept := range []float64{0, 0.5, 0.5, 0.5, 1} {
			crashes = append(crashes, crash{step, kept, mem.CrashClone(kept, random)})
		}
	}
	source := otherReplica{t: t, log: whole}
	if err := l.Refill(1, source); err != nil {
		t.Fatal(err)
	}
	fsys.before("the next flush")
	o.Env = quietEnv()
	o.RecoveryPoint = l.RecoveryPoint()
	for _, c := range crashes {
		o.FS = c.disk
		l := mustOpen(t, o)
		if l.Defects().Has(defects.Hole) {
			if err := l.Refill(1, source); err != nil {
				t.Fatal(err)
			}
		}
		wantSameBatches(t, l, whole)
		if got, err := l.AbortedTxns(nil, 0, 5); err != nil || !slices.Equal(got, []AbortedTxn{{1, 2}}) {
			t.Errorf("crash before %s, with %v of the unsynced changes: aborted are %v, %v", c.step, c.kept, got, err)
		}
	}
}

// The producer commits a transaction, and aborts the next one before it has sent records. Without the commit marker,
// the abort seems to cover the first transaction.
func TestRefillEmptiesATransactionIndex(t *testing.T) {
	cfg := DefaultConfig()
	write := func() (*Log, Options) {
		o := testOptions(vfs.NewMem(), testEnv(t), &cfg)
		l := mustOpen(t, o)
		add := func(b []byte, origin Origin) {
			rollErr := l.Roll()
			_, err := l.AppendAsLeader(b, 0, origin, testNow, nil)
			if err = errors.Join(rollErr, err); err != nil {
				t.Fatal(err)
			}
		}
		add(makeBatch(1, 1, 10, 0, batch.Options{Producer: &batch.Producer{ID: 1}, Transactional: true}), Client)
		add(txnEnd(1, 0, false, 0), Coordinator)
		add(txnEnd(1, 0, true, 0), Coordinator)
		add(makeBatch(1, 2, 10, 1, batch.Options{}), Client)
		return l, o
	}
	whole, _ := write()
	l, o := write()
	if err := l.Close(false); err != nil {
		t.Fatal(err)
	}
	removeFiles(o, segment.FileName(1, ""), segment.SnapshotSuffix)
	l = mustOpen(t, o)
	_, _ = l.AbortedTxns(nil, 2, 4) // builds the later indexes across the hole
	if err := l.Refill(1, otherReplica{t: t, log: whole}); err != nil {
		t.Fatal(err)
	}
	o.CleanShutdown = true
	o.RecoveryPoint = l.EndOffset()
	for restarts := range 3 {
		if got, err := l.AbortedTxns(nil, 0, 4); err != nil || len(got) > 0 {
			t.Errorf("after %d restarts, aborted are %v, %v", restarts, got, err)
		}
		if err := errors.Join(l.Flush(), l.Close(true)); err != nil {
			t.Fatal(err)
		}
		l = mustOpen(t, o)
	}
}

// scarceFS runs out of descriptors after a number of calls of OpenFile.
type scarceFS struct {
	vfs.FS
	left    int
	refused bool
}

func (s *scarceFS) OpenFile(name string, flag int) (vfs.File, error) {
	if s.left == 0 {
		s.refused = true
		return nil, &fs.PathError{Op: "open", Path: name, Err: syscall.EMFILE}
	}
	s.left--
	return s.FS.OpenFile(name, flag)
}

// The shortage ends before the next attempt, or with a clean restart.
func TestShortageAtEachStepOfARefill(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		for opens, refused := 0, true; refused; opens++ {
			fsys := &scarceFS{FS: vfs.NewMem(), left: math.MaxInt}
			l, whole, o := withoutCommitMarker(t, fsys)
			source := otherReplica{t: t, log: whole}
			fsys.left = opens
			err := l.Refill(1, source)
			fsys.left, refused = math.MaxInt, fsys.refused
			if err == nil && l.Defects().Has(defects.Hole) {
				t.Fatalf("after %d files: Refill has succeeded, but the hole remains", opens)
			}
			if restarts || l.Err() != nil {
				o.CleanShutdown = l.Close(true) == nil
				o.RecoveryPoint = l.RecoveryPoint()
				l = mustOpen(t, o)
			}
			if l.Defects().Has(defects.Hole) {
				if err := l.Refill(1, source); err != nil {
					t.Fatal(err)
				}
			}
			wantSameBatches(t, l, whole)
			if got, err := l.AbortedTxns(nil, 0, 5); err != nil || !slices.Equal(got, []AbortedTxn{{1, 2}}) {
				t.Errorf("after %d files, restart %v: aborted are %v, %v", opens, restarts, got, err)
			}
		}
	}
}

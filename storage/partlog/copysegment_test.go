package partlog

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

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
	fsys := &watchedFS{FS: mem}
	l, whole, o := withoutCommitMarker(t, fsys)
	var crashes []crash
	random := rand.New(rand.NewPCG(1, 1))
	fsys.before = func(op, name string) {
		for _, kept := range []float64{0, 0.5, 0.5, 0.5, 1} {
			crashes = append(crashes, crash{op + " " + name, kept, mem.CrashClone(kept, random)})
		}
	}
	source := otherReplica{t: t, log: whole}
	if err := l.Refill(1, source); err != nil {
		t.Fatal(err)
	}
	fsys.before("the next", "flush")
	o.Env = quietEnv()
	o.RecoveryPoint = l.RecoveryPoint()
	for _, c := range crashes {
		o.FS = c.disk
		when := fmt.Sprintf("crash before %s, with %v of the unsynced changes", c.step, c.kept)
		wantRepairable(t, mustOpen(t, o), whole, when)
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

// wantRepairable refills the hole of withoutCommitMarker if the log still has it, and checks the result.
func wantRepairable(t *testing.T, l, whole *Log, when string) {
	t.Helper()
	if l.Defects().Has(defects.Hole) {
		if err := l.Refill(1, otherReplica{t: t, log: whole}); err != nil {
			t.Fatalf("%s: %v", when, err)
		}
	}
	wantSameBatches(t, l, whole)
	if got, err := l.AbortedTxns(nil, 0, 5); err != nil || !slices.Equal(got, []AbortedTxn{{1, 2}}) {
		t.Errorf("%s: aborted are %v, %v", when, got, err)
	}
}

func TestShortageAtEachStepOfARefill(t *testing.T) {
	for opens, refused := 0, true; refused; opens++ {
		mem := vfs.NewMem()
		fsys := &scarceFS{FS: mem, left: math.MaxInt}
		l, whole, o := withoutCommitMarker(t, fsys)
		fsys.left = opens
		err := l.Refill(1, otherReplica{t: t, log: whole})
		refused = fsys.refused
		if err == nil && l.Defects().Has(defects.Hole) {
			t.Fatalf("after %d files: Refill has succeeded, but the hole remains", opens)
		}
		_ = l.Tick(testNow) // fails to write the list
		o.FS = mem.CrashClone(1, rand.New(rand.NewPCG(1, 1)))
		o.Env = quietEnv()
		o.RecoveryPoint = l.RecoveryPoint()
		wantRepairable(t, mustOpen(t, o), whole, fmt.Sprintf("killed after %d files", opens))

		fsys.left = math.MaxInt
		if opens%2 == 0 { // the other half continues without a restart
			o.FS = fsys
			o.CleanShutdown = l.Close(true) == nil
			o.RecoveryPoint = l.RecoveryPoint()
			l = mustOpen(t, o)
		}
		wantRepairable(t, l, whole, fmt.Sprintf("after %d files", opens))
	}
}

// A recovery that drops a torn segment writes the list before Open has finished the refill.
func TestSecondCrashBeforeARefillIsFinished(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	var disks []*vfs.Mem
	crashing := func(mem *vfs.Mem) func(op, name string) {
		return func(_, _ string) { disks = append(disks, mem.CrashClone(1, random)) }
	}
	mem := vfs.NewMem()
	fsys := &watchedFS{FS: mem}
	l, whole, o := withoutCommitMarker(t, fsys)
	fsys.before = crashing(mem)
	if err := l.Refill(1, otherReplica{t: t, log: whole}); err != nil {
		t.Fatal(err)
	}
	o.Env = quietEnv()
	o.RecoveryPoint = l.RecoveryPoint()
	for _, disk := range slices.Clone(disks) {
		for _, base := range []ids.Offset{l.EndOffset(), 100} {
			if err := ReplaceFile(disk, o.Dir+"/"+segment.FileName(base, segment.LogSuffix), []byte("torn")); err != nil {
				t.Fatal(err)
			}
		}
		o.FS = &watchedFS{FS: disk, before: crashing(disk)}
		mustOpen(t, o)
	}
	for i, disk := range disks {
		o.FS = disk
		wantRepairable(t, mustOpen(t, o), whole, fmt.Sprint("crash ", i))
	}
}

package partlog

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// watchedFS calls a function before each rename, removal and sync.
type watchedFS struct {
	vfs.FS
	before func(op, name string)
}

type watchedFile struct {
	vfs.File
	fs *watchedFS
}

func (w *watchedFS) call(op, name string) {
	if w.before != nil {
		w.before(op, name)
	}
}

func (w *watchedFS) OpenFile(name string, flag int) (vfs.File, error) {
	w.call("open", name)
	f, err := w.FS.OpenFile(name, flag)
	return watchedFile{f, w}, err
}

func (w *watchedFS) Rename(from, to string) error {
	w.call("rename", from)
	return w.FS.Rename(from, to)
}
func (w *watchedFS) Remove(name string) error  { w.call("remove", name); return w.FS.Remove(name) }
func (w *watchedFS) SyncDir(name string) error { w.call("sync", name); return w.FS.SyncDir(name) }
func (f watchedFile) Sync() error              { f.fs.call("sync", f.Name()); return f.File.Sync() }

func appendSome(t *testing.T, l *Log, n int) {
	t.Helper()
	for i := range n {
		if _, err := l.AppendAsLeader(makeBatch(1, testNow, 100, int64(i), batch.Options{}), 1, Client, testNow, nil); err != nil {
			t.Fatal(err)
		}
	}
}

func isFree(mu interface {
	TryLock() bool
	Unlock()
}) bool {
	if !mu.TryLock() {
		return false
	}
	mu.Unlock()
	return true
}

func TestRetentionChangesFilesWithoutALock(t *testing.T) {
	disk, cfg := &watchedFS{FS: vfs.NewMem()}, DefaultConfig()
	cfg.SegmentBytes, cfg.FileDeleteDelayMs = 200, 0
	l := mustOpen(t, testOptions(disk, testEnv(t), &cfg))
	appendSome(t, l, 50)
	if _, err := l.AdvanceStartOffset(40); err != nil || l.Flush() != nil {
		t.Fatal(err)
	}
	seen := map[string]int{}
	disk.before = func(op, name string) {
		if seen[op]++; op != "open" && !(isFree(&l.wmu) && isFree(&l.mu)) {
			t.Fatalf("%s of %s under a lock", op, name)
		}
		if op == "rename" && l.FirstSegmentBase() != 0 {
			t.Fatal("a checkpoint would omit the start offset, although a crash can bring the segments back")
		}
	}
	if n, err := l.ApplyRetention(testNow, 50); n != 40 || err != nil {
		t.Fatal(n, err)
	}
	if err := l.Tick(testNow); err != nil || seen["rename"] < 40 || seen["remove"] < 80 || l.FirstSegmentBase() != 40 {
		t.Fatal(err, seen, l.FirstSegmentBase())
	}
}

// Retention removes segments that were never flushed. A flush must not return while a power cut could bring them back
// incomplete, because the recovery would then remove the flushed records too.
func TestFlushDuringRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem, cfg := vfs.NewMem(), DefaultConfig()
		if err := errors.Join(mem.MkdirAll("/data"), mem.SyncDir("/")); err != nil {
			t.Fatal(err)
		}
		disk := &watchedFS{FS: mem}
		cfg.SegmentBytes, cfg.RetentionBytes = 200, 1
		l := mustOpen(t, testOptions(disk, testEnv(t), &cfg))
		appendSome(t, l, 5)
		resume, clone := make(chan struct{}), make(chan *vfs.Mem)
		disk.before = func(op, name string) {
			if op == "rename" && strings.HasSuffix(name, ".log") {
				<-resume
			}
		}
		go l.ApplyRetention(testNow, 5)
		synctest.Wait()
		appendSome(t, l, 1)
		go func() {
			if err := l.Flush(); err != nil {
				t.Error(err)
			}
			clone <- mem.CrashClone(0, rand.New(rand.NewPCG(1, 1)))
		}()
		synctest.Wait()
		close(resume)
		if end := mustOpen(t, testOptions(<-clone, testEnv(t), &cfg)).EndOffset(); end != 6 {
			t.Errorf("the log ends at %d, want 6", end)
		}
	})
}

func TestRollSyncsWithoutTheReadersLock(t *testing.T) {
	for _, kind := range []string{"plain", "compacted", "preallocated"} {
		disk, cfg := &watchedFS{FS: vfs.NewMem()}, DefaultConfig()
		cfg.SegmentBytes, cfg.Compact, cfg.Preallocate = 200, kind == "compacted", kind == "preallocated"
		l, syncs := mustOpen(t, testOptions(disk, testEnv(t), &cfg)), 0
		disk.before = func(op, name string) {
			if op != "sync" {
				return
			}
			if syncs++; !isFree(&l.mu) {
				t.Fatalf("%s: sync of %s under the lock", kind, name)
			}
			readAll(t, l, 0, 1000)
		}
		if appendSome(t, l, 4); syncs < 3 || l.Segments() != 4 {
			t.Errorf("%s: %d syncs, %d segments", kind, syncs, l.Segments())
		}
	}
}

// A new leader asks each of its logs for the first unstable offset, while it applies the metadata.
func TestIdleLogKnowsThatNoTransactionIsOpen(t *testing.T) {
	disk, cfg := &watchedFS{FS: vfs.NewMem()}, DefaultConfig()
	l := mustOpen(t, testOptions(disk, testEnv(t), &cfg))
	produce := func(o batch.Options) {
		if _, err := l.AppendAsLeader(makeBatch(1, testNow, 10, 1, o), 1, Client, testNow, nil); err != nil {
			t.Fatal(err)
		}
	}
	produce(batch.Options{Producer: &batch.Producer{ID: 1}})
	if err := l.Tick(testNow); err != nil {
		t.Fatal(err)
	}
	if closed, err := l.CloseIdle(testNow+1, 1); !closed || err != nil {
		t.Fatal(closed, err)
	}
	disk.before = func(op, name string) { t.Errorf("%s of %s", op, name) }
	if _, open := l.FirstUnstableOffset(); open {
		t.Error("a transaction is open")
	}
	disk.before = nil
	produce(batch.Options{Producer: &batch.Producer{ID: 2}, Transactional: true})
	if first, open := l.FirstUnstableOffset(); !open || first != ids.Offset(1) {
		t.Error(first, open)
	}
}

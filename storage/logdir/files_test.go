package logdir

import (
	"errors"
	"io/fs"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// fewFiles is a file system that limits the number of open files.
type fewFiles struct {
	vfs.FS
	mu         sync.Mutex
	open, most int
}

type countedFile struct {
	vfs.File
	fs *fewFiles
}

func (f *fewFiles) OpenFile(name string, flag int) (vfs.File, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.open >= f.most {
		return nil, &fs.PathError{Op: "open", Path: name, Err: syscall.EMFILE}
	}
	file, err := f.FS.OpenFile(name, flag)
	if err != nil {
		return nil, err
	}
	f.open++
	return &countedFile{file, f}, nil
}

// opens returns an error if a system call that opens a file for a moment would fail.
func (f *fewFiles) opens(name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.open >= f.most {
		return &fs.PathError{Op: "open", Path: name, Err: syscall.EMFILE}
	}
	return nil
}

func (f *fewFiles) SyncDir(name string) error {
	if err := f.opens(name); err != nil {
		return err
	}
	return f.FS.SyncDir(name)
}

func (f *fewFiles) RemoveAll(name string) error {
	if err := f.opens(name); err != nil {
		return err
	}
	return f.FS.RemoveAll(name)
}

func (c *countedFile) Close() error {
	c.fs.mu.Lock()
	defer c.fs.mu.Unlock()
	c.fs.open--
	return c.File.Close()
}

// The test writes to more logs than the process can have open files. Some appends are refused and
// succeed later, because idle logs are closed.
func TestFewFiles(t *testing.T) {
	few := &fewFiles{FS: vfs.NewMem(), most: 30}
	n := newNode(t, few, "/d")
	refused := 0
	for i := range int32(100) {
		for tries := 0; ; tries++ {
			l, _, err := n.s.OpenPartition(ids.TopicPartition{Topic: "t", Partition: i}, id1, nil, &n.cfg)
			if err == nil {
				err = n.append(l)
			}
			if err == nil {
				break
			}
			if !errors.Is(err, partlog.ErrTooManyFiles) || tries > 5 {
				t.Fatalf("partition %d, try %d: %v", i, tries, err)
			}
			refused++
			n.now += 1000
			n.s.Tick(n.now, n.hw)
		}
	}
	if refused == 0 || len(n.s.OfflineDirs()) != 0 {
		t.Fatal(refused, n.s.OfflineDirs())
	}
}

// slowSyncs is a file system with slow syncs.
type slowSyncs struct {
	vfs.FS
	now *atomic.Int64
}

type slowFile struct {
	vfs.File
	now *atomic.Int64
}

func (f slowSyncs) OpenFile(name string, flag int) (vfs.File, error) {
	file, err := f.FS.OpenFile(name, flag)
	return slowFile{file, f.now}, err
}

func (f slowFile) Sync() error {
	f.now.Add(4)
	return f.File.Sync()
}

// TestIdleLogsHoldNoFile: on a fast disk, one Tick closes thousands of idle logs. On a slow disk
// several Ticks are needed, and no Tick takes much longer than closeIdleBudgetMs.
func TestIdleLogsHoldNoFile(t *testing.T) {
	for _, slow := range []bool{false, true} {
		const logs = 3000
		few := &fewFiles{FS: vfs.NewMem(), most: 1 << 20}
		n := newNode(t, few, "/d")
		var clock atomic.Int64
		n.s.o.Env.Clock = clock.Load
		if slow {
			few.FS = slowSyncs{few.FS, &clock}
		}
		n.s.Tick(clock.Load(), n.hw)
		quiet := few.open
		for i := range int32(logs) {
			n.must(n.append(n.log(ids.TopicPartition{Topic: "t", Partition: i}, id1)))
		}
		if few.open < quiet+logs {
			t.Fatalf("%d files are open while %d logs are written", few.open, logs)
		}
		n.s.Tick(clock.Load(), n.hw)
		clock.Add(closeIdleAfterMs)
		ticks := 0
		for ; few.open > quiet; ticks++ {
			began := clock.Load()
			n.s.Tick(began, n.hw)
			// Tick may exceed its budget a little, because syncs that have begun must end.
			if took := clock.Load() - began; took > closeIdleBudgetMs+closeIdleParallel*100 {
				t.Fatalf("a Tick took %d ms", took)
			}
			if clock.Store(max(clock.Load(), began+tickMs)); ticks > 1000 {
				t.Fatalf("%d files stay open", few.open-quiet)
			}
		}
		if !slow && ticks != 1 || slow && ticks > 8*4*logs/closeIdleBudgetMs || len(n.s.inUse.list()) > 0 {
			t.Fatalf("slow %v: %d ticks, %d logs awake", slow, ticks, len(n.s.inUse.list()))
		}
	}
}

// TestClosingNeedsNoFile: idle logs are closed even if no file can be opened. As long as appends are
// refused, reads must not open files either. Nothing is lost.
func TestClosingNeedsNoFile(t *testing.T) {
	few := &fewFiles{FS: vfs.NewMem(), most: 1 << 20}
	n := newNode(t, few, "/d")
	n.cfg.IndexIntervalBytes, n.cfg.SegmentBytes = 1, 200
	var logs []*partlog.Log
	for i := range int32(10) {
		l := n.log(ids.TopicPartition{Topic: "t", Partition: i}, id1)
		for range 5 {
			n.must(n.append(l))
		}
		n.must(l.Flush())
		logs = append(logs, l)
	}
	n.s.Tick(n.now, n.hw)
	few.most = 0
	cold := n.log(ids.TopicPartition{Topic: "t", Partition: 99}, id1)
	if err := n.append(cold); !errors.Is(err, partlog.ErrTooManyFiles) {
		t.Fatal(err)
	}
	n.now += shortageTickMs
	if next := n.s.Tick(n.now, n.hw); next != n.now+shortageTickMs {
		t.Fatal("the next Tick comes in", next-n.now)
	}
	if few.open > 1 { // only the lock file may be open
		t.Fatalf("%d files are open", few.open)
	}
	few.most = 1 << 20 // files can be opened again, but no Tick has noticed it yet
	if _, err := logs[0].Read(0, 100, 1, true); !errors.Is(err, partlog.ErrTooManyFiles) {
		t.Fatal("a read opens files while appends wait for them:", err)
	}
	n.s.Tick(n.now, n.hw)
	for _, l := range logs {
		n.must(n.append(l))
		for off := range ids.Offset(6) {
			s, err := l.Read(off, 1, 6, true)
			n.must(err)
			s.Release()
		}
	}
	n.must(n.s.Close(1, n.hw))
	if few.open > 1 {
		t.Fatalf("%d files are open", few.open)
	}
	n.s = n.open("/d")
	for _, l := range logs {
		if end := n.log(l.TP(), id1).EndOffset(); end != 6 {
			t.Fatal(l.TP(), end)
		}
	}
}

// If no file can be opened, retention, a finished move and the removal of deleted topics complete later. No log
// fails, and nothing is lost.
func TestPeriodicWorkWithoutFiles(t *testing.T) {
	few := &fewFiles{FS: vfs.NewMem(), most: 1 << 20}
	n := newNode(t, few, "/a", "/b")
	n.cfg.SegmentBytes, n.cfg.RetentionBytes = 200, 1
	l := n.log(tp0, id1)
	for range 20 {
		n.must(n.append(l))
	}
	available := func() {
		few.most = 1 << 20
		n.now += 1000
		n.s.Tick(n.now, n.hw) // notices that files can be opened again
	}
	few.most = few.open
	if _, err := l.ApplyRetention(n.now, l.EndOffset()); err != nil && l.Err() != nil {
		t.Errorf("retention: %v", err)
	}
	available()
	n.must(n.append(l))

	future, _, err := n.s.OpenFuture(tp0, id1, n.dir("/b"), &n.cfg)
	n.must(err)
	n.must(future.TruncateFullyAndStartAt(l.StartOffset()))
	n.must(n.copyAll(tp0, id1, n.dir("/b")))
	n.must(future.Flush())
	few.most = few.open
	_, _, promoted := n.s.Promote(tp0)
	available()
	l, _, _ = n.s.Partition(tp0)
	n.must(n.append(l))
	end := l.EndOffset()
	n.must(n.s.Close(1, n.hw))
	n.s = n.open("/a", "/b")
	if l, _, err = n.s.OpenPartition(tp0, id1, n.dir("/b"), &n.cfg); err != nil || l.EndOffset() != end {
		t.Fatalf("after the move (%v): %v, the log ends at %d, want %d", promoted, err, l.EndOffset(), end)
	}

	n.delete(tp0)
	n.now += 61_000
	few.most = few.open
	n.s.Tick(n.now, n.hw)
	few.most = 1 << 20
	n.now += 61_000
	n.s.Tick(n.now, n.hw)
	if left := n.names("/b"); left != "" {
		t.Errorf("a deleted topic keeps its space: %s", left)
	}
}

package logdir

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"strings"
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

// singleSyncs is a file system whose files can only be synced one by one.
type singleSyncs struct{ vfs.FS }

func (singleSyncs) OpenVolume(string) (vfs.Volume, error) { return nil, errors.ErrUnsupported }

// The test writes to more logs than the process can have open files, and reads from all of them at once, as one fetch
// does. Nothing is refused, and flushed records survive a power cut.
func TestFewFiles(t *testing.T) {
	for _, bulk := range []bool{true, false} {
		mem := vfs.NewMem()
		few := &fewFiles{FS: mem, most: 30}
		if !bulk {
			few.FS = singleSyncs{mem}
		}
		n := newNode(t, few, "/d")
		var reads []partlog.Slice
		for i := range 300 {
			n.must(n.append(n.log(numbered(i%100), id1)))
		}
		for i := range 100 {
			s, err := n.log(numbered(i), id1).Read(0, 1000, 3, true)
			n.must(err)
			reads = append(reads, s)
		}
		for i, s := range reads {
			_, err := s.ReadAt(make([]byte, s.Len), 0)
			n.must(err)
			s.Release()
			n.must(n.log(numbered(i), id1).Flush())
		}
		after := newNode(t, mem.CrashClone(0, rand.New(rand.NewPCG(1, 1))), "/d")
		for i := range 100 {
			if end := after.log(numbered(i), id1).EndOffset(); end != 3 {
				t.Fatalf("bulk %v: partition %d ends at %d", bulk, i, end)
			}
		}
	}
}

// A reader of a file without a descriptor continues when retention or the deletion of the topic renames the file.
func TestReadersSurviveRenamesWithFewFiles(t *testing.T) {
	n := newNode(t, vfs.NewMem(), "/d")
	n.s.CloseUnclean()
	o := n.options("/d")
	o.MaxOpenLogs = 1
	var err error
	n.s, err = Open(o)
	n.must(err)
	n.cfg.SegmentBytes, n.cfg.RetentionBytes = 100, 1
	var reads []partlog.Slice
	for i := range 6 {
		l := n.log(numbered(i), id1)
		n.must(errors.Join(n.append(l), n.append(l)))
		s, err := l.Read(0, 1000, 1, true)
		n.must(err)
		reads = append(reads, s)
		if i%2 == 0 {
			_, err = l.ApplyRetention(n.now, 2)
			n.must(err)
		} else {
			n.delete(numbered(i))
		}
	}
	n.s.Tick(n.now+61_000, n.hw)
	for _, s := range reads {
		_, err := s.ReadAt(make([]byte, s.Len), 0)
		n.must(err)
		s.Release()
	}
}

// A write has failed after its descriptor was closed. Only the sync of the whole file system reports this.
func TestFailedWriteIsSeenWithoutADescriptor(t *testing.T) {
	faulty := vfs.NewFaulty(vfs.NewMem().WithRules(vfs.Ext4))
	few := &fewFiles{FS: faulty, most: 1 << 20}
	n := newNode(t, few, "/d")
	l := n.log(tp0, id1)
	n.must(n.append(l))
	few.most = few.open
	n.must(n.append(n.log(tp1, id1))) // takes the descriptor of the first log
	few.most = 1 << 20
	volume := filepath.FromSlash("/d") + "/"
	faulty.Set(vfs.Fault{Op: vfs.OpSync, Name: volume, Skip: 1, Times: 1, Err: syscall.EIO}) // the first sync is that of the file
	if err := l.Flush(); !errors.Is(err, partlog.ErrFailed) || !strings.Contains(err.Error(), "sync "+volume+":") {
		t.Fatal(err)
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
		if slow {
			few.FS = singleSyncs{few.FS}
		}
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

// Connections take every descriptor that becomes free. The logs keep some and go on, and Tick frees the others.
func TestConnectionsTakeAllFiles(t *testing.T) {
	few := &fewFiles{FS: vfs.NewMem(), most: 1 << 20}
	n := newNode(t, few, "/d")
	for i := range 100 {
		n.must(n.append(n.log(numbered(i), id1)))
	}
	for round := range ids.Offset(20) {
		few.most = few.open
		n.now += closeIdleAfterMs
		n.s.Tick(n.now, n.hw)
		few.most = few.open
		for i := range 110 {
			if err := n.append(n.log(numbered(i), id1)); err != nil && (round < 5 || !errors.Is(err, partlog.ErrFileUnavailable)) {
				t.Fatalf("round %d, partition %d: %v", round, i, err)
			}
		}
	}
	if few.open > 20 {
		t.Errorf("the logs keep %d descriptors", few.open)
	}
	few.most = 1 << 20
	ends := map[int]ids.Offset{}
	for i := range 110 {
		n.must(n.append(n.log(numbered(i), id1)))
		ends[i] = n.log(numbered(i), id1).EndOffset()
	}
	n.must(n.s.Close(1, n.hw))
	if few.open > 0 {
		t.Errorf("%d files are open", few.open)
	}
	n.s = n.open("/d")
	for i, want := range ends {
		if end := n.log(numbered(i), id1).EndOffset(); end != want {
			t.Fatalf("partition %d ends at %d, want %d", i, end, want)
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

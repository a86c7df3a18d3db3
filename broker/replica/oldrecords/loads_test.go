package oldrecords

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig/testseed"
)

const pageBytes = 4096

// world is one partition with one segment, whose log file has a page cache. It runs the loads when the test says so.
type world struct {
	vfs.FS
	t       *testing.T
	options partlog.Options
	log     *partlog.Log
	loads   Loads
	queue   []func()

	cached      map[int64]bool // by page
	loadedBytes int64
	blockBytes  int64 // the part of loadedBytes that was read in whole blocks
	waited      bool  // a read outside of a load has needed the disk
	loading     bool
	onMiss      func() // runs before a load reads from the disk
}

type cachedFile struct {
	vfs.File
	w *world
}

func (w *world) OpenFile(name string, flag int) (vfs.File, error) {
	f, err := w.FS.OpenFile(name, flag)
	if err == nil && strings.HasSuffix(name, segment.LogSuffix) {
		f = cachedFile{f, w}
	}
	return f, err
}

func (f cachedFile) Cached(off, n int64) int64 {
	for page := off / pageBytes; page*pageBytes < off+n; page++ {
		if !f.w.cached[page] {
			return max(page*pageBytes-off, 0)
		}
	}
	return n
}

func (f cachedFile) Load(off, n int64) {
	if f.w.onMiss != nil && f.Cached(off, n) < n {
		f.w.onMiss()
	}
	before := f.w.loadedBytes
	for page := off / pageBytes; page*pageBytes < off+n; page++ {
		if !f.w.cached[page] {
			f.w.cached[page] = true
			f.w.loadedBytes += pageBytes
			f.w.waited = f.w.waited || !f.w.loading
		}
	}
	if off%vfs.BlockBytes == 0 && f.w.loadedBytes-before == vfs.BlockBytes {
		f.w.blockBytes += vfs.BlockBytes
	}
}

func (f cachedFile) ReadAt(p []byte, off int64) (int, error) {
	f.Load(off, int64(len(p)))
	return f.File.ReadAt(p, off)
}

func (w *world) Now() int64          { return 0 }
func (w *world) Enqueue(load func()) { w.queue = append(w.queue, load) }
func (w *world) Loaded()             {}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// newWorld writes batches of two records until the log has a size, and empties the cache. After a restart the batches must
// be verified.
func newWorld(t *testing.T, size int64, restart bool, batchBytes func() int) *world {
	w := &world{FS: vfs.NewMem(), t: t, cached: map[int64]bool{}}
	w.must(w.MkdirAll("/data"))
	env := &partlog.Env{Clock: func() int64 { return 1 }, ProducerExpirationMs: 1, MaxTxnTimeoutMs: 1}
	w.options = partlog.Options{FS: w, Dir: "/data/t-0", Config: new(partlog.DefaultConfig()), Env: env}
	var err error
	w.log, err = partlog.Open(w.options)
	w.must(err)
	for w.log.Size() < size {
		w.append(2, batchBytes()/2)
	}
	if restart {
		w.reopen(w)
	}
	w.age()
	return w
}

func (w *world) reopen(fsys vfs.FS) {
	o := w.options
	o.FS, o.CleanShutdown, o.RecoveryPoint = fsys, true, w.log.EndOffset()
	w.must(w.log.Close(true))
	var err error
	w.log, err = partlog.Open(o)
	w.must(err)
	w.age()
}

func (w *world) append(records, valueBytes int) {
	b := batch.NewBuilder(batch.Options{})
	for range records {
		b.Append(1, nil, make([]byte, valueBytes), nil)
	}
	v, err := b.Bytes()
	w.must(err)
	_, err = w.log.AppendAsLeader(v, 1, partlog.Client, 1, nil)
	w.must(err)
}

// age makes all records old and cold.
func (w *world) age() {
	for range 2 {
		w.must(w.log.Tick(1))
	}
	clear(w.cached)
	w.loadedBytes, w.blockBytes, w.waited = 0, 0, false
}

func (w *world) runLoads() {
	w.loading = true
	for _, load := range w.queue {
		load()
	}
	w.queue, w.loading = nil, false
}

// fetch reads and sends the records at an offset, and starts the load that the result asks for. It returns the next offset.
func (w *world) fetch(from ids.Offset, maxBytes int, loadsAhead bool) (ids.Offset, State) {
	w.t.Helper()
	q := partlog.Query{Log: w.log, From: from, Limit: w.log.EndOffset(), MaxBytes: maxBytes, MinOneBatch: true}
	res, err := w.loads.Read(q, w)
	w.must(err)
	defer res.Slice.Release()
	if res.Cold {
		w.loads.Start(q, false, w)
		return from, res.State
	}
	if res.Slice.Len == 0 {
		w.t.Fatalf("the records at %d are neither returned nor cold", from)
	}
	sent := make([]byte, res.Slice.Len)
	_, err = res.Slice.ReadAt(sent, 0)
	w.must(err)
	for len(sent) > 0 {
		var v batch.View
		v, sent, err = batch.Next(sent)
		w.must(err)
		if v.BaseOffset() != from {
			w.t.Fatalf("got the batch at %d, want %d", v.BaseOffset(), from)
		}
		from = v.LastOffset() + 1
	}
	if q.From = res.NextCold; loadsAhead && res.NextCold > 0 {
		w.loads.Start(q, false, w)
	}
	return from, res.State
}

// A reader never waits for the disk, whatever its sizes are and whenever its loads end.
func TestReaderGetsAllRecordsWithoutWaiting(t *testing.T) {
	for seed := range testseed.Count(uint64(12)) {
		r := rand.New(rand.NewPCG(seed, 0))
		largest := []int{2000, 100_000, 1_000_000}[seed%3]
		w := newWorld(t, 7<<20, seed%2 == 0, func() int { return 1 + r.IntN(largest) })
		maxBytes := []int{20_000, 600_000, 1 << 20, 50 << 20}[seed/3%4]
		for from, fetches := ids.Offset(0), 0; from < w.log.EndOffset(); fetches++ {
			if from, _ = w.fetch(from, maxBytes, r.IntN(2) == 0); r.IntN(3) > 0 {
				w.runLoads()
			}
			if w.waited || fetches > 10_000 {
				t.Fatalf("seed %d: fetch %d at offset %d has waited for the disk, or is stuck", seed, fetches, from)
			}
		}
	}
}

// With many partitions, pages leave the cache before their partition has its next turn.
func TestDiskReadsEachBlockOnce(t *testing.T) {
	for _, restart := range []bool{false, true} {
		w := newWorld(t, 10*vfs.BlockBytes, restart, func() int { return 64_000 })
		for from := ids.Offset(0); from < w.log.EndOffset(); w.runLoads() {
			var state State
			if from, state = w.fetch(from, 1<<20, false); state.Cold {
				clear(w.cached)
			}
		}
		size := w.log.Size()
		if w.loadedBytes > size*5/4 || w.blockBytes < size*9/10 {
			t.Errorf("restart %v: the disk has read %d bytes for %d, and %d in blocks", restart, w.loadedBytes, size, w.blockBytes)
		}
	}
}

func TestReaderThatLoadsAheadMeetsNoColdRecords(t *testing.T) {
	w := newWorld(t, 6*vfs.BlockBytes, false, func() int { return 64_000 })
	w.fetch(0, 1<<20, true)
	for from := ids.Offset(0); from < w.log.EndOffset(); {
		w.runLoads()
		var state State
		if from, state = w.fetch(from, 1<<20, true); state.Cold {
			t.Fatalf("the records at %d are cold", from)
		}
		if ahead := w.loadedBytes - int64(from)*32_000; ahead > 2*vfs.BlockBytes+1<<20 {
			t.Fatalf("%d bytes are loaded ahead of offset %d", ahead, from)
		}
	}
}

func TestOnlyAReaderThatContinuesGetsMoreThanItAsksFor(t *testing.T) {
	w := newWorld(t, 1<<20, false, func() int { return 2000 })
	from := ids.Offset(0)
	for _, isFirst := range []bool{true, false} {
		for state := (State{}); !state.Cold; {
			from, state = w.fetch(from, 10_000, false)
		}
		w.runLoads()
		if isSmall := w.loadedBytes < minLoadBytes; isSmall != isFirst {
			t.Errorf("%d bytes are loaded at offset %d", w.loadedBytes, from)
		}
	}
}

func TestSmallPageCacheGetsNoBlocks(t *testing.T) {
	w := newWorld(t, 3*vfs.BlockBytes, false, func() int { return 64_000 })
	w.limitOldPages(32 << 20)
	w.fetch(0, 1<<20, false)
	w.runLoads()
	if w.loadedBytes < 1<<20 || w.loadedBytes >= vfs.BlockBytes {
		t.Errorf("a load of 1 MiB has read %d bytes", w.loadedBytes)
	}
}

func TestRecordsThatAreAlwaysEvictedAreReadFromTheDisk(t *testing.T) {
	w := newWorld(t, 1<<20, false, func() int { return 64_000 })
	for reader := range 2 {
		for attempt := range maxAttempts + 1 {
			clear(w.cached)
			if _, state := w.fetch(0, 1<<20, false); state.Cold != (attempt < maxAttempts) {
				t.Fatalf("reader %d after %d loads: %+v", reader, attempt, state)
			}
			w.runLoads()
		}
	}
}

// The first records of a load are often cached, because they lie in the block of the load before it.
func TestRecordsThatAreEvictedDuringTheirLoadAreLoadedAgain(t *testing.T) {
	w := newWorld(t, 3*vfs.BlockBytes, false, func() int { return 64_000 })
	from := ids.Offset(0)
	for len(w.queue) == 0 || from == 0 {
		w.runLoads()
		from, _ = w.fetch(from, 1<<20, false)
	}
	w.onMiss = func() {
		w.onMiss = nil
		clear(w.cached)
	}
	w.runLoads()
	next, _ := w.fetch(from, 1<<20, false)
	if w.onMiss != nil || next == from || w.waited {
		t.Errorf("the reader went from %d to %d; evicted: %v, waited: %v", from, next, w.onMiss == nil, w.waited)
	}
}

func TestLoadMayEndWithinABatchAfterATruncation(t *testing.T) {
	w := newWorld(t, 1000, false, func() int { return 1000 })
	w.fetch(0, 1<<20, false)
	w.runLoads()
	w.must(w.log.TruncateTo(0))
	w.append(10, 1)
	if next, _ := w.fetch(0, 1<<20, false); next != 10 {
		t.Errorf("the reader is at %d, want 10", next)
	}
}

func (w *world) limitOldPages(limit int64) *vfs.OldPages {
	pool := vfs.NewPool(w, "/data", vfs.NewDescriptors(10))
	pool.LimitOldPages(limit)
	w.reopen(pool)
	return w.log.OldPages()
}

func TestRecordsAreReservedUntilTheirReaderGetsThem(t *testing.T) {
	w := newWorld(t, 3*vfs.BlockBytes, false, func() int { return 64_000 })
	pages := w.limitOldPages(256 << 20)
	from, _ := w.fetch(0, 1<<20, true)
	w.runLoads()
	if pages.Reserved() != vfs.BlockBytes {
		t.Errorf("%d bytes are reserved after the load of a block", pages.Reserved())
	}
	for ; from < w.log.EndOffset(); w.runLoads() {
		from, _ = w.fetch(from, 1<<20, true)
	}
	if pages.Reserved() != 0 {
		t.Errorf("%d bytes are reserved after the last read", pages.Reserved())
	}
}

func TestLessIsLoadedWhileRecordsWaitForOtherReaders(t *testing.T) {
	w := newWorld(t, 3*vfs.BlockBytes, false, func() int { return 64_000 })
	pages := w.limitOldPages(256 << 20)
	pages.Reserve(64 << 20)
	w.fetch(0, 1<<20, false)
	w.runLoads()
	if w.loadedBytes >= vfs.BlockBytes || !HasRoom(pages) {
		t.Errorf("a load of 1 MiB has read %d bytes; room: %v", w.loadedBytes, HasRoom(pages))
	}
	pages.Reserve(128 << 20)
	if HasRoom(pages) {
		t.Errorf("there is room beside %d reserved bytes", pages.Reserved())
	}
}

package partlog

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// evictingDisk can evict one page of its log files.
type evictingDisk struct {
	vfs.FS
	evicted   int64 // a position in the page, or -1
	silent    bool  // the system does not tell what is cached
	bytesRead int
}

type evictingFile struct {
	vfs.File
	disk *evictingDisk
}

func (d *evictingDisk) OpenFile(name string, flag int) (vfs.File, error) {
	f, err := d.FS.OpenFile(name, flag)
	if err != nil {
		return nil, err
	}
	return evictingFile{f, d}, nil
}

func (f evictingFile) Cached(off, n int64) int64 {
	if d := f.disk; !d.silent && off <= d.evicted && d.evicted < off+n {
		return d.evicted - off
	}
	return n
}

func (f evictingFile) IsResident(off, n int64) bool { return !f.disk.silent && f.Cached(off, n) == n }

func (f evictingFile) Load(off, n int64) {
	if off <= f.disk.evicted && f.disk.evicted < off+n {
		f.disk.evicted = -1
	}
}

func (f evictingFile) ReadAt(p []byte, off int64) (int, error) {
	f.Load(off, int64(len(p)))
	f.disk.bytesRead += len(p)
	return f.File.ReadAt(p, off)
}

// cachedLog has one segment, with batches of one record that this process has just written.
type cachedLog struct {
	*Log
	t          *testing.T
	disk       *evictingDisk
	now        int64
	batchBytes int
}

const cachedBatches, cachedValueBytes = 100, 10_000

func newCachedLog(t *testing.T) *cachedLog {
	c := &cachedLog{t: t, disk: &evictingDisk{FS: vfs.NewMem(), evicted: -1}, now: testNow}
	env, cfg := quietEnv(), DefaultConfig()
	env.Clock = func() int64 { return c.now }
	c.Log = mustOpen(t, testOptions(c.disk, env, &cfg))
	for range cachedBatches {
		c.append()
	}
	return c
}

func (c *cachedLog) append() {
	b := batch.NewBuilder(batch.Options{})
	b.Append(testNow+int64(c.EndOffset()), nil, bytes.Repeat([]byte{'v'}, cachedValueBytes), nil)
	v, err := b.Bytes()
	must(c.t, err)
	c.batchBytes = len(v)
	_, err = c.AppendAsLeader(v, 1, Client, c.now, nil)
	must(c.t, err)
}

func (c *cachedLog) path() string { return c.Dir() + "/" + segment.FileName(0, segment.LogSuffix) }

// damage evicts the page with a byte of a batch, and changes that byte on the disk.
func (c *cachedLog) damage(offset, at int) {
	pos := int64(offset*c.batchBytes + at)
	flip(c.t, c.disk.FS, c.path(), pos, 1)
	c.disk.evicted = pos
}

func (c *cachedLog) query(from ids.Offset, batches int) Query {
	return Query{Log: c.Log, From: from, Limit: c.EndOffset(), MaxBytes: batches * c.batchBytes, MinOneBatch: true}
}

// fetch reads like a consumer's fetch, and returns the number of batches.
func (c *cachedLog) fetch(q Query) (int, error) {
	s, err := q.TryRead()
	if errors.Is(err, vfs.ErrNotCached) {
		s, _, _ = q.Load(false)
		s.Release()
		s, err = q.TryRead()
	}
	s.Release()
	return s.Len / c.batchBytes, err
}

// bytesReadBy returns what the log itself reads for a fetch.
func (c *cachedLog) bytesReadBy(q Query) int {
	before := c.disk.bytesRead
	_, err := c.fetch(q)
	must(c.t, err)
	return c.disk.bytesRead - before
}

func TestBatchFromTheDiskIsVerified(t *testing.T) {
	const damaged, inValue = 90, 100
	histories := map[string]func(*cachedLog){
		"written": func(*cachedLog) {},
		"verified": func(c *cachedLog) {
			c.now += segment.VerifiedForMs
			must(c.t, errors.Join(c.Tick(c.now), c.Tick(c.now)))
			c.bytesReadBy(c.query(0, cachedBatches))
		},
	}
	loaders := map[string]func(*cachedLog){
		"this reader": func(*cachedLog) {},
		"a reader of the batches before": func(c *cachedLog) {
			_, err := c.fetch(c.query(damaged-3, 3))
			must(c.t, err)
		},
		"a search by time": func(c *cachedLog) {
			_, _, err := c.OffsetForTimestamp(testNow + damaged - 3)
			must(c.t, err)
			c.disk.evicted = -1 // the read-ahead
		},
		"another program":               func(c *cachedLog) { c.disk.evicted, c.now = -1, c.now+segment.VerifiedForMs },
		"another program, a clock step": func(c *cachedLog) { c.disk.evicted, c.now = -1, c.now-1 },
		"a system that does not tell":   func(c *cachedLog) { c.disk.silent = true },
	}
	for history, prepare := range histories {
		for loader, load := range loaders {
			t.Run(history+", loaded by "+loader, func(t *testing.T) {
				c := newCachedLog(t)
				prepare(c)
				c.damage(damaged, inValue)
				load(c)
				if n, err := c.fetch(c.query(damaged-2, 5)); n != 2 || err != nil {
					t.Errorf("before the damage: %d batches, %v", n, err)
				}
				if n, err := c.fetch(c.query(damaged, 5)); !errors.Is(err, ErrCorrupt) {
					t.Errorf("at the damage: %d batches, %v", n, err)
				}
				if got := c.DamagedBatches(); !slices.Equal(got, []ids.Offset{damaged}) {
					t.Errorf("damaged batches: %v", got)
				}
			})
		}
	}
}

// No CRC covers the offset. The reader continues at a hint, or searches the index.
func TestOffsetFromTheDiskIsVerified(t *testing.T) {
	const lowestByte = 7
	for _, damaged := range []int{10, 11, cachedBatches - 2, cachedBatches - 1} { // the offset grows or shrinks by one
		c := newCachedLog(t)
		c.damage(damaged, lowestByte)
		if n, err := c.fetch(c.query(ids.Offset(damaged), 1)); !errors.Is(err, ErrCorrupt) {
			t.Errorf("batch %d: got %d batches, %v", damaged, n, err)
		}
	}
}

func TestWhatAReadVerifies(t *testing.T) {
	c := newCachedLog(t)
	all := c.query(0, cachedBatches)
	if n := c.bytesReadBy(all); n > 0 {
		t.Errorf("new batches: %d bytes", n)
	}
	c.now += segment.VerifiedForMs
	c.append()
	if n := c.bytesReadBy(c.query(cachedBatches, 1)); n > 0 {
		t.Errorf("a new batch after old ones: %d bytes", n)
	}
	noRoom := Query{Log: c.Log, From: 0, Limit: cachedBatches, MaxBytes: c.batchBytes - 1}
	if n := c.bytesReadBy(noRoom); n >= c.batchBytes {
		t.Errorf("a batch that is left out: %d bytes", n)
	}
	few := all
	few.Enough = 3
	if n := c.bytesReadBy(few); n < 3*c.batchBytes || n > neededUnit+searchMargin {
		t.Errorf("a reader of three records: %d bytes", n)
	}
	all.Limit, all.MaxBytes = c.EndOffset(), 2*all.MaxBytes
	if n := c.bytesReadBy(all); n < all.MaxBytes/2-neededUnit || n > all.MaxBytes/2 {
		t.Errorf("the rest of the old batches: %d bytes", n)
	}
	if n := c.bytesReadBy(all); n > 0 {
		t.Errorf("their second reader: %d bytes", n)
	}
}

func TestRollReadsOnlyHeadersOfBatchesWithoutAProducer(t *testing.T) {
	c := newCachedLog(t)
	c.now += segment.VerifiedForMs
	must(t, c.Roll())
	if c.disk.bytesRead > cachedBatches*c.batchBytes/2 {
		t.Errorf("%d bytes", c.disk.bytesRead)
	}
}

func TestReadContainsTheRecordsBeforeEnough(t *testing.T) {
	c := newCachedLog(t)
	for enough := ids.Offset(6); enough <= cachedBatches; enough++ {
		q := c.query(5, cachedBatches)
		q.Enough = enough
		if n, err := c.fetch(q); err != nil || 5+ids.Offset(n) < enough {
			t.Fatalf("up to %d: %d batches, %v", enough, n, err)
		}
	}
}

func TestWriterNoticesAShortenedSegment(t *testing.T) {
	for name, write := range map[string]func(*cachedLog){
		"append": (*cachedLog).append,
		"roll":   func(c *cachedLog) { _ = c.Roll() }, // a lost header delays the roll until the repair
	} {
		// A batch ends with a zero, so the gap of one byte is filled correctly.
		for lost, want := range map[int64][]ids.Offset{1: nil, 10: {99}, 2*cachedValueBytes + 1000: {97}} {
			c := newCachedLog(t)
			f, err := c.disk.OpenFile(c.path(), os.O_RDWR)
			must(t, err)
			must(t, errors.Join(f.Truncate(c.Size()-lost), f.Close()))
			write(c)
			if got := c.DamagedBatches(); !slices.Equal(got[:min(len(got), 1)], want) {
				t.Errorf("%s after the loss of %d bytes: damaged batches %v", name, lost, got)
			}
			if _, err := c.fetch(c.query(99, 1)); errors.Is(err, ErrCorrupt) != (want != nil) {
				t.Errorf("%s after the loss of %d bytes: the last batch is read with %v", name, lost, err)
			}
		}
	}
}

func TestLateSenderVerifiesAPartOfItsSlice(t *testing.T) {
	c := newCachedLog(t)
	s, err := c.query(0, cachedBatches).Read()
	must(t, err)
	defer s.Release()
	c.damage(50, 100)
	size, end := int64(c.batchBytes), int64(s.Len)
	if from, to, err := s.Owner().VerifyPart(s.File, 0, end, 48*size+1, size); from != 48*size || to != 50*size || err != nil {
		t.Errorf("before the damage: [%d, %d), %v", from, to, err)
	}
	if from, to, err := s.Owner().VerifyPart(s.File, 51*size, end, 99*size, 1<<20); from != 99*size || to != end || err != nil {
		t.Errorf("at the end: [%d, %d), %v", from, to, err)
	}
	_, _, err = s.Owner().VerifyPart(s.File, 48*size, end, 51*size-1, 1)
	if !errors.Is(err, segment.ErrCorrupt) {
		t.Fatalf("the last byte of the damaged batch: %v", err)
	}
	s.Owner().ReadFailed(err)
	if n, _ := c.fetch(c.query(0, cachedBatches)); n != 50 || !c.Defects().Has(defects.Damage) {
		t.Errorf("the client's retry gets %d batches, and finds %v", n, c.Defects())
	}
}

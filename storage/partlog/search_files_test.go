package partlog

import (
	"errors"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// largeBatches is the number of batches in a segment whose indexes are searched in their files.
const largeBatches = 2500

// largeSegmentLog returns a reopened log with one sealed segment of 5 MB. Batch i has the timestamp testNow + 10 i.
func largeSegmentLog(t *testing.T, fsys vfs.FS, change func(stem string)) *Log {
	cfg := DefaultConfig()
	cfg.IndexIntervalBytes = 1
	l := mustOpen(t, testOptions(fsys, quietEnv(), &cfg))
	for i := range int64(largeBatches) {
		appendAt(t, l, 2000, testNow+10*i)
	}
	must(t, l.Roll())
	return reopen(t, l, func(log string) { change(strings.TrimSuffix(log, segment.LogSuffix)) })
}

func expectOffsetAtTime(t *testing.T, l *Log, batch int) {
	t.Helper()
	for _, early := range []int64{0, 9} {
		found, ok, err := l.OffsetForTimestamp(testNow + 10*int64(batch) - early)
		if err != nil || !ok || found.Offset != ids.Offset(batch) {
			t.Fatalf("the search for batch %d found %+v, %v, %v", batch, found, ok, err)
		}
	}
}

func TestSearchByTimeReadsLittleOfALargeSegment(t *testing.T) {
	disk := &readCounter{FS: dataDisk(t), allFiles: true}
	l := largeSegmentLog(t, disk, func(string) {})
	expectOffsetAtTime(t, l, 0)
	_, err := l.AdvanceStartOffset(1)
	must(t, err)
	const mostPerSearch = 32 << 10 // the indexes alone have 50 kB
	for i := 1; i < largeBatches; i++ {
		before := disk.read
		expectOffsetAtTime(t, l, i)
		if read := disk.read - before; read > 2*mostPerSearch {
			t.Fatalf("two searches for batch %d have read %d bytes", i, read)
		}
	}
	before := disk.read
	found, _, err := l.MaxTimestampOffset()
	if read := disk.read - before; err != nil || found.Offset != largeBatches-1 || read > mostPerSearch {
		t.Errorf("the search for the largest timestamp has read %d bytes, and found %+v, %v", read, found, err)
	}
}

func TestSearchByTimeSurvivesWrongIndexFiles(t *testing.T) {
	t.Parallel()
	changes := map[string]func(f vfs.File, size int64, r *rand.Rand) error{
		"flipped bits": func(f vfs.File, size int64, r *rand.Rand) (err error) {
			for range 1 + r.IntN(30) {
				b, pos := []byte{0}, r.Int64N(size)
				_, readErr := f.ReadAt(b, pos)
				b[0] ^= 1 << r.IntN(8)
				_, writeErr := f.WriteAt(b, pos)
				err = errors.Join(err, readErr, writeErr)
			}
			return err
		},
		"padding": func(f vfs.File, size int64, r *rand.Rand) error { return f.Truncate(size + 24*r.Int64N(10_000)) },
		"cut":     func(f vfs.File, size int64, r *rand.Rand) error { return f.Truncate(r.Int64N(size)) },
		"a lost block": func(f vfs.File, size int64, r *rand.Rand) error {
			_, err := f.WriteAt(make([]byte, 4096), r.Int64N(size-4096))
			return err
		},
	}
	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			seeds(t, 4, func(t *testing.T, seed uint64) {
				disk, r := dataDisk(t), rand.New(rand.NewPCG(seed, 0))
				suffix := []string{segment.IndexSuffix, segment.TimeSuffix}[seed%2]
				l := largeSegmentLog(t, disk, func(stem string) {
					f, err := disk.OpenFile(stem+suffix, os.O_RDWR)
					must(t, err)
					size, err := f.Size()
					must(t, errors.Join(err, change(f, size, r), f.Close()))
				})
				for _, i := range r.Perm(largeBatches) {
					expectOffsetAtTime(t, l, i)
				}
				if found := l.Defects(); len(found) > 0 {
					t.Errorf("the log counts as damaged: %v", found)
				}
			})
		})
	}
}

func TestLogMayChangeDuringASearchByTime(t *testing.T) {
	disk := &readHook{FS: dataDisk(t)}
	l := largeSegmentLog(t, disk, func(string) {})
	expectOffsetAtTime(t, l, 0)
	disk.reading = func(int64) {
		disk.reading = nil
		if l.Busy() {
			t.Fatal("the log is locked while a search reads")
		}
		must(t, l.TruncateTo(10))
		appendAt(t, l, 4<<10, testNow+20_000)
	}
	found, ok, err := l.OffsetForTimestamp(testNow + 15_000)
	if err != nil || !ok || found.Offset != 10 || len(l.Defects()) > 0 {
		t.Errorf("found %+v, %v, %v, want offset 10 and no defects: %v", found, ok, err, l.Defects())
	}
}

package partlog

import (
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// appendAt appends a batch whose records have the given timestamps.
func appendAt(t testing.TB, l *Log, size int, timestamps ...int64) {
	t.Helper()
	b := batch.NewBuilder(batch.Options{})
	for _, ts := range timestamps {
		b.Append(ts, nil, make([]byte, size), nil)
	}
	v, err := b.Bytes()
	if err == nil {
		_, err = l.AppendAsLeader(v, 1, Client, testNow, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// reopen closes the log cleanly, calls the given function, and opens the log again.
func reopen(t testing.TB, l *Log, change func(log string)) *Log {
	t.Helper()
	end := l.EndOffset()
	if err := l.Close(true); err != nil {
		t.Fatal(err)
	}
	change(l.dir.Path + "/00000000000000000000.log")
	o := testOptions(l.dir.FS, quietEnv(), l.Config())
	o.CleanShutdown, o.RecoveryPoint = true, end
	return mustOpen(t, o)
}

// TestSearchByTimeBesideDamage damages one batch. A search by time still finds the records of all
// other batches, even of a batch that begins in one chunk and ends in the next. Only the damaged batch
// cannot be read.
func TestSearchByTimeBesideDamage(t *testing.T) {
	const size = 100_000 // size of a batch: a chunk contains ten whole batches and the beginning of the eleventh
	for damaged := range 30 {
		cfg := DefaultConfig()
		l := mustOpen(t, testOptions(vfs.NewMem(), quietEnv(), &cfg))
		for i := range 30 {
			appendAt(t, l, size, testNow+int64(i))
		}
		l = reopen(t, l, func(log string) { flip(t, l.dir.FS, log, int64(damaged)*(size+75)+500, 1) })
		for i := range 30 {
			found, ok, err := l.OffsetForTimestamp(testNow + int64(i))
			if i == damaged {
				if !errors.Is(err, ErrCorrupt) {
					t.Errorf("batch %d is damaged; search: %+v, %v", damaged, found, err)
				}
			} else if err != nil || !ok || found.Offset != ids.Offset(i) {
				t.Errorf("batch %d is damaged; search for %d: %+v, %v", damaged, i, found, err)
			}
		}
		for i := range 30 {
			s, err := l.Read(ids.Offset(i), 1, l.EndOffset(), true)
			if (i == damaged) != errors.Is(err, ErrCorrupt) {
				t.Errorf("batch %d is damaged; reading %d: %v", damaged, i, err)
			}
			s.Release()
		}
	}
}

// TestLargestTimestampThatIsLeft: the largest timestamp must belong to a record that still exists.
// Deleted records with a larger timestamp may be in other segments, in the same segment or in the same
// batch.
func TestLargestTimestampThatIsLeft(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		cfg := DefaultConfig()
		cfg.IndexIntervalBytes = 100
		l := mustOpen(t, testOptions(vfs.NewMem(), quietEnv(), &cfg))
		var all []int64
		for range 2 + r.IntN(10) {
			var batch []int64
			for range 1 + r.IntN(4) {
				batch = append(batch, testNow+r.Int64N(30))
			}
			appendAt(t, l, 30, batch...)
			if all = append(all, batch...); r.IntN(4) == 0 {
				if err := l.Roll(); err != nil {
					t.Fatal(err)
				}
			}
		}
		for start := 0; start <= len(all); start += 1 + r.IntN(3) {
			if _, err := l.AdvanceStartOffset(ids.Offset(start)); err != nil {
				t.Fatal(err)
			}
			want := -1
			for i := start; i < len(all); i++ {
				if want < 0 || all[i] > all[want] {
					want = i
				}
			}
			found, ok, err := l.MaxTimestampOffset()
			if err != nil || ok != (want >= 0) || ok && (found.Offset != ids.Offset(want) || found.Timestamp != all[want]) {
				t.Fatalf("seed %d, start %d of %v: %+v %v %v, want %d", seed, start, all, found, ok, err, want)
			}
		}
	}
}

// openHook is a file system that calls a function before it opens a file.
type openHook struct {
	vfs.FS
	opened func(name string)
}

func (h *openHook) OpenFile(name string, flag int) (vfs.File, error) {
	h.opened(name)
	return h.FS.OpenFile(name, flag)
}

// TestAppendDuringFirstSearch: the first search by time reads an index of every segment. An append
// must not wait until all indexes are read.
func TestAppendDuringFirstSearch(t *testing.T) {
	const segments = 500
	cfg := DefaultConfig()
	mem := vfs.NewMem()
	l := mustOpen(t, testOptions(mem, quietEnv(), &cfg))
	for i := range segments {
		appendAt(t, l, 10, testNow+int64(i))
		if err := l.Roll(); err != nil {
			t.Fatal(err)
		}
	}
	for late := time.Now().Add(30 * time.Second); time.Now().Before(late); { // the whole search may run before the append begins
		var appended, inTime atomic.Bool
		var once sync.Once
		done := make(chan struct{})
		hook := &openHook{FS: mem, opened: func(string) {}}
		end := l.EndOffset()
		if err := l.Close(true); err != nil {
			t.Fatal(err)
		}
		o := testOptions(hook, quietEnv(), &cfg)
		o.CleanShutdown, o.RecoveryPoint = true, end
		l = mustOpen(t, o)
		appendAt(t, l, 10, testNow) // opens the active segment
		hook.opened = func(name string) {
			switch {
			case strings.HasSuffix(name, "00000000000000000000.timeindex"):
				go once.Do(func() {
					defer close(done)
					appendAt(t, l, 10, testNow)
					appended.Store(true)
				})
			case strings.HasSuffix(name, "00000000000000000499.timeindex"):
				inTime.Store(appended.Load())
			case !appended.Load():
				time.Sleep(100 * time.Microsecond) // the search holds the log's lock; the append waits for it meanwhile
			}
		}
		if _, _, err := l.OffsetForTimestamp(testNow + 2*segments); err != nil {
			t.Fatal(err)
		}
		<-done
		if inTime.Load() {
			return
		}
	}
	t.Error("no append came to its end while a search read the segments' indexes")
}

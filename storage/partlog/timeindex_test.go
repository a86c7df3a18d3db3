package partlog

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

const (
	timeEntrySize = 12
	largeValue    = 100_000 // eleven batches of this size are more than a scan reads under the log's lock
)

// compareTimes compares searches by time and the largest timestamps with the model.
func (w *walk) compareTimes() {
	w.t.Helper()
	var rising []batch.Record // each record that is newer than all before it
	for _, b := range w.m.batches {
		records, err := b.Records(nil, 1<<30)
		w.must(err)
		for _, r := range records {
			if r.Offset >= w.m.start && (len(rising) == 0 || r.Timestamp > rising[len(rising)-1].Timestamp) {
				rising = append(rising, r)
			}
		}
	}
	for _, want := range rising {
		if got, ok, err := w.l.OffsetForTimestamp(want.Timestamp); err != nil || !ok || got.Offset != want.Offset {
			w.failf("offset for timestamp %d: %+v %v %v, want %d", want.Timestamp, got, ok, err, want.Offset)
		}
	}
	got, ok, err := w.l.MaxTimestampOffset()
	if err != nil || ok != (len(rising) > 0) || ok && got.Offset != rising[len(rising)-1].Offset {
		w.failf("the largest timestamp: %+v %v %v, want the last of %d rising records", got, ok, err, len(rising))
	}
	infos, err := w.l.SegmentInfos()
	w.must(err)
	for _, s := range infos {
		want := int64(-1)
		for _, b := range w.m.batches {
			if s.Base <= b.BaseOffset() && b.BaseOffset() < s.Next {
				want = max(want, b.MaxTimestamp())
			}
		}
		isWhole := s.Base >= w.m.start && s.Size > 0 // the model has dropped the batches before the start
		got, err := w.l.SegmentTimestamp(s.Base)
		w.must(err)
		if isWhole && got != want {
			w.failf("segment %d has the largest timestamp %d, want %d", s.Base, got, want)
		}
	}
}

// restartAfterRecovery stops the log cleanly after it has unloaded the segments that were read.
func (w *walk) restartAfterRecovery() {
	w.must(w.l.Flush())
	for range 2 {
		w.must(w.l.Tick(testNow))
	}
	w.restart(true)
}

// cutTimeIndex keeps the given number of entries, or all if the file has fewer.
func cutTimeIndex(t *testing.T, l *Log, base ids.Offset, entries int) {
	t.Helper()
	f, err := l.dir.FS.OpenFile(l.dir.Path+"/"+segment.FileName(base, segment.TimeSuffix), os.O_RDWR|os.O_CREATE)
	must(t, err)
	size, err := f.Size()
	must(t, errors.Join(err, f.Truncate(min(size, int64(entries)*timeEntrySize)), f.Sync(), f.Close()))
}

// TestTimesOfLargeSegments is TestCrash for segments of some MiB, whose timestamps rise with more or less noise. It also cuts
// time indexes between two entries, as earlier releases have left them.
func TestTimesOfLargeSegments(t *testing.T) {
	t.Parallel()
	seeds(t, 15, func(t *testing.T, seed uint64) {
		w := newWalk(t, seed)
		w.cfg.SegmentBytes, w.cfg.SegmentIndexBytes, w.cfg.Preallocate = 30*largeValue, 1<<20, false
		noise := []int64{1, 100, 100_000}[seed%3]
		for range 4 {
			for range 15 + w.r.IntN(15) {
				w.id++
				w.appendLarge(testNow + 10*w.id + w.r.Int64N(noise))
				if n := w.r.IntN(20); n == 0 {
					w.must(w.l.Tick(testNow))
				} else if n < 3 {
					w.flush()
				}
			}
			if w.r.IntN(2) == 0 {
				w.flush()
				w.cutPower()
				w.restartAfterRecovery()
				continue
			}
			clean := w.r.IntN(3) > 0
			w.must(w.l.Close(clean))
			w.checkpoint()
			for _, s := range w.l.segs {
				cutTimeIndex(t, w.l, s.Base, w.r.IntN(8))
			}
			w.open(clean)
			if w.r.IntN(2) == 0 {
				w.compareTimes()
			}
		}
		w.restart(true)
	})
}

func (w *walk) appendLarge(timestamp int64) {
	b := batch.NewBuilder(batch.Options{})
	b.Append(timestamp, nil, make([]byte, largeValue), nil)
	v, err := b.Bytes()
	w.must(err)
	_, err = w.l.AppendAsLeader(v, w.m.epoch, Client, testNow, nil)
	w.must(err)
	w.m.batches, w.m.end = append(w.m.batches, v), w.m.end+1
}

// shortIndexLog has a sealed segment of 30 batches, one a second from testNow on. Its time index ends with the third.
func shortIndexLog(t *testing.T, fsys vfs.FS) *Log {
	cfg := DefaultConfig()
	cfg.RetentionMs = 60_000
	l := mustOpen(t, testOptions(fsys, quietEnv(), &cfg))
	for i := range int64(30) {
		appendAt(t, l, largeValue, testNow+1000*i)
	}
	must(t, l.Roll())
	return reopen(t, l, func(string) { cutTimeIndex(t, l, 0, 2) })
}

func readTimeIndex(t *testing.T, l *Log) segment.TimeIndex {
	b, err := vfs.ReadFile(l.dir.FS, l.dir.Path+"/"+segment.FileName(0, segment.TimeSuffix), 1<<20)
	must(t, err)
	return b
}

func TestEachUserOfAShortTimeIndexGetsTheLargestTimestamp(t *testing.T) {
	const newest = testNow + 29_000
	for name, use := range map[string]func(*Log) (int64, error){
		"search": func(l *Log) (int64, error) {
			found, _, err := l.OffsetForTimestamp(newest)
			return found.Timestamp, err
		},
		"largest timestamp": func(l *Log) (int64, error) {
			found, _, err := l.MaxTimestampOffset()
			return found.Timestamp, err
		},
		"retention": func(l *Log) (int64, error) {
			if n, err := l.ApplyRetention(newest+60_000, 30); n > 0 || err != nil {
				return 0, fmt.Errorf("%d segments were deleted too early: %v", n, err)
			}
			return newest, nil
		},
		"cleaner": func(l *Log) (int64, error) {
			withLag := *l.Config()
			withLag.MinCompactionLagMs = 1
			l.SetConfig(&withLag)
			sealed, err := l.Sealed()
			return sealed.Segments[0].MaxTimestamp, err
		},
		"remote metadata": func(l *Log) (int64, error) {
			return l.SegmentTimestamp(0)
		},
		"uploaded index": func(l *Log) (int64, error) {
			files, err := l.OpenSealed(0)
			if err != nil {
				return 0, err
			}
			defer files.Close()
			last, _ := segment.TimeIndex(files.TimeIndex).Last(0)
			return last.Timestamp, nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := shortIndexLog(t, dataDisk(t))
			if got, err := use(l); got != newest || err != nil {
				t.Errorf("got %d, want %d: %v", got, int64(newest), err)
			}
			must(t, l.Close(true))
			if n := readTimeIndex(t, l).Len(); n != 29 {
				t.Errorf("the file has %d entries, want one for each batch after the first", n)
			}
		})
	}
}

// TestRecoveryComparesTheLastTimeEntry: the offset index is complete, so the recovery could begin at the last batch.
func TestRecoveryComparesTheLastTimeEntry(t *testing.T) {
	for name, c := range map[string]struct {
		newest int64 // the offset of the newest record
		change func(*Log)
	}{
		"the index is short": {15, func(l *Log) { cutTimeIndex(t, l, 0, 2) }},
		"the entry is too new": {29, func(l *Log) {
			flip(t, l.dir.FS, l.Dir()+"/"+segment.FileName(0, segment.TimeSuffix), 28*timeEntrySize+1, 1)
		}},
	} {
		l := mustOpen(t, testOptions(dataDisk(t), quietEnv(), new(DefaultConfig())))
		for i := range int64(30) {
			appendAt(t, l, largeValue, testNow-max(i-c.newest, c.newest-i))
		}
		must(t, errors.Join(l.Flush(), l.Tick(testNow), l.Close(false)))
		c.change(l)
		o := testOptions(l.dir.FS, quietEnv(), l.Config())
		o.RecoveryPoint = 30
		if found, ok, err := mustOpen(t, o).MaxTimestampOffset(); err != nil || !ok || found.Offset != ids.Offset(c.newest) {
			t.Errorf("%s: the largest timestamp is at %+v, want offset %d: %v", name, found, c.newest, err)
		}
	}
}

// readHook calls a function before each read of the first segment.
type readHook struct {
	vfs.FS
	reading func(pos int64)
}

type hookedReads struct {
	vfs.File
	fs *readHook
}

func (h *readHook) OpenFile(name string, flag int) (vfs.File, error) {
	f, err := h.FS.OpenFile(name, flag)
	if err == nil && strings.HasSuffix(name, segment.FileName(0, segment.LogSuffix)) {
		f = &hookedReads{f, h}
	}
	return f, err
}

func (f *hookedReads) ReadAt(p []byte, pos int64) (int, error) {
	if f.fs.reading != nil {
		f.fs.reading(pos)
	}
	return f.File.ReadAt(p, pos)
}

func TestLogMayChangeWhileATimeIndexIsCompleted(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Log) error
		want   ids.Offset
	}{
		"append": {func(l *Log) error { appendAt(t, l, 10, testNow+30_000); return nil }, 25},
		"truncation": {func(l *Log) error {
			err := l.TruncateTo(10)
			appendAt(t, l, 10, testNow+30_000)
			return err
		}, 10},
		"deletion": {func(l *Log) error {
			appendAt(t, l, 10, testNow+30_000)
			_, err := l.AdvanceStartOffset(30)
			_, failed := l.ApplyRetention(testNow, 30)
			return errors.Join(err, failed)
		}, 30},
	} {
		disk := &readHook{FS: dataDisk(t)}
		l := shortIndexLog(t, disk)
		disk.reading = func(pos int64) {
			if pos < 15*largeValue {
				return
			}
			disk.reading = nil
			if l.Busy() {
				t.Fatalf("%s: the log is locked while the headers of a whole segment are read", name)
			}
			must(t, c.change(l))
		}
		found, ok, err := l.OffsetForTimestamp(testNow + 25_000)
		if err != nil || !ok || found.Offset != c.want || disk.reading != nil {
			t.Errorf("%s: found %+v %v, want offset %d after the change: %v", name, found, ok, c.want, err)
		}
	}
}

// TestEarlyLargestTimestampIsConfirmedOnce: one record from the future must not make each start read the rest of its segment.
func TestEarlyLargestTimestampIsConfirmedOnce(t *testing.T) {
	disk := &readHook{FS: dataDisk(t)}
	l := mustOpen(t, testOptions(disk, quietEnv(), new(DefaultConfig())))
	readsMiddle := func(change func(string)) (reads bool) {
		l = reopen(t, l, change)
		disk.reading = func(pos int64) { reads = reads || 14*largeValue < pos && pos < 16*largeValue }
		if found, _, err := l.MaxTimestampOffset(); err != nil || found.Offset != 0 {
			t.Fatalf("the largest timestamp is at %+v, want offset 0: %v", found, err)
		}
		return reads
	}
	for i := range int64(30) {
		appendAt(t, l, largeValue, testNow-i)
	}
	if readsMiddle(func(string) {}) {
		t.Error("the active segment was read after a clean stop")
	}
	must(t, l.Roll())
	if readsMiddle(func(string) {}) {
		t.Error("the sealed segment was read, although its largest timestamp was known at the roll")
	}
	if !readsMiddle(func(string) { must(t, disk.Remove(l.Dir()+"/"+SegmentListFile)) }) {
		t.Error("without the list of segments, the time index was believed")
	}
	if readsMiddle(func(string) {}) {
		t.Error("the sealed segment was read a second time")
	}
}

// TestTimeIndexOfASealedSegmentIsDurable: Apache Kafka does not complete the indexes before the recovery point.
func TestTimeIndexOfASealedSegmentIsDurable(t *testing.T) {
	for name, seal := range map[string]func(*Log) *Log{
		"roll, flush": func(l *Log) *Log { must(t, errors.Join(l.Roll(), l.Flush())); return l },
		"flush, roll": func(l *Log) *Log { must(t, errors.Join(l.Flush(), l.Roll())); return l },
		"recovery": func(l *Log) *Log {
			must(t, errors.Join(l.Roll(), l.Close(false)))
			cutTimeIndex(t, l, 0, 2)
			l = mustOpen(t, testOptions(l.dir.FS, quietEnv(), l.Config()))
			must(t, l.Flush())
			return l
		},
	} {
		disk := dataDisk(t)
		l := mustOpen(t, testOptions(disk, quietEnv(), new(DefaultConfig())))
		for i := range int64(10) {
			appendAt(t, l, 5000, testNow+i)
			must(t, l.Tick(testNow)) // the first one creates the index files
		}
		l = seal(l)
		l.dir.FS = disk.CrashClone(0, rand.New(rand.NewPCG(1, 1)))
		if last, _ := readTimeIndex(t, l).Last(0); last.Timestamp != testNow+9 {
			t.Errorf("%s: after a power cut the time index ends with %+v, want the last batch", name, last)
		}
	}
}

// TestTimeEntriesOfTruncatedBatchesDoNotReturn: the new batches have the offsets and sizes of the old ones, but other timestamps.
func TestTimeEntriesOfTruncatedBatchesDoNotReturn(t *testing.T) {
	disk := dataDisk(t)
	l := mustOpen(t, testOptions(disk, quietEnv(), new(DefaultConfig())))
	for i := range int64(10) {
		appendAt(t, l, 5000, testNow+i)
	}
	must(t, l.Tick(testNow))
	must(t, vfs.SyncFile(disk, l.Dir()+"/"+segment.FileName(0, segment.TimeSuffix))) // as the kernel does by itself
	must(t, l.TruncateTo(3))
	for i := range int64(7) {
		appendAt(t, l, 5000, testNow+100+i)
	}
	must(t, l.Flush())
	l.dir.FS = disk.CrashClone(0, rand.New(rand.NewPCG(1, 1)))
	if last, _ := readTimeIndex(t, l).Last(0); last.Offset >= 3 && last.Timestamp < testNow+100 {
		t.Errorf("after a power cut the time index ends with %+v, which describes a truncated batch", last)
	}
}

// TestAbortThatARecoveryFindsSurvivesTheNextCrash: a power cut takes the last entry of a sealed segment's transaction index. The
// recovery point must not pass the marker before the entry is durable again.
func TestAbortThatARecoveryFindsSurvivesTheNextCrash(t *testing.T) {
	l := mustOpen(t, testOptions(dataDisk(t), quietEnv(), new(DefaultConfig())))
	for producer := range int64(2) {
		records := makeBatch(1, testNow, 10, 1, batch.Options{Producer: &batch.Producer{ID: producer}, Transactional: true})
		_, err := l.AppendAsLeader(records, 1, Client, testNow, nil)
		must(t, err)
		_, err = l.AppendAsLeader(txnEnd(producer, 0, true, 1), 1, Coordinator, testNow, nil)
		must(t, err)
	}
	must(t, errors.Join(l.Roll(), l.Close(false), l.dir.FS.Remove(l.Dir()+"/"+SegmentListFile)))
	f, err := l.dir.FS.OpenFile(l.Dir()+"/"+segment.FileName(0, segment.TxnSuffix), os.O_RDWR)
	must(t, err)
	must(t, errors.Join(f.Truncate(int64(len(segment.AppendAbortedTxn(nil, segment.AbortedTxn{})))), f.Close()))

	o := testOptions(l.dir.FS, quietEnv(), l.Config())
	l = mustOpen(t, o)
	must(t, l.Flush())
	_, err = l.ActiveProducers() // writes the snapshot after the segment, so that no later start replays the marker
	must(t, errors.Join(err, l.Close(false)))
	o.RecoveryPoint = l.RecoveryPoint()
	if aborted, err := mustOpen(t, o).AbortedTxns(nil, 0, 4); err != nil || fmt.Sprint(aborted) != "[{0 0} {1 2}]" {
		t.Errorf("the aborted transactions are %v, want those of both producers: %v", aborted, err)
	}
}

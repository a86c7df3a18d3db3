package remote

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/tests/rig/slow"
	"github.com/gregorbroker/gregor/tests/rig/testseed"
)

const quickSeeds = 24

func TestReadsAgreeWithANaiveModel(t *testing.T) { runModel(t, 0, testseed.Count[uint64](quickSeeds)) }

// In two of these cases, a reader waits for a transaction index that is rebuilt from blocks, and the cache is too small for both.
func TestRebuiltIndexGetsMemory(t *testing.T) { runModel(t, 200, 205) }

func TestScaleModel(t *testing.T) {
	slow.Scale(t)
	runModel(t, quickSeeds, 1000)
}

func runModel(t *testing.T, from, to uint64) {
	for seed := from; seed < to; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { checkModel(t, seed) })
		})
	}
}

func pick[T any](rnd *rand.Rand, values ...T) T { return values[rnd.IntN(len(values))] }

func checkModel(t *testing.T, seed uint64) {
	l, store := newTestLog(seed), newTestStore()
	o := Options{CacheBytes: pick[int64](l.rnd, 1, 40<<10, 300<<10, 2<<20), Readers: pick(l.rnd, 1, 4, 0), Deadline: 20 * time.Second,
		Plugin: map[string]string{"chunk.size": strconv.Itoa(200 + l.rnd.IntN(pick(l.rnd, 1000, 20000))), "compression.enabled": fmt.Sprint(seed&1 == 1)}}
	if seed&2 != 0 {
		withEncryption(t, o.Plugin, "k")
		o.CacheBytes = max(o.CacheBytes, 300<<10) // each download of a manifest costs an RSA operation
	}
	if seed%8 == 4 {
		o.Class = ApacheClass
	}
	s := store.open(t, o)
	l.generate(t, s)
	faulty := seed%3 != 0
	if faulty {
		faults := []objectstest.Fault{{Skip: l.rnd.IntN(30), Times: 1, Hang: true}}
		for range 8 {
			f := objectstest.Fault{Skip: l.rnd.IntN(60), Times: 1 + l.rnd.IntN(2), Err: objectstest.ErrInjected}
			// Nothing can detect every wrong bit in the indexes of LocalTieredStorage, or in a batch's leader epoch.
			if o.Class != ApacheClass && (seed&2 != 0 || l.rnd.IntN(2) == 0) {
				f.Key, f.Err, f.FlipBit = pick(l.rnd, indexesSuffix, manifestSuffix), nil, true
				if f.Skip /= 8; seed&2 != 0 {
					f.Key = ""
				}
			}
			faults = append(faults, f)
		}
		store.Set(append(faults, objectstest.Fault{Delay: 30 * time.Millisecond})...)
	}
	var readers sync.WaitGroup
	for i := range uint64(4) {
		readers.Go(func() { l.randomReader(t, s, rand.New(rand.NewPCG(seed, i)), faulty) })
	}
	readers.Wait()
	store.Set()
	time.Sleep(2*expireAfter + time.Minute)
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := &s.cache; c.pinned != 0 || c.unpinned != 0 || c.lent != 0 || c.carried != 0 || c.downloads != 0 ||
		len(c.entries)+len(c.runs)+len(s.streams)+s.sequential != 0 || s.sweeper != nil {
		t.Errorf("the idle cache is not empty: %+v", *c)
	}
}

// generate writes a log with transactions, gaps of compaction, and segments that overlap or are missing.
func (l *testLog) generate(t *testing.T, s *Storage) {
	transactions, gaps := l.rnd.IntN(3) > 0, l.rnd.IntN(3) == 0
	for range 2 + l.rnd.IntN(8) {
		for range 1 + l.rnd.IntN(pick(l.rnd, 3, 80)) {
			size := l.rnd.IntN(pick(l.rnd, 10, 100, 100, 500, 500, 5000))
			switch n := l.rnd.IntN(10); {
			case n < 3 && transactions:
				l.addInTxn(l.rnd.Int64N(3), size)
			case n < 4 && transactions:
				l.addInTxn(0, size)
				l.endTxn(l.rnd.Int64N(3), l.rnd.IntN(2) == 0)
			default:
				l.add(batch.Options{Codec: pick(l.rnd, batch.None, batch.None, batch.Snappy)}, 1+l.rnd.IntN(4), size)
			}
			if gaps && l.rnd.IntN(4) == 0 {
				l.next += ids.Offset(l.rnd.IntN(5))
			}
		}
		start := l.remoteEnd()
		if start > 0 && l.rnd.IntN(3) == 0 {
			start = l.batches[l.rnd.IntN(l.indexOf(start))].BaseOffset()
		}
		seg := l.uploadFrom(t, s, start)
		seg.NoAborts = seg.NoAborts && l.rnd.IntN(3) > 0 // Kafka 3.9 does not set the flag
		// Either copy may provide the offsets that two have.
		if n := len(l.pieces); n > 1 && start > l.pieces[n-2].From && start < l.pieces[n-2].To && l.rnd.IntN(2) == 0 {
			l.pieces[n-2].To, l.pieces[n-1].From = start, start
		}
	}
	if !transactions && l.rnd.IntN(2) == 0 {
		i := l.rnd.IntN(len(l.pieces))
		l.pieces = slices.Delete(l.pieces, i, i+1)
	}
}

// remoteBatches returns the batches of the pieces that have offsets in [from, to).
func (l *testLog) remoteBatches(from, to ids.Offset) (batches []batch.View) {
	for _, p := range l.pieces {
		for _, v := range l.batches {
			if v.LastOffset() >= max(from, p.From) && v.BaseOffset() < min(to, p.To) {
				batches = append(batches, v)
			}
		}
	}
	return batches
}

func (l *testLog) randomReader(t *testing.T, s *Storage, rnd *rand.Rand, faulty bool) {
	o, failures := ReadOptions{LocalStart: l.next}, 0
	for range 60 {
		if o.From >= o.LocalStart || rnd.IntN(15) == 0 {
			o.From, o.Committed = ids.Offset(rnd.Int64N(int64(l.next))), rnd.IntN(3) > 0
			o.LocalStart = pick(rnd, l.next, l.next, l.batches[rnd.IntN(len(l.batches))].BaseOffset())
		}
		o.MaxBytes, o.MinOneBatch = rnd.IntN(pick(rnd, 200, 5000, 50000)), rnd.IntN(4) > 0
		b, err := read(s, l.pieces, o)
		time.Sleep(pick(rnd, 0, 0, 0, time.Millisecond, 3*time.Second)) // the bytes must outlast this
		if err == nil {
			if problem := l.judge(o, b); problem != "" {
				t.Errorf("%+v: %s", o, problem)
				return
			}
			release(b)
			o.From = b.End
		}
		if err == nil && rnd.IntN(10) == 0 {
			err = l.checkLookups(t, s, rnd)
		}
		if err != nil {
			if failures++; !faulty || failures > 20 {
				t.Errorf("%+v: %v", o, err)
				return
			}
			time.Sleep(retryPause)
		}
	}
}

func (l *testLog) judge(o ReadOptions, b Batches) (problem string) {
	want := l.remoteBatches(o.From, o.LocalStart)
	if len(b.Bytes) == 0 {
		finished := (len(want) == 0 || o.From >= o.LocalStart) && b.End == o.LocalStart
		tooLarge := !o.MinOneBatch && b.End == o.From && (o.MaxBytes == 0 || len(want) > 0 && len(want[0]) > o.MaxBytes)
		if !finished && !tooLarge {
			return fmt.Sprintf("no bytes and End %d, but %d batches are left", b.End, len(want))
		}
		return ""
	}
	n, transactional := 0, false
	for rest := b.Bytes; len(rest) > 0; n++ {
		if n == len(want) || len(rest) < len(want[n]) || string(rest[:len(want[n])]) != string(want[n]) {
			return fmt.Sprintf("batch %d is wrong", n)
		}
		rest, transactional = rest[len(want[n]):], transactional || want[n].IsTransactional()
	}
	if b.End != want[n-1].NextOffset() || len(b.Bytes) > o.MaxBytes && (n > 1 || !o.MinOneBatch) {
		return fmt.Sprintf("%d batches with %d bytes and End %d", n, len(b.Bytes), b.End)
	}
	if !o.Committed || !transactional {
		return ""
	}
	var remote []segment.AbortedTxn
	for _, a := range l.aborted {
		if overlaps := a.Last >= o.From && a.First < b.End; overlaps && a.Last < o.LocalStart {
			remote = append(remote, a)
		} else if overlaps && !b.NeedsLocalAborts {
			return fmt.Sprintf("the local abort %+v is not asked for", a)
		}
	}
	if !slices.Equal(b.Aborted, remote) {
		return fmt.Sprintf("aborted up to %d: %v, want %v", b.End, b.Aborted, remote)
	}
	return ""
}

func (l *testLog) checkLookups(t *testing.T, s *Storage, rnd *rand.Rand) error {
	from, ts := ids.Offset(rnd.Int64N(int64(l.next))), 950+rnd.Int64N(l.now-900)
	var first, newest partlog.TimestampOffset
	for _, v := range l.remoteBatches(from, l.next) {
		for _, r := range must(v.Records(nil, 1<<20)) {
			found := partlog.TimestampOffset{Timestamp: r.Timestamp, Offset: r.Offset}
			if r.Offset >= from && r.Timestamp >= ts && first.Timestamp == 0 {
				first = found
			}
			if r.Offset >= from && r.Timestamp > newest.Timestamp {
				newest = found
			}
		}
	}
	got, ok, err := s.OffsetForTimestamp(background, l.pieces, ts, from)
	if err != nil {
		return err
	}
	if ok != (first.Timestamp > 0) || ok && got != first {
		t.Errorf("time %d from %d: %+v, %t, want %+v", ts, from, got, ok, first)
	}
	got, ok, err = s.MaxTimestampOffset(background, l.pieces, from)
	if err == nil && (ok != (newest.Timestamp > 0) || ok && got != newest) {
		t.Errorf("largest timestamp from %d: %+v, %t, want %+v", from, got, ok, newest)
	}
	return err
}

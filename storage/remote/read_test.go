package remote

import (
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

const latency = 30 * time.Millisecond

// withStorage runs a test in fake time, so the durations that it measures depend only on the store's latency.
func withStorage(t *testing.T, o Options, f func(t *testing.T, s *Storage, store testStore, l *testLog)) {
	synctest.Test(t, func(t *testing.T) {
		store := newTestStore()
		f(t, store.open(t, o), store, newTestLog(1))
	})
}

func (l *testLog) size() (bytes int64) {
	for _, p := range l.pieces {
		bytes += p.Size
	}
	return bytes
}

func TestDownloadOutlivesItsFetchAndIsShared(t *testing.T) {
	withStorage(t, Options{}, func(t *testing.T, s *Storage, store testStore, l *testLog) {
		l.segments(t, s, 1, 100, 1000)
		store.Set(objectstest.Fault{Delay: 3 * time.Second})
		// Each fetch gives up after 500 ms.
		for start := time.Now(); ; time.Sleep(500 * time.Millisecond) {
			if b := must(s.Read(l.pieces, l.options(0, 1))); !b.Pending {
				release(b)
				break
			} else if time.Since(start) > 7*time.Second {
				t.Fatal("the manifest and the block have not arrived")
			}
		}
		var readers sync.WaitGroup
		for offset := range ids.Offset(8) {
			readers.Go(func() { release(must(read(s, l.pieces, l.options(50+offset/4, 1)))) })
		}
		readers.Wait()
		if logs, others := store.Count(objectstest.Get, logSuffix), store.Count(objectstest.Get, ""); logs > 4 || others != logs+2 {
			t.Errorf("%d requests for blocks, %d in all", logs, others)
		}
	})
}

func TestOneProbeReadsNothingAhead(t *testing.T) {
	withStorage(t, Options{}, func(t *testing.T, s *Storage, store testStore, l *testLog) {
		l.segments(t, s, 2, 100, 1000)
		for range 3 {
			release(must(read(s, l.pieces, l.options(52, 4000))))
			time.Sleep(time.Second)
		}
		if n := store.Count(objectstest.Get, ""); n != 3 {
			t.Errorf("%d requests, want the manifest, the offset index and one block", n)
		}
		if st := s.Stats(); st.CacheHits != 3 || st.CacheMisses != 1 || st.CacheBytes < s.blockBytes || st.Errors != 0 || st.BytesUploaded < l.size() {
			t.Errorf("%+v", st)
		}
	})
}

func TestColdReaderReadsAheadAcrossSegmentsAndDownloadsEachByteOnce(t *testing.T) {
	for _, overlap := range []ids.Offset{0, 100} {
		withStorage(t, Options{}, func(t *testing.T, s *Storage, store testStore, l *testLog) {
			for range 20 {
				l.fill(200, 1000)
				l.uploadFrom(t, s, max(l.remoteEnd()-overlap, 0))
			}
			store.Set(objectstest.Fault{Delay: latency})
			start := time.Now()
			l.consume(t, s, 0, 4<<10)
			size := int64(len(l.batches) * len(l.batches[0]))
			if waits, blocks := int64(time.Since(start)/latency), size/s.blockBytes; waits > blocks/6 {
				t.Errorf("overlap %d: %d blocks took %d round trips", overlap, blocks, waits)
			}
			if got := s.Stats().BytesDownloaded; got > size*11/10 {
				t.Errorf("overlap %d: %d bytes were downloaded for %d", overlap, got, size)
			}
		})
	}
}

func TestReadingAheadBeginsWithTheSecondFetch(t *testing.T) {
	withStorage(t, Options{}, func(t *testing.T, s *Storage, store testStore, l *testLog) {
		l.segments(t, s, 1, 128, 4000) // 32 blocks
		store.Set(objectstest.Fault{Delay: latency})
		start := time.Now()
		l.consume(t, s, 0, 16<<10)
		if waits := time.Since(start) / latency; waits > 5 {
			t.Errorf("%d round trips", waits)
		}
	})
}

func TestOnlyReaderKeepsNoBlocksThatItHasPassed(t *testing.T) {
	withStorage(t, Options{}, func(t *testing.T, s *Storage, store testStore, l *testLog) {
		l.segments(t, s, 1, 128, 4000) // half of the cache
		l.consume(t, s, 0, 16<<10)
		if used := s.Stats().CacheBytes; used > 4*s.blockBytes {
			t.Errorf("the cache has %d bytes after the first reader", used)
		}
		l.consume(t, s, 0, 16<<10)
		before := store.Count(objectstest.Get, logSuffix)
		l.consume(t, s, 0, 16<<10)
		if n := store.Count(objectstest.Get, logSuffix) - before; n != 0 {
			t.Errorf("the third reader has downloaded %d blocks", n)
		}
	})
}

func TestSmallChunksShareARequest(t *testing.T) {
	o := Options{CacheBytes: 256 << 20, Plugin: map[string]string{"chunk.size": "16384", "compression.enabled": "true"}}
	withStorage(t, o, func(t *testing.T, s *Storage, store testStore, l *testLog) {
		l.segments(t, s, 1, 50, 10000)
		l.consume(t, s, 0, 1<<20)
		if n := store.Count(objectstest.Get, logSuffix); n != 1 {
			t.Errorf("%d requests", n)
		}
	})
}

// manyPartitions returns partitions with the same objects, which saves making them.
func manyPartitions(t *testing.T, s *Storage, n, batches, valueBytes int) (logs []*testLog) {
	first := newTestLog(0)
	first.fill(batches, valueBytes)
	for i := range n {
		l := newTestLog(uint64(i))
		l.batches, l.next = first.batches, first.next
		l.upload(t, s)
		logs = append(logs, l)
	}
	return logs
}

func TestManyPartitionsAreReadInParallelWithinOneBudget(t *testing.T) {
	const budget = 256 << 10
	withStorage(t, Options{CacheBytes: budget}, func(t *testing.T, s *Storage, store testStore, _ *testLog) {
		logs := manyPartitions(t, s, 200, 100, 200)
		store.Set(objectstest.Fault{Delay: latency})
		start, finished := time.Now(), make([]time.Duration, len(logs))
		var readers sync.WaitGroup
		for i, l := range logs {
			readers.Go(func() {
				l.consume(t, s, 0, 1<<10)
				finished[i] = time.Since(start)
			})
		}
		for size := 200 * logs[0].size(); s.Stats().BytesDownloaded < size && !t.Failed(); time.Sleep(latency / 2) {
			if used := s.Stats().CacheBytes; used > budget*9/8 {
				t.Errorf("the cache has %d bytes", used)
			}
		}
		readers.Wait()
		if first, last := slices.Min(finished), slices.Max(finished); first < last/2 || last > 120*latency {
			t.Errorf("the readers finished after %v to %v", first, last)
		}
		if got, size := s.Stats().BytesDownloaded, 200*logs[0].size(); got > size*5/4 {
			t.Errorf("%d bytes were downloaded for %d", got, size)
		}
	})
}

func TestSlowConsumerOfManyPartitionsProgressesInAll(t *testing.T) {
	withStorage(t, Options{CacheBytes: 40 << 10}, func(t *testing.T, s *Storage, store testStore, _ *testLog) {
		logs := manyPartitions(t, s, 30, 200, 200)
		store.Set(objectstest.Fault{Delay: latency})
		offsets := make([]ids.Offset, len(logs))
		// The consumer never waits for a download, and takes only one batch.
		for polls := 0; slices.Min(offsets) == 0; polls++ {
			if polls == 100 {
				t.Fatalf("the offsets are %v", offsets)
			}
			for i, l := range logs {
				b := must(s.Read(l.pieces, l.options(offsets[i], 1)))
				release(b)
				offsets[i] = b.End
			}
			time.Sleep(5 * time.Second)
		}
	})
}

func TestResponsesThatAreNotSentDoNotStopOtherReaders(t *testing.T) {
	withStorage(t, Options{CacheBytes: 64 << 10}, func(t *testing.T, s *Storage, _ testStore, l *testLog) {
		l.segments(t, s, 1, 300, 1000)
		var held []Batches
		for offset := ids.Offset(0); offset < l.next; offset = held[len(held)-1].End {
			held = append(held, must(read(s, l.pieces, l.options(offset, 1<<20))))
		}
		s.Close()
		from := ids.Offset(0)
		for _, b := range held {
			if !l.matches(b.Bytes, from) {
				t.Errorf("the bytes from offset %d were reused", from)
			}
			from = b.End
			release(b)
		}
	})
}

func TestBatchLargerThanTheCacheIsRead(t *testing.T) {
	withStorage(t, Options{CacheBytes: 64 << 10}, func(t *testing.T, s *Storage, _ testStore, l *testLog) {
		l.segments(t, s, 1, 3, 200<<10)
		l.consume(t, s, 0, 1)
	})
}

func TestGapsContinueWithTheNextRecord(t *testing.T) {
	withStorage(t, Options{}, func(t *testing.T, s *Storage, _ testStore, l *testLog) {
		for range 4 { // records at 10, 30, 50 and 70
			l.next += 10
			l.fill(1, 10)
			l.next += 9
			l.upload(t, s)
		}
		pieces := slices.Delete(l.pieces, 2, 3)
		for from, want := range map[ids.Offset]ids.Offset{0: 11, 11: 31, 31: 71, 45: 71, 71: 100, 90: 100} {
			b := must(read(s, pieces, ReadOptions{From: from, MaxBytes: 1000, LocalStart: 100}))
			if b.End != want || (len(b.Bytes) == 0) != (want == 100) {
				t.Errorf("from %d: %d bytes up to %d, want up to %d", from, len(b.Bytes), b.End, want)
			}
			release(b)
		}
	})
}

func TestCloseWakesReaders(t *testing.T) {
	withStorage(t, Options{}, func(t *testing.T, s *Storage, store testStore, l *testLog) {
		l.segments(t, s, 1, 1, 10)
		store.Set(objectstest.Fault{Hang: true})
		var errs [2]error
		var readers sync.WaitGroup
		readers.Go(func() { _, errs[0] = read(s, l.pieces, l.options(0, 1)) })
		readers.Go(func() { _, _, errs[1] = s.OffsetForTimestamp(background, l.pieces, 0, 0) })
		synctest.Wait()
		s.Close()
		readers.Wait()
		if !errors.Is(errs[0], ErrClosed) || errs[1] == nil {
			t.Error(errs)
		}
	})
}

func committed(o ReadOptions) ReadOptions {
	o.Committed = true
	return o
}

func TestCommittedReadDoesNotDownloadTheIndexesOfAllLaterSegments(t *testing.T) {
	for _, flagged := range []bool{true, false} {
		withStorage(t, Options{}, func(t *testing.T, s *Storage, store testStore, l *testLog) {
			l.addInTxn(7, 10)
			l.segments(t, s, 2, 1, 10)
			l.endTxn(7, true)
			l.segments(t, s, 30, 1, 10)
			for range 10 {
				l.addInTxn(7, 10)
				l.endTxn(7, false)
				l.upload(t, s)
			}
			for _, p := range l.pieces {
				p.NoAborts = p.NoAborts && flagged
			}
			b := must(read(s, l.pieces, committed(l.options(0, 1<<20))))
			// With the flag, the first abort ends the search. Without it, the third producer snapshot does.
			if n := store.Count(objectstest.Get, indexesSuffix); len(b.Aborted) != 0 || b.NeedsLocalAborts || n != map[bool]int{true: 1, false: 3}[flagged] {
				t.Errorf("NoAborts=%t: %v and %t after %d requests for indexes", flagged, b.Aborted, b.NeedsLocalAborts, n)
			}
		})
	}
}

func TestAbortsAreCollectedAcrossTheBoundaryOfTheTiers(t *testing.T) {
	withStorage(t, Options{}, func(t *testing.T, s *Storage, _ testStore, l *testLog) {
		l.addInTxn(7, 10)
		l.upload(t, s)
		o := committed(l.options(0, 1<<20))
		l.endTxn(7, false)
		for _, when := range []string{"only local", "in both tiers"} {
			if b := must(read(s, l.pieces, o)); len(b.Aborted) != 0 || !b.NeedsLocalAborts {
				t.Errorf("the marker is %s: %v, %t", when, b.Aborted, b.NeedsLocalAborts)
			}
			if len(l.pieces) == 1 {
				l.upload(t, s)
			}
		}
		o.LocalStart = l.next
		if b := must(read(s, l.pieces, o)); !slices.Equal(b.Aborted, l.aborted) || b.NeedsLocalAborts {
			t.Errorf("the marker is only remote: %v, %t", b.Aborted, b.NeedsLocalAborts)
		}
		// After an unclean election, another segment has the same offsets.
		l.batches, l.aborted, l.next, l.open[7] = l.batches[:1], nil, 2, 0
		l.pieces = slices.Clone(l.pieces[:1])
		l.endTxn(7, true)
		l.upload(t, s)
		if b := must(read(s, l.pieces, o)); len(b.Aborted) != 0 {
			t.Errorf("the new log commits the transaction: %v", b.Aborted)
		}
	})
}

// BenchmarkCommittedReadAmong100000Pieces reads a cached batch whose transaction never ends in remote storage.
func BenchmarkCommittedReadAmong100000Pieces(b *testing.B) {
	s, l := newTestStore().open(b, Options{}), newTestLog(1)
	l.addInTxn(7, 10)
	l.upload(b, s)
	for i := range ids.Offset(100_000) {
		seg := &catalog.Segment{Partition: l.partition, Start: l.next + i, Last: l.next + i, Size: 100, NoAborts: true}
		binary.BigEndian.PutUint64(seg.ID[8:], uint64(i+1))
		l.pieces = append(l.pieces, catalog.Piece{Segment: seg, From: seg.Start, To: seg.Last + 1})
	}
	o := committed(l.options(0, 1<<20))
	release(must(read(s, l.pieces, o)))
	for b.Loop() {
		release(must(s.Read(l.pieces, o)))
	}
}

func TestLookupByTimeNeedsThreeRoundTrips(t *testing.T) {
	withStorage(t, Options{}, func(t *testing.T, s *Storage, store testStore, l *testLog) {
		l.segments(t, s, 5, 200, 1000)
		store.Set(objectstest.Fault{Delay: latency})
		start, ts := time.Now(), l.batches[717].MaxTimestamp()
		found, ok, err := s.OffsetForTimestamp(background, l.pieces, ts, 0)
		want := slices.IndexFunc(l.batches, func(v batch.View) bool { return v.MaxTimestamp() >= ts })
		if n := store.Count(objectstest.Get, ""); !ok || found.Offset != ids.Offset(want) || n != 4 || time.Since(start) != 3*latency {
			t.Errorf("%+v, %v after %d requests in %v, want offset %d", found, err, n, time.Since(start), want)
		}
	})
}

// The cache has room for one block. Each reader must give up its block so that its transaction index can be rebuilt, and then
// waits for that block longer than the grace period.
func TestReaderKeepsItsAbortsWhileItWaitsForABlock(t *testing.T) {
	withStorage(t, Options{CacheBytes: 1, Class: ApacheClass}, func(t *testing.T, s *Storage, store testStore, _ *testLog) {
		var logs []*testLog
		for i := range uint64(6) {
			l := newTestLog(i)
			l.addInTxn(7, 10)
			l.endTxn(7, true)
			l.upload(t, s).NoAborts = false // as in Kafka 3.9, so the index seems lost
			logs = append(logs, l)
		}
		store.Set(objectstest.Fault{Delay: minGrace})
		var readers sync.WaitGroup
		for _, l := range logs {
			readers.Go(func() {
				b, err := read(s, l.pieces, committed(l.options(0, 1<<20)))
				if err != nil || b.End != l.next {
					t.Errorf("the read ends at %d with error %v, want %d", b.End, err, l.next)
				}
				release(b)
			})
		}
		readers.Wait()
	})
}

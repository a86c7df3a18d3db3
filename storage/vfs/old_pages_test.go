package vfs

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// modelDisk has one file. It transfers one read at a time, and the latencies of reads overlap.
type modelDisk struct {
	File
	bytesPerSecond int64
	latency        time.Duration

	mu           sync.Mutex
	cached       map[int64]bool // by readUnit
	idleAt       time.Time
	longestQueue time.Duration
}

type modelFS struct {
	FS
	disk *modelDisk
}

func (m modelFS) OpenFile(string, int) (File, error) { return m.disk, nil }

func newModelDisk(bytesPerSecond int64, latency time.Duration, limit int64) (*modelDisk, *OldPages) {
	d := &modelDisk{bytesPerSecond: bytesPerSecond, latency: latency, cached: map[int64]bool{}}
	return d, newOldPages(modelFS{disk: d}, limit)
}

func (d *modelDisk) Name() string         { return "log" }
func (d *modelDisk) Size() (int64, error) { return 1 << 40, nil }
func (d *modelDisk) Close() error         { return nil }

func (d *modelDisk) Cached(off, n int64) int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	for pos := off; pos < off+n; pos = roundUp(pos+1, readUnit) {
		if !d.cached[pos/readUnit] {
			return pos - off
		}
	}
	return n
}

func (d *modelDisk) mark(off, n int64, cached bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for pos := off; pos < off+n; pos += readUnit {
		d.cached[pos/readUnit] = cached
	}
}

func (d *modelDisk) Forget(off, n int64) error {
	d.mark(off, n, false)
	return nil
}

func (d *modelDisk) Load(off, n int64) {
	d.mu.Lock()
	queue := max(time.Until(d.idleAt), 0) + time.Duration(n*int64(time.Second)/d.bytesPerSecond)
	d.idleAt, d.longestQueue = time.Now().Add(queue), max(d.longestQueue, queue)
	d.mu.Unlock()
	time.Sleep(queue + d.latency)
	d.mark(off, n, true)
}

func TestLoadsFillTheQueueOfADiskForAShortTime(t *testing.T) {
	for _, x := range []struct {
		mibPerSecond, wantMiBPerSecond int64
		latency, wantQueue             time.Duration
	}{
		{30, 29, 0, 34 * time.Millisecond},
		{125, 115, time.Millisecond, queueTime},
		{3000, 2800, 50 * time.Microsecond, queueTime},
		{4000, 1400, 2 * time.Millisecond, queueTime},
		{4000, 330, 10 * time.Millisecond, queueTime},
	} {
		synctest.Test(t, func(t *testing.T) {
			const loads, each = 4, 128 << 20
			disk, old := newModelDisk(x.mibPerSecond<<20, x.latency, 1<<30)
			began := time.Now()
			var all sync.WaitGroup
			for i := range int64(loads) {
				all.Go(func() { old.Load(disk, i*each, each) })
			}
			all.Wait()
			rate := int64(loads * each >> 20 * time.Second / time.Since(began))
			t.Logf("%+v: %d MiB/s, with a queue of %v", x, rate, disk.longestQueue)
			if rate < x.wantMiBPerSecond || disk.longestQueue > x.wantQueue {
				t.Error("the loads are too slow, or the queue is too long")
			}
		})
	}
}

func TestReservedPagesOutlastOtherLoads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, n = 16 << 20, 4 << 20
		disk, old := newModelDisk(1<<30, 0, limit)
		old.Load(disk, 0, n/2) // as the load before it has
		reader := old.Reader(disk, 1<<40)
		reader.Reservation = old.Reserve(n)
		reader.Prepare(0, n)
		reader.Reservation.Loaded()
		others := int64(limit)
		cachedAfter := func(bytes int64) int64 {
			old.Load(disk, others, bytes)
			others += bytes
			return disk.Cached(0, n)
		}
		if got := cachedAfter(3 * limit); got != n {
			t.Errorf("%d reserved bytes are cached", got)
		}
		reader.Reservation.Release()
		if got := cachedAfter(limit / 2); got != n {
			t.Errorf("%d bytes are cached while they are sent", got)
		}
		if got := cachedAfter(limit); got != 0 || old.Reserved() != 0 {
			t.Errorf("%d released bytes are cached, and %d are reserved", got, old.Reserved())
		}
	})
}

func TestReservationsKeepToTheLimitAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, n = 16 << 20, 1 << 20
		disk, old := newModelDisk(1<<30, 0, limit)
		var cached int64
		for off := int64(0); off < 3*limit; off += n {
			reader := old.Reader(disk, 1<<40)
			reader.Reservation = old.Reserve(n)
			reader.Prepare(off, n)
		}
		for off := int64(0); off < 3*limit; off += n {
			cached += disk.Cached(off, n)
		}
		if cached > limit || old.Reserved() < limit/2 {
			t.Errorf("%d bytes are cached, and %d are reserved", cached, old.Reserved())
		}
		time.Sleep(reservationTime + time.Second)
		if old.Reserved() != 0 {
			t.Errorf("%d bytes are reserved for readers that have left", old.Reserved())
		}
	})
}

package faultdisk

import (
	"sync"
	"time"

	"github.com/gregorbroker/gregor/storage/vfs"
)

// minReadTime is the time of the smallest read from a cold disk. Without Fault.ColdLatency, it thus serves 500 reads per second.
const minReadTime = 2 * time.Millisecond

// CachedFor is the time for which a page of a cold disk stays cached, after it was written or has come from the disk.
const CachedFor = 5 * time.Second

// pageCache models the page cache of a disk with Fault.ColdBytesPerSecond. It is empty at first.
type pageCache struct {
	bytesPerSecond int
	latency        time.Duration

	mu      sync.Mutex
	readyAt map[page]time.Time // in the future while the page is in the disk's queue
	idleAt  time.Time          // when the disk has served its queue
}

type page struct {
	file   string
	number int64
}

// each calls f for the pages of [off, off+n), with the lock.
func (c *pageCache) each(file string, off, n int64, f func(page)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for number := off / vfs.BlockSize; n > 0 && number*vfs.BlockSize < off+n; number++ {
		f(page{file, number})
	}
}

// read queues the missing pages of a range, and returns when the whole range is cached.
func (c *pageCache) read(file string, off, n int64) (done time.Time) {
	var began time.Time
	var transfer time.Duration
	c.each(file, off, n, func(p page) {
		if time.Since(c.readyAt[p]) > CachedFor {
			if began.IsZero() {
				began = later(c.idleAt, time.Now())
			}
			transfer += vfs.BlockSize * time.Second / time.Duration(c.bytesPerSecond)
			c.idleAt = began.Add(max(transfer, minReadTime-c.latency))
			c.readyAt[p] = c.idleAt.Add(c.latency)
		}
		done = later(done, c.readyAt[p])
	})
	return done
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// cache returns nil unless the disk is cold.
func (f *file) cache() *pageCache {
	if fault := f.disk.fault.Load(); fault != nil {
		return fault.cache
	}
	return nil
}

// startColdRead returns when the existing part of a range is cached.
func (f *file) startColdRead(c *pageCache, off, n int64) time.Time {
	size, _ := f.f.Size() // the read itself reports the error
	return c.read(f.Name(), off, min(n, size-off))
}

// awaitPages waits until a range is cached, the fault ends or the node crashes.
func (f *file) awaitPages(off, n int64) {
	fault := f.disk.fault.Load()
	if fault == nil || fault.cache == nil {
		return
	}
	if wait := time.Until(f.startColdRead(fault.cache, off, n)); wait > 0 {
		select {
		case <-time.After(wait):
		case <-fault.ended:
		case <-f.mount.crashed:
		}
	}
}

func (f *file) StartRead(off, n int64) {
	if c := f.cache(); c != nil {
		f.startColdRead(c, off, n)
		return
	}
	f.f.StartRead(off, n)
}

func (f *file) Load(off, n int64) {
	if f.cache() != nil {
		f.awaitPages(off, n)
		return
	}
	f.f.Load(off, n)
}

func (f *file) Cached(off, n int64) int64 {
	c := f.cache()
	if c == nil {
		return f.f.Cached(off, n)
	}
	cached, now := n, time.Now()
	c.each(f.Name(), off, n, func(p page) {
		if age := now.Sub(c.readyAt[p]); age < 0 || age > CachedFor {
			cached = min(cached, max(p.number*vfs.BlockSize-off, 0))
		}
	})
	return cached
}

func (f *file) IsResident(off, n int64) bool {
	if f.cache() == nil {
		return f.f.IsResident(off, n)
	}
	return f.Cached(off, n) == n
}

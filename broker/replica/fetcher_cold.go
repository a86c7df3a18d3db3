package replica

import (
	"slices"
	"sync"
)

// A partition is cold if its log must first be opened, or if its files must be created or loaded before an append. This takes
// from 0.1 ms to several ms, and all other partitions of the fetcher wait meanwhile, with their producers. So only a few cold
// partitions are handled between two requests. The others wait in a queue, outside the fetch session.
const (
	maxColdPerRequest = 64
	// openParallel is the number of logs that a fetcher opens in parallel. Opening mostly waits for reads of the disk.
	openParallel = 16
)

// postpone reports whether a cold partition must wait, and queues it if so. A partition that comes from the queue
// does not wait again for the same step.
func (f *fetcher) postpone(fp *fetchedPartition) bool {
	if f.coldSteps++; fp.waited || f.coldSteps <= maxColdPerRequest {
		fp.waited = false
		return false
	}
	f.cold = append(f.cold, fp)
	f.exclude(fp)
	return true
}

// resumeCold adds the partitions that have waited longest to the next request.
func (f *fetcher) resumeCold() {
	f.coldSteps = 0
	n := min(len(f.cold), maxColdPerRequest)
	for _, fp := range f.cold[:n] {
		if !fp.removed.Load() {
			fp.waited, f.named[fp.key] = true, fp
		}
	}
	if f.cold = f.cold[n:]; len(f.cold) == 0 {
		f.cold = nil
	}
}

// openLogs opens the logs of the partitions in parallel if there are many. It returns the partitions that were not postponed.
func (f *fetcher) openLogs(named []*fetchedPartition) []*fetchedPartition {
	var closed []*Partition
	named = slices.DeleteFunc(named, func(fp *fetchedPartition) bool {
		if fp.positioned || fp.p.log.Load() != nil {
			return false
		}
		if f.postpone(fp) {
			return true
		}
		closed = append(closed, fp.p)
		return false
	})
	f.coldSteps = 0
	if len(closed) < 2*openParallel {
		return named
	}
	var all sync.WaitGroup
	for share := range slices.Chunk(closed, len(closed)/openParallel) {
		all.Go(func() {
			for _, p := range share {
				_, _ = p.opened() // beginFollowing tries again and reports the error
			}
		})
	}
	all.Wait()
	return named
}

// coldForAppend reports whether an append to the partition would first have to create or load files.
func (p *Partition) coldForAppend() bool {
	log := p.log.Load()
	return log != nil && !log.ReadyForAppend()
}

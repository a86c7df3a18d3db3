package follower

import (
	"slices"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// A partition is cold if its log must first be opened, or if its files must be created or loaded before an append. This takes
// from 0.1 ms to several ms, and all other partitions of the fetcher wait meanwhile, with their producers. So only a few cold
// partitions are handled between two requests, and none for which coldJob.isSlow is true. The others leave the
// fetch session, and are handled in the background.
const (
	maxColdPerRequest = 64
	// openParallel is the number of logs that the fetchers of one leader and disk open in parallel. Opening mostly waits for reads of the disk.
	openParallel = 16
)

// coldPoll limits the wait of a request while partitions are in the queue, because Apache Kafka ignores Peer.Hurry.
const coldPoll = 5 * time.Millisecond

// coldJob opens the log of a partition, and appends its fetched records if there are any.
type coldJob struct {
	fp                      *fetchedPartition
	records                 []byte
	highWatermark, logStart ids.Offset
	arrival                 int64
	err                     error
}

// isSlow reports whether even one such job would delay the other partitions too much.
func (j *coldJob) isSlow() bool {
	if j.records == nil {
		return j.fp.AwaitsRemoval()
	}
	return j.fp.Log().AppendNeedsDisk()
}

// coldQueue has the cold partitions of a fetcher.
type coldQueue struct {
	steps   int       // cold partitions that were met while this request was built or its response was handled
	waiting []coldJob // not started yet
	running int       // jobs that were started, and whose result is not applied
	bytes   int       // of the records in all jobs
}

func (q *coldQueue) busy() bool { return len(q.waiting)+q.running > 0 }

// postpone reports whether a job is left to the background, and queues it if so. The queue keeps about one response in memory.
func (f *fetcher) postpone(job coldJob) bool {
	q := &f.cold
	q.steps++
	appends := job.records != nil
	if appends && q.bytes > int(f.m.Config().Int(prop.ReplicaFetchResponseMaxBytes)) {
		return false
	}
	if q.steps <= maxColdPerRequest && !job.isSlow() {
		return false
	}
	job.records = slices.Clone(job.records)
	q.waiting, q.bytes = append(q.waiting, job), q.bytes+len(job.records)
	f.exclude(job.fp)
	return true
}

// startCold runs the queued jobs, unless others are running. It calls done after the last one.
func (f *fetcher) startCold(done func()) {
	jobs := f.cold.waiting
	if f.cold.running > 0 || len(jobs) == 0 {
		return
	}
	f.cold.waiting, f.cold.running = nil, len(jobs)
	f.m.Go(func() {
		for some := range slices.Chunk(jobs, maxColdPerRequest) {
			if f.m.Context.Err() != nil {
				return
			}
			f.runCold(some)
			f.mu.Lock()
			f.warmed = append(f.warmed, some...)
			f.mu.Unlock()
			clear(some)
		}
		done()
	})
}

func (f *fetcher) runCold(jobs []coldJob) {
	var closed []*fetchedPartition
	for _, j := range jobs {
		if j.records == nil && !j.fp.Removed.Load() {
			closed = append(closed, j.fp)
		}
	}
	f.openTogether(closed)
	for i, j := range jobs {
		switch {
		case j.fp.Removed.Load():
		case j.records == nil:
			_, jobs[i].err = j.fp.BeginFollowing()
		default:
			_, jobs[i].err = j.fp.Replicate(j.records, j.highWatermark, j.logStart, j.arrival)
		}
	}
}

// resumeCold adds the partitions whose job has ended to the next request.
func (f *fetcher) resumeCold() {
	if f.cold.steps = 0; f.cold.running == 0 {
		return
	}
	f.mu.Lock()
	jobs := f.warmed
	f.warmed = nil
	f.mu.Unlock()
	f.cold.running -= len(jobs)
	for _, j := range jobs {
		f.cold.bytes -= len(j.records)
		switch {
		case j.fp.Removed.Load():
		case j.err != nil:
			f.retryLater(j.fp, j.err)
		default:
			j.fp.positioned, f.named[j.fp.key] = false, j.fp
		}
	}
}

// openLogs returns the partitions that were not postponed, and begins to open their logs.
func (f *fetcher) openLogs(named []*fetchedPartition) []*fetchedPartition {
	var closed []*fetchedPartition
	named = slices.DeleteFunc(named, func(fp *fetchedPartition) bool {
		if fp.positioned || fp.Log() != nil {
			return false
		}
		if f.postpone(coldJob{fp: fp}) {
			return true
		}
		closed = append(closed, fp)
		return false
	})
	f.cold.steps = 0
	f.openTogether(closed)
	return named
}

// openTogether opens logs in parallel if there are many.
func (f *fetcher) openTogether(closed []*fetchedPartition) {
	parallel := openParallel / int(f.m.perLeader.Load())
	if parallel < 2 || len(closed) < 2*parallel {
		return
	}
	var all sync.WaitGroup
	for share := range slices.Chunk(closed, len(closed)/parallel) {
		all.Go(func() {
			for _, fp := range share {
				_, _ = fp.Open() // BeginFollowing tries again and reports the error
			}
		})
	}
	all.Wait()
}

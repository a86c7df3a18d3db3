package disks

import (
	"sync"

	"github.com/gregorbroker/gregor/broker/replica/workers"
)

// MaxParallelFlushes is the number of flushes that run at a time on one disk. The kernel combines their commits of the
// journal and their flushes of the disk's cache. Each of them occupies a thread.
const MaxParallelFlushes = 32

// maxParallelLoads is the number of loads that run at a time on one disk.
const maxParallelLoads = 4

// QueueFlush runs a job in the background, together with the other flushes of the disk.
func (d *Disk) QueueFlush(job func()) { d.flushes.add(d.workers, MaxParallelFlushes, job) }

// QueueLoad runs a job in the background that reads old records into the page cache.
func (d *Disk) QueueLoad(job func()) { d.loads.add(d.workers, maxParallelLoads, job) }

// RunningLoads returns the number of jobs of QueueLoad that have a goroutine.
func (d *Disk) RunningLoads() int { return d.loads.running() }

// jobQueue has the jobs of one kind that wait for a disk. It has no goroutine while it is empty.
type jobQueue struct {
	mu      sync.Mutex // no other lock is acquired while mu is held
	jobs    []func()
	workers int
	closed  bool
}

// add runs a job in the background, on one of at most maxWorkers goroutines. The job is dropped if the workers stop.
func (q *jobQueue) add(group *workers.Group, maxWorkers int, job func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}
	q.jobs = append(q.jobs, job)
	if q.workers < maxWorkers {
		q.workers++
		group.Schedule(q.work)
	}
}

// running returns the number of jobs that have a goroutine.
func (q *jobQueue) running() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.workers
}

// waiting returns the number of jobs that have not begun.
func (q *jobQueue) waiting() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.jobs)
}

func (q *jobQueue) work() {
	for job := q.next(); job != nil; job = q.next() {
		job()
	}
}

// next removes the oldest job. If there is none, it returns nil, and the worker must end.
func (q *jobQueue) next() (job func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.jobs) == 0 {
		q.jobs = nil
		q.workers--
		return nil
	}
	job, q.jobs[0] = q.jobs[0], nil
	q.jobs = q.jobs[1:]
	return job
}

// close drops the jobs that have not begun. No worker starts afterwards.
func (q *jobQueue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.jobs, q.closed = nil, true
}

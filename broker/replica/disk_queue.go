package replica

import "sync"

// diskQueue has the jobs of one kind that wait for a disk. It has no goroutine while it is empty.
type diskQueue struct {
	mu      sync.Mutex // no other lock is acquired while mu is held
	jobs    []func()
	workers int
	closed  bool
}

// queuesOf returns the disk whose queues run the jobs of the partition's open log.
func (ds *Disks) queuesOf(p *Partition) *disk {
	if d := p.home.Load(); d != nil {
		return d
	}
	return ds.all[0] // a directory without an id
}

// add runs a job in the background, on one of at most maxWorkers goroutines. The job is dropped if the manager stops.
func (q *diskQueue) add(m *Manager, maxWorkers int, job func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}
	q.jobs = append(q.jobs, job)
	if q.workers < maxWorkers {
		q.workers++
		m.workers.Schedule(q.work)
	}
}

// running returns the number of jobs that have a goroutine.
func (q *diskQueue) running() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.workers
}

func (q *diskQueue) work() {
	for job := q.next(); job != nil; job = q.next() {
		job()
	}
}

// next removes the oldest job. If there is none, it returns nil, and the worker must end.
func (q *diskQueue) next() (job func()) {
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
func (q *diskQueue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.jobs, q.closed = nil, true
}

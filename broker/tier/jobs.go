package tier

import (
	"errors"
	"math/rand/v2"
	"time"

	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// pool runs jobs in the order of their arrival. It has no goroutine while it has no job.
type pool struct {
	*env
	size    prop.Int
	queue   []*job
	workers int
}

type pools struct {
	followers, copies, expiry pool
	resumes                   pool // of its own, because producers wait for it
}

func newPools(e *env) pools {
	return pools{
		followers: pool{env: e, size: prop.RemoteLogManagerFollowerThreadPoolSize},
		copies:    pool{env: e, size: prop.RemoteLogManagerCopierThreadPoolSize},
		expiry:    pool{env: e, size: prop.RemoteLogManagerExpirationThreadPoolSize},
		resumes:   pool{env: e, size: prop.RemoteLogReaderThreads},
	}
}

func (p *pool) maxWorkers() int { return int(p.o.Config().Int(p.size)) }

// job is one kind of work for one partition. It never runs twice at the same time.
type job struct {
	pool *pool
	run  func() error // is called without mu
	outcome

	queued, running bool
	again           bool // it was scheduled while it ran
	ended           bool
	failures, waits int           // results in a row that were errors, and errLater
	leastPause      time.Duration // after a failure
	retry           *time.Timer   // set during the pause after a failure
}

func newJob(p *pool, a *activity, of catalog.Partition, run func() error) job {
	return job{pool: p, run: run, outcome: outcome{activity: a, partition: of.TopicPartition}}
}

// errLater makes a job run again after a pause, or at its next event, without a report.
var errLater = errors.New("not yet possible")

// schedule makes a job run soon, unless it pauses after a failure. The caller holds mu.
func (j *job) schedule() {
	j.again = j.running
	pausesAfterFailure := j.retry != nil && j.waits == 0
	if j.running || j.queued || j.ended || pausesAfterFailure {
		return
	}
	if j.retry != nil {
		j.retry.Stop()
		j.retry = nil
	}
	p := j.pool
	j.queued = true
	p.queue = append(p.queue, j)
	if p.workers < p.maxWorkers() {
		p.workers++
		p.spawn(p.work)
	}
}

func (p *pool) work() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.queue) > 0 && p.ctx.Err() == nil && p.workers <= p.maxWorkers() {
		j := p.queue[0]
		p.queue[0], p.queue = nil, p.queue[1:]
		j.queued = false
		if j.ended {
			continue
		}
		j.running = true
		p.mu.Unlock()
		err := j.run()
		p.mu.Lock()
		j.running = false
		j.finish(err)
	}
	p.workers--
}

func (j *job) finish(err error) {
	p := j.pool
	if j.ended || p.ctx.Err() != nil {
		return
	}
	var pause time.Duration
	switch {
	case errors.Is(err, errLater):
		j.waits++
		pause = backoff.Delay(firstPause, p.interval(), j.waits)
	case err != nil:
		j.failures, j.waits = j.failures+1, 0
		pause = max(p.pauseAfter(j.failures), j.leastPause)
		j.report(err)
	default:
		j.reset()
	}
	if j.again && (err == nil || j.waits > 0) {
		j.schedule()
		return
	}
	if err == nil {
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(pause, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if j.retry == timer {
			j.retry = nil
			j.schedule()
		}
	})
	j.retry = timer
}

func (p *pool) pauseAfter(failures int) time.Duration {
	v := p.o.Config()
	first := v.Time(prop.RemoteLogManagerTaskRetryBackoffMs, time.Millisecond)
	longest := v.Time(prop.RemoteLogManagerTaskRetryBackoffMaxMs, time.Millisecond)
	d := backoff.Delay(first, longest, failures)
	return d - time.Duration(float64(d)*v.Double(prop.RemoteLogManagerTaskRetryJitter)*rand.Float64())
}

// reset ends the pause of a job, and forgets its failures.
func (j *job) reset() {
	if j.retry != nil {
		j.retry.Stop()
	}
	j.retry, j.failures, j.waits = nil, 0, 0
	j.report(nil)
}

// end keeps a job from running again. The caller holds mu.
func (j *job) end() {
	j.ended = true
	j.reset()
}

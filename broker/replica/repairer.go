package replica

import (
	"slices"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/internal/backoff"
)

// repairer runs a repair for each queued partition, and repeats it until it is done. A partition is queued whenever its
// log finds a defect, or a request meets one.
type repairer struct {
	m    *Manager
	wake chan struct{} // capacity 1

	mu    sync.Mutex // guards queue; no other lock is acquired while mu is held
	queue []*Partition
}

const (
	// repairPause is the time between two rounds of repairs. It is needed because every read of a damaged
	// batch requests another round.
	repairPause = time.Second
	// repairRetry is the longest time after which a failed repair is repeated. A replica that has just started may
	// not know yet which records the leader has deleted.
	repairRetry = 10 * time.Second
)

func newRepairer(m *Manager) *repairer { return &repairer{m: m, wake: make(chan struct{}, 1)} }

func (r *repairer) enqueue(p *Partition) {
	if r.m.opts.DialBroker == nil {
		return
	}
	r.mu.Lock()
	if !slices.Contains(r.queue, p) {
		r.queue = append(r.queue, p)
	}
	r.mu.Unlock()
	select {
	case r.wake <- struct{}{}:
	default: // a wake-up is pending already
	}
}

func (p *Partition) requestRepair() { p.m.repairer.enqueue(p) }

// run repairs the queued partitions until the manager stops.
func (r *repairer) run() {
	var failed []*Partition
	for rounds := 0; !r.m.workers.Stopping(); {
		wait := time.Duration(0) // no limit
		if rounds++; len(failed) > 0 {
			wait = backoff.Delay(repairPause/4, repairRetry, rounds)
		} else {
			rounds = 0
		}
		r.m.opts.Tasks.Sleep(r.m.workers.Stopped(), r.wake, wait)
		r.mu.Lock()
		queue := r.queue
		r.queue = nil
		r.mu.Unlock()
		for _, p := range failed {
			if !slices.Contains(queue, p) {
				queue = append(queue, p)
			}
		}
		r.m.work.repairs.Begin(0)
		failed = slices.DeleteFunc(queue, func(p *Partition) bool {
			attempt := repair{ctx: r.m.workers.Context(), p: p, state: &p.integrity}
			done, _ := unlessOffline(p, attempt.run)
			if !done {
				r.m.work.repairs.Fail()
			}
			return done || p.offline.Load()
		})
		if len(failed) == 0 {
			r.m.work.repairs.Finish()
		}
		r.m.opts.Tasks.Sleep(r.m.workers.Stopped(), nil, repairPause)
	}
}

package nodes

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/node/inprocess"
)

// progress is one thing that must not stop, such as the writes to a partition or the commits of a group.
type progress struct {
	name       string
	controller bool         // it needs the active controller
	healthy    bool         // it may need every node that runs
	store      bool         // it needs the object store
	behind     func() bool  // reports whether it needs the store now; may be nil
	copies     bool         // it is that of the copies to the store, for which no client waits
	broker     int          // the only broker that it needs; 0 if other brokers can take the place of any one
	begun      atomic.Int64 // when the latest successful operation began
}

func (p *progress) mark(begun int64) {
	for old := p.begun.Load(); begun > old && !p.begun.CompareAndSwap(old, begun); old = p.begun.Load() {
	}
}

// watch adds a progress to those that the run waits for. Only the function that starts a workload may call it.
func (r *run) watch(p *progress) *progress {
	r.watched = append(r.watched, p)
	return p
}

// A scope selects what must go on during a fault.
type scope func(*progress) bool

func everything(*progress) bool          { return true }
func withoutController(p *progress) bool { return !p.controller }
func withoutStore(p *progress) bool      { return !p.store && (p.behind == nil || !p.behind()) }
func otherBrokers(p *progress) bool      { return p.broker != 0 }

// goesOn returns a function that waits until everything in the scope has completed an operation that began after the
// call. It leaves out what needs a broker that is sick or down. A cluster without redundancy need not go on during a fault.
func (r *run) goesOn(in scope) func() error {
	return func() error {
		if r.refill(); r.struck && !r.redundant() {
			return r.outlastSession()
		}
		since := r.now()
		return r.await("progress", func(context.Context) (left int, err error) {
			var names []string
			for _, p := range r.watched {
				excused := p.healthy && r.sick != 0 || p.broker != 0 && (p.broker == r.sick || p.broker == r.alsoSick || r.cluster.Err(p.broker) != nil)
				if !excused && p.begun.Load() < since && in(p) {
					if left++; left <= 8 {
						names = append(names, p.name)
					}
				}
			}
			if left > 0 {
				err = fmt.Errorf("%d stand still, such as %q", left, names)
			}
			return left, err
		})
	}
}

// await calls f until it returns no error. The number that f returns says how much is left to do; 0 means that f does not
// know. await fails if that number has not fallen for r.patience, or if a node ends without cause.
func (r *run) await(what string, f func(context.Context) (left int, err error)) error {
	running := func() time.Duration {
		return time.Duration(r.stalls.Running(time.Now().UnixMicro())) * time.Microsecond
	}
	least, changed := math.MaxInt, running()
	for attempt := 1; ; attempt++ {
		// Short attempts get past a broker that does not answer, and long ones succeed on a slow machine.
		ctx, cancel := context.WithTimeout(context.Background(), r.timeout*time.Duration(1+(attempt-1)%4))
		left, err := f(ctx)
		cancel()
		if err == nil {
			return nil
		}
		if err := r.checkNodes(); err != nil {
			return err
		}
		if left > 0 && left < least {
			least, changed = left, running()
		} else if running()-changed > r.patience {
			return fmt.Errorf("hang: waited %v for %s: %w", r.patience, what, err)
		}
		r.pause(context.Background(), time.Duration(min(attempt, 10))*10*time.Millisecond)
	}
}

// retry is await for a function that cannot say how much is left.
func (r *run) retry(what string, f func(context.Context) error) error {
	return r.await(what, func(ctx context.Context) (int, error) { return 0, f(ctx) })
}

// join waits for goroutines.
func (r *run) join(what string, wg *sync.WaitGroup) error {
	done := make(chan struct{})
	go func() {
		wg.Wait()
		close(done)
	}()
	return r.await(what, func(ctx context.Context) (int, error) {
		select {
		case <-done:
			return 0, nil
		case <-ctx.Done():
			n := int(r.unanswered.Load())
			return n, fmt.Errorf("they still run, and %d records have no answer", n)
		}
	})
}

func (r *run) checkNodes() error {
	for _, id := range r.cluster.IDs() {
		if err := r.cluster.Err(id); err != nil && !errors.Is(err, inprocess.ErrStopped) && !slices.Contains(r.mayEnd, id) {
			return fmt.Errorf("node-ended: node %d: %w", id, err)
		}
	}
	return nil
}

// takeHold returns the time by which the present fault is prolonged. Only its first wait gets it.
func (r *run) takeHold() (d time.Duration) {
	d, r.hold = r.hold, 0
	return d
}

// linger lets a fault last for a moment, so that it meets operations in every state.
func (r *run) linger() error {
	time.Sleep(r.timeout/3 + r.takeHold())
	return nil
}

// outlastSession lets a fault last until the controller may have fenced a broker.
func (r *run) outlastSession() error {
	time.Sleep(r.session()*5/4 + r.takeHold())
	return nil
}

// getsPast returns a function that waits until everything goes on without the sick part. A long step then remains, and
// everything must still go on: meanwhile a deposed leader is asked, and the logs are compacted without the absent replica.
func (r *run) getsPast(s step) func() error {
	if !s.long {
		return r.goesOn(everything)
	}
	return func() error { return inOrder(r.goesOn(everything), r.outlastSession, r.goesOn(everything)) }
}

// every calls f again and again, with a pause, until ctx ends. The calls have short and long timeouts in turn.
func (r *run) every(ctx context.Context, pause time.Duration, f func(context.Context)) {
	for n := 0; ctx.Err() == nil; r.rest(ctx, pause) {
		n++
		once, cancel := context.WithTimeout(ctx, 2*r.timeout<<(n%3))
		f(once)
		cancel()
	}
}

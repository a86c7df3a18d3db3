package sharegroup

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// storingCoordinator has the faults of a coordinator, and the real store.
type storingCoordinator struct {
	*coordinator
	store  *deliverystate.Store
	offset ids.Offset
}

func newStoringCoordinator(rng *rand.Rand) *storingCoordinator {
	c := &storingCoordinator{coordinator: newCoordinator(rng), store: deliverystate.NewStore(20)}
	c.commit(c.store.Initialize(testKey, deliverystate.State{StateEpoch: 0, StartOffset: 0}, 0, 0))
	return c
}

func (c *storingCoordinator) commit(d deliverystate.Decision) (deliverystate.State, *kerr.Error) {
	for _, r := range d.Records {
		c.offset++
		if err := c.store.Replay(c.offset, r.Key, r.Value); err != nil {
			panic(err)
		}
	}
	return d.State, d.Err
}

func (c *storingCoordinator) Read(k deliverystate.Key, leader ids.LeaderEpoch, done func(deliverystate.State, *kerr.Error)) {
	c.enqueue(func() { done(c.commit(c.store.Read(k, leader, 0))) })
}

func (c *storingCoordinator) Load(k deliverystate.Key, leader ids.LeaderEpoch, _ deliverystate.Epochs, done func(deliverystate.State, *kerr.Error)) {
	c.Read(k, leader, done)
}

func (c *storingCoordinator) Write(k deliverystate.Key, s deliverystate.State, done func(*kerr.Error)) {
	c.enqueue(func() {
		c.mu.Lock()
		isRefused, isUnanswered := c.faults && c.rng.IntN(5) == 0, c.faults && c.rng.IntN(5) == 0
		c.mu.Unlock()
		err := kerr.CoordinatorNotAvailable
		if !isRefused {
			_, err = c.commit(c.store.Write(k, s, 0))
		}
		if err == nil && isUnanswered {
			err = kerr.RequestTimedOut
		}
		done(err)
	})
}

// redriven is a group without dead letters whose jobs are rejected and redriven, while leaders change and writes fail.
type redriven struct {
	*testing.T
	rng      *rand.Rand
	states   *storingCoordinator
	service  *Service
	epoch    ids.LeaderEpoch
	accepted map[ids.Offset]bool // false if the result of the acknowledgement is not known
}

const redrivenJobs = 300

func (r *redriven) elect() {
	if r.service != nil {
		r.service.Stop()
	}
	r.epoch++
	r.service = New(Options{
		States: r.states, Changed: func(deliverystate.Key) {}, MaxSessions: 10, Now: time.Now, Clock: func() int64 { return time.Now().UnixMilli() },
		Settings: func(string) Settings {
			return Settings{Settings: window.Settings{LockMs: 1000, MaxDeliveries: 1000, MaxRecords: 50}}
		},
		LogEpochs: func(deliverystate.Key, ids.LeaderEpoch) (deliverystate.Epochs, error) { return nil, nil },
	})
	if _, err := r.service.Open(&SessionRequest{Group: "g", Member: "m", Conn: &testConn{}}); err != nil {
		r.Fatal(err)
	}
}

func (r *redriven) work(kind int8) {
	read := func(from, to ids.Offset) (part LogPart, _ error) {
		for o := from; o < min(to, redrivenJobs); o++ {
			part.Batches = append(part.Batches, window.Batch{First: o, Last: o})
		}
		return part, nil
	}
	p := r.service.Partition(testKey, r.epoch)
	p.Admit("m", false)
	got, _, _ := p.Acquire(&window.Request{Member: "m", MaxRecords: 5, BatchSize: 5, Now: time.Now().UnixMilli()}, read, nil)
	for _, g := range got {
		done := make(chan error, 1)
		p.Acknowledge("m", []window.Ack{{First: g.First, Last: g.Last, Types: []int8{kind}}}, func(err error) { done <- err })
		err := <-done
		for o := g.First; o <= g.Last; o++ {
			if r.accepted[o] {
				r.Fatalf("job %d runs again", o)
			}
			if kind == window.Accept {
				r.accepted[o] = err == nil
			}
		}
	}
	time.Sleep(20 * time.Millisecond)
}

// redrive returns all dropped jobs. Like the command, it reads them from the coordinator. It does not wait for the write.
func (r *redriven) redrive() {
	read := make(chan failures.State, 1)
	r.states.Read(testKey, ids.NoEpoch, func(s deliverystate.State, _ *kerr.Error) { read <- s.Failures })
	f := <-read
	for o, isCertain := range r.accepted {
		if isCertain { // a rejection that has seemed to fail may be stored
			f.Dropped.Remove(o, o)
		}
	}
	r.service.Redrive(testKey, r.epoch, &failures.Change{After: f.Redrive, Number: 1 + r.rng.Int64(), Step: failures.Step{Jobs: f.Dropped}}, func(error) {})
}

func TestRedrivesLoseAndRepeatNoJob(t *testing.T) {
	for seed := range uint64(10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &redriven{T: t, rng: rand.New(rand.NewPCG(seed, 1)), states: newStoringCoordinator(rand.New(rand.NewPCG(seed, 2))), accepted: map[ids.Offset]bool{}}
				r.states.faults, r.states.delay = true, 3*time.Millisecond
				r.elect()
				for range 400 {
					switch n := r.rng.IntN(20); {
					case n == 0:
						r.elect()
					case n < 4:
						r.redrive()
					default:
						r.work([]int8{window.Accept, window.Reject, window.Reject, window.Release}[n%4])
					}
				}
				r.states.mu.Lock()
				r.states.faults = false
				r.states.mu.Unlock()
				for range redrivenJobs {
					r.redrive()
					r.work(window.Accept)
				}
				if len(r.accepted) != redrivenJobs {
					t.Errorf("%d of %d jobs were accepted", len(r.accepted), redrivenJobs)
				}
				r.service.Stop()
				time.Sleep(time.Minute) // all timers fire
			})
		})
	}
}

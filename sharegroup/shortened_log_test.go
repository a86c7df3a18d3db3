package sharegroup

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/groupcoord/claims"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// storedStates is a deliverystate.Persister with a real store.
type storedStates struct {
	deliverystate.Persister // nil: share partitions only call the methods below

	mu    sync.Mutex
	store *deliverystate.Store
	end   ids.Offset
}

func (c *storedStates) do(decide func() deliverystate.Decision, done func(deliverystate.State, *kerr.Error)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	d := decide()
	for _, r := range d.Records {
		if err := c.store.Replay(c.end, r.Key, r.Value); err != nil {
			panic(err)
		}
		c.end++
	}
	go done(d.State, d.Err)
}

func (c *storedStates) Load(k deliverystate.Key, leader ids.LeaderEpoch, log deliverystate.Epochs, done func(deliverystate.State, *kerr.Error)) {
	c.do(func() deliverystate.Decision { return c.store.Load(k, leader, log, 0) }, done)
}

func (c *storedStates) Write(k deliverystate.Key, s deliverystate.State, done func(*kerr.Error)) {
	c.do(func() deliverystate.Decision { return c.store.Write(k, s, 0) }, func(_ deliverystate.State, err *kerr.Error) { done(err) })
}

// job is a record with an identity that does not depend on its offset.
type job struct {
	epoch  ids.LeaderEpoch
	offset ids.Offset
}

// queueLeader is a broker that leads the partition in one epoch.
type queueLeader struct {
	*Service
	epoch ids.LeaderEpoch
	start ids.Offset // of the epoch
	log   []job
}

func (l *queueLeader) produce(count int) {
	for range count {
		l.log = append(l.log, job{l.epoch, ids.Offset(len(l.log))})
	}
}

func (l *queueLeader) epochs(deliverystate.Key, ids.LeaderEpoch) (h deliverystate.Epochs, _ error) {
	for _, j := range l.log[:l.start] {
		if j.epoch != h.Latest().Leader {
			h = append(h, deliverystate.Epoch{Leader: j.epoch, Start: j.offset})
		}
	}
	return append(h, deliverystate.Epoch{Leader: l.epoch, Start: l.start}), nil
}

func (l *queueLeader) read(from, to ids.Offset) (r LogPart, _ error) {
	for o := from; o < min(to, ids.Offset(len(l.log))); o++ {
		r.Batches = append(r.Batches, window.Batch{First: o, Last: o})
	}
	return r, nil
}

func (l *queueLeader) load() *Partition {
	p := l.Partition(testKey, l.epoch)
	synctest.Wait()
	return p
}

// poll returns the jobs that the worker gets.
func (l *queueLeader) poll(count int32) (jobs []job) {
	got, _, _ := l.load().Acquire(&window.Request{Member: "m", MaxRecords: count, Round: window.AnyRound, Now: l.Clock()}, l.read, nil)
	for _, g := range got {
		jobs = append(jobs, l.log[g.First:g.Last+1]...)
	}
	return jobs
}

func (l *queueLeader) answer(j job, kind int8) error {
	done := make(chan error, 1)
	l.load().Acknowledge("m", []window.Ack{{First: j.offset, Last: j.offset, Types: []int8{kind}}}, func(err error) { done <- err })
	return <-done
}

func (l *queueLeader) claim(op claims.Op, c claims.Claim) claims.Status {
	done := make(chan claims.Reply, 1)
	l.HandleClaim(claims.Request{Op: op, Key: testKey, Claim: c}, l.epoch, func(a claims.Reply) { done <- a })
	return (<-done).Status
}

// shortenedQueue is a queue whose leaders may lack records.
type shortenedQueue struct {
	t       *testing.T
	states  *storedStates
	leaders []*queueLeader

	mu     sync.Mutex
	claims []claims.Claim // that the group's coordinator lists
}

func newShortenedQueue(t *testing.T) *shortenedQueue {
	c := &storedStates{store: deliverystate.NewStore(5)}
	c.do(func() deliverystate.Decision {
		return c.store.Initialize(testKey, deliverystate.State{StateEpoch: 0, StartOffset: 0}, 0, 0)
	}, func(deliverystate.State, *kerr.Error) {})
	return &shortenedQueue{t: t, states: c}
}

func (q *shortenedQueue) elect(log []job) *queueLeader {
	l := &queueLeader{epoch: ids.LeaderEpoch(len(q.leaders)), start: ids.Offset(len(log)), log: slices.Clone(log)}
	settings := Settings{Settings: window.Settings{LockMs: 1000, MaxDeliveries: 10_000, MaxRecords: 1000, Transactions: true}}
	l.Service = New(Options{
		States: q.states, LogEpochs: l.epochs, Coordinators: q.listClaims, Settings: func(string) Settings { return settings },
		Changed: func(deliverystate.Key) {}, MaxSessions: 1, Clock: func() int64 { return time.Now().UnixMilli() },
	})
	if _, err := l.Open(&SessionRequest{Group: "g", Member: "m", Conn: &testConn{}}); err != nil {
		q.t.Fatal(err)
	}
	q.t.Cleanup(l.Stop)
	q.leaders = append(q.leaders, l)
	return l
}

func (q *shortenedQueue) listClaims(_ claims.Request, done func(claims.Reply)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	go done(claims.Reply{Status: claims.Done, Claims: q.claims})
}

func (q *shortenedQueue) setClaims(list ...claims.Claim) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.claims = list
}

// A new leader has the whole log, a part of it, or the log of any earlier leader. Some leaders get no worker, some crash
// after their load, and deposed ones still store acknowledgements. In the end a worker must have accepted every job of
// the log. While all elections are clean, no accepted job may return.
func TestShortenedLogsSkipNoJob(t *testing.T) {
	for seed := range uint64(100) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { shortenLogs(t, rand.New(rand.NewPCG(seed, 0)), seed%4) })
		})
	}
}

// shortenLogs draws clean elections. From the kind 1 on it also draws lost tails, and from 2 on the logs of earlier leaders.
func shortenLogs(t *testing.T, rng *rand.Rand, kind uint64) {
	q, accepted := newShortenedQueue(t), map[job]bool{}
	work := func(l *queueLeader, jobs []job) {
		for _, j := range jobs {
			if rng.IntN(8) == 0 {
				_ = l.answer(j, window.Release)
			} else if rng.IntN(8) > 0 && l.answer(j, window.Accept) == nil {
				accepted[j] = true
			}
		}
	}
	poll := func(l *queueLeader) []job {
		jobs := l.poll(1 + rng.Int32N(30))
		if kind < 2 && slices.ContainsFunc(jobs, func(j job) bool { return accepted[j] }) {
			t.Fatalf("the leader of epoch %d delivers an accepted job among %v", l.epoch, jobs)
		}
		return jobs
	}
	l := q.elect(nil)
	for range 8 {
		l.produce(rng.IntN(3) * rng.IntN(20))
		var running []job
		for range rng.IntN(4) {
			work(l, running)
			running = poll(l)
		}
		former, log := l, l.log
		if kind >= 2 && rng.IntN(3) == 0 {
			log = q.leaders[rng.IntN(len(q.leaders))].log
		}
		if kind >= 1 && rng.IntN(2) == 0 {
			log = log[:rng.IntN(len(log)+1)]
		}
		if l = q.elect(log); rng.IntN(2) == 0 {
			l.load()
		}
		work(former, running)
	}
	l.produce(50)
	for range 100 {
		work(l, poll(l))
		time.Sleep(time.Second)
	}
	for _, j := range l.log {
		if !accepted[j] {
			t.Fatalf("the job %+v was skipped", j)
		}
	}
}

func TestClaimOfLostJobsAcceptsNoNewOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newShortenedQueue(t)
		l := q.elect(nil)
		l.produce(4)
		l.poll(4)
		c := claims.Claim{ID: 7, Ranges: claims.Ranges{{First: 0, Last: 3}}}
		if l.claim(claims.Hold, c) != claims.Done {
			t.Fatal("the claim was not confirmed")
		}
		q.setClaims(c)
		for range 2 {
			l = q.elect(l.log[:2])
			l.produce(2)
			l.poll(4)
		}
		if l.claim(claims.Commit, c) != claims.Done {
			t.Fatal("the claim was not settled")
		}
		q.setClaims()
		time.Sleep(2 * claimCheckInterval)
		l.claim(claims.Commit, c) // a repetition
		if got := l.poll(4); !slices.Equal(got, l.log[2:]) {
			t.Errorf("the worker gets %v, want %v", got, l.log[2:])
		}
	})
}

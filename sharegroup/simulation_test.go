package sharegroup

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
	"github.com/twmb/franz-go/pkg/kerr"
)

var testKey = deliverystate.Key{Group: "g", TopicID: ids.TopicID{1}}

// testConn is the connection of a member.
type testConn struct {
	mu    sync.Mutex
	onEnd []func()
}

func (c *testConn) OnEnd(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.onEnd = append(c.onEnd, f)
}

func (c *testConn) end() {
	for _, f := range c.onEnd {
		f()
	}
}

// faultTime is the time during which leaders change and writes fail.
const faultTime = 20 * time.Second

// simulation has members that read one partition. Meanwhile the leader of the partition changes, and
// some writes of its state fail.
type simulation struct {
	t         *testing.T
	states    *coordinator
	log       []window.Batch
	began     time.Time
	isPaused  atomic.Bool // changes only while no member acquires records
	acquiring sync.RWMutex

	mu        sync.Mutex // guards the fields below
	rng       *rand.Rand
	leader    *Service
	epoch     ids.LeaderEpoch
	accepted  map[ids.Offset]int // accepted records, numbered in the order in which their acceptance was confirmed; the first has the number 1
	confirmed int
	handled   map[ids.Offset]bool // records in the dead-letter topic, and accepted records, even if it is not known whether their acceptance was stored
	locks     map[ids.Offset]lock
}

// lock is a record that a member may acknowledge.
type lock struct {
	member string
	epoch  ids.LeaderEpoch
	until  time.Time
}

func (s *simulation) settings(string) Settings {
	return Settings{Settings: window.Settings{
		LockMs: 1000, MaxDeliveries: 10_000, MaxRecords: 300, Renew: true, DeadLetters: true, Paused: s.isPaused.Load(),
	}}
}

// steer pauses or resumes the group, and may retry all jobs.
func (s *simulation) steer(isPaused bool) {
	s.acquiring.Lock()
	s.isPaused.Store(isPaused)
	s.acquiring.Unlock()
	service, epoch := s.current()
	service.PauseChanged(testKey.Group)
	if s.random(2) == 0 {
		service.RetryAll(testKey, epoch, func(extensions.DelayedJobs, error) {})
	}
}

// writeDeadLetters writes records to the dead-letter topic. Some attempts fail, and another broker may
// become the leader.
func (s *simulation) writeDeadLetters(w LetterWrite, done func(LetterResult)) {
	go func() {
		time.Sleep(time.Duration(s.random(500)) * time.Millisecond)
		s.mu.Lock()
		r := LetterResult{Finished: w.Letters}
		if w.Leader != s.epoch {
			r = LetterResult{Err: kerr.NotLeaderForPartition}
		} else if s.rng.IntN(3) == 0 {
			r = LetterResult{Finished: w.Letters[:s.rng.IntN(len(w.Letters))], Err: kerr.NotEnoughReplicas}
		}
		for _, l := range r.Finished {
			for o := l.First; o <= l.Last; o++ {
				s.handled[o] = true
			}
		}
		s.mu.Unlock()
		done(r)
	}()
}

// elect makes another broker the leader.
func (s *simulation) elect() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.epoch++
	s.leader = New(Options{
		States: s.states, Settings: s.settings, Changed: func(deliverystate.Key) {}, MaxSessions: 100,
		Clock: func() int64 { return time.Now().UnixMilli() }, WriteDeadLetters: s.writeDeadLetters,
		LogEpochs: func(deliverystate.Key, ids.LeaderEpoch) (deliverystate.Epochs, error) { return nil, nil },
	})
}

func (s *simulation) current() (*Service, ids.LeaderEpoch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.leader, s.epoch
}

func (s *simulation) random(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rng.IntN(n)
}

// read reads the log. During faultTime, a producer still appends to the log.
func (s *simulation) read(from, to ids.Offset) (r LogPart, _ error) {
	written := min(len(s.log), int(int64(len(s.log))*int64(time.Since(s.began))/int64(faultTime)))
	for _, b := range s.log[:written] {
		if b.Last >= from && b.First < to {
			r.Batches = append(r.Batches, b)
		}
	}
	return r, nil
}

// acquire acquires records, and checks that the member may have them.
func (s *simulation) acquire(p *Partition, member string, epoch ids.LeaderEpoch) []window.Acquired {
	s.mu.Lock()
	confirmed := s.confirmed
	s.mu.Unlock()
	r := window.Request{Member: member, MaxRecords: int32(1 + s.random(30)), BatchSize: 10, Now: time.Now().UnixMilli()}
	s.acquiring.RLock()
	got, _, err := p.Acquire(&r, s.read, nil)
	if len(got) > 0 && s.isPaused.Load() {
		s.t.Errorf("%s got %v during a pause", member, got)
	}
	s.acquiring.RUnlock()
	if err != nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range got {
		for o := g.First; o <= g.Last; o++ {
			if at := s.accepted[o]; at > 0 && at <= confirmed && epoch == s.epoch { // only the current leader is checked: an earlier leader may not know that the record was accepted
				s.t.Fatalf("%s got record %d, which was accepted", member, o)
			}
			if l, ok := s.locks[o]; ok && l.epoch == epoch && time.Now().Before(l.until) {
				s.t.Fatalf("%s got record %d, which %s has locked", member, o, l.member)
			}
			s.locks[o] = lock{member, epoch, time.Now().Add(time.Second)}
		}
	}
	return got
}

// acknowledge sends one acknowledgement, and waits for the result.
func (s *simulation) acknowledge(p *Partition, member string, a window.Ack) error {
	s.mu.Lock()
	for o := a.First; o <= a.Last; o++ {
		if a.Types[0] != window.Renew && s.locks[o].member == member {
			delete(s.locks, o)
		}
	}
	s.mu.Unlock()
	done := make(chan error, 1)
	p.Acknowledge(member, []window.Ack{a}, func(err error) { done <- err })
	err := <-done
	s.mu.Lock()
	defer s.mu.Unlock()
	for o := a.First; o <= a.Last; o++ {
		s.handled[o] = s.handled[o] || a.Types[0] == window.Accept && (err == nil || err == kerr.UnknownServerError)
	}
	for o := a.First; o <= a.Last && err == nil; o++ {
		switch a.Types[0] {
		case window.Accept:
			s.confirmed++
			s.accepted[o] = s.confirmed
		case window.Renew:
			if l := s.locks[o]; l.member == member {
				l.until = time.Now() // the exact deadline is not known
				s.locks[o] = l
			}
		}
	}
	return err
}

// member simulates a member of the group. It acquires and acknowledges records until stop() returns
// true.
func (s *simulation) member(name string, healthy bool, stop func() bool) {
	for !stop() {
		service, epoch := s.current()
		c := &testConn{}
		if _, err := service.Open(&SessionRequest{Group: "g", Member: name, Conn: c}); err != nil {
			s.t.Errorf("open: %v", err)
			return
		}
		for range 1 + s.random(10) {
			p := service.Partition(testKey, epoch)
			for _, g := range s.acquire(p, name, epoch) {
				kind := window.Accept
				if !healthy {
					time.Sleep(time.Duration(s.random(400)) * time.Millisecond)
					kind = []int8{window.Accept, window.Accept, window.Release, window.Renew, window.Reject, -1}[s.random(6)]
				}
				if kind >= 0 { // -1: the member has failed, and the lock must expire
					s.acknowledge(p, name, window.Ack{First: g.First, Last: g.Last, Types: []int8{kind}})
				}
			}
			time.Sleep(time.Duration(1+s.random(50)) * time.Millisecond)
		}
		s.mu.Lock()
		for o, l := range s.locks {
			if l.member == name {
				delete(s.locks, o)
			}
		}
		s.mu.Unlock()
		c.end()
	}
}

// The test changes leaders and pauses the group while members acknowledge records, fail and disconnect. Some writes of the
// state fail, and others succeed without an answer. No accepted record may be delivered again. A
// leader must not lock a record for two members at the same time. In the end all records must be
// accepted or in the dead-letter topic.
func TestNoRecordIsLostOrDeliveredAfterItsAcceptance(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { simulate(t, seed) })
		})
	}
}

func simulate(t *testing.T, seed uint64) {
	s := &simulation{
		t: t, rng: rand.New(rand.NewPCG(seed, 1)), states: newCoordinator(rand.New(rand.NewPCG(seed, 2))),
		accepted: map[ids.Offset]int{}, handled: map[ids.Offset]bool{}, locks: map[ids.Offset]lock{},
	}
	end := ids.Offset(0)
	for end < 3000 {
		b := window.Batch{First: end, Last: end + ids.Offset(s.rng.IntN(8))}
		s.log, end = append(s.log, b), b.Last+1
	}
	s.states.faults, s.states.delay = true, 3*time.Millisecond
	s.elect()
	s.began = time.Now()
	var members sync.WaitGroup
	for i := range 8 {
		members.Go(func() {
			s.member(fmt.Sprint("m", i), false, func() bool { return time.Since(s.began) > faultTime })
		})
	}
	for time.Since(s.began) < faultTime-5*time.Second {
		time.Sleep(time.Duration(500+s.random(3000)) * time.Millisecond)
		s.elect()
		time.Sleep(time.Duration(s.random(500)) * time.Millisecond)
		s.steer(s.random(3) == 0)
	}
	s.steer(false)
	members.Wait()
	s.states.mu.Lock()
	s.states.faults = false
	s.states.mu.Unlock()
	service, epoch := s.current()
	if _, err := service.Open(&SessionRequest{Group: "g", Member: "observer", Conn: &testConn{}}); err != nil {
		t.Fatal(err)
	}
	finished := func() bool {
		p := service.Partition(testKey, epoch)
		p.mu.Lock()
		defer p.mu.Unlock()
		if time.Since(s.began) > 2*time.Minute {
			t.Fatalf("only the records before %d of %d are finished", p.window.Start(), end)
		}
		return p.window != nil && p.window.Start() >= end
	}
	s.member("last", true, finished)
	for o := range end {
		if !s.handled[o] {
			t.Fatalf("record %d is finished, but no member has accepted it, and it is no dead letter", o)
		}
	}
	time.Sleep(time.Minute) // all timers fire
}

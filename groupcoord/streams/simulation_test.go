package streams

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/tests/rig/testseed"
)

// TestSimulation runs threads that join, leave, crash and lose answers, while appends fail, the
// coordinator changes and topics grow. At the end all must have their targets.
func TestSimulation(t *testing.T) {
	first := uint64(testseed.Get())
	for seed := first; seed < first+100 && !t.Failed(); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { simulate(t, rand.New(rand.NewPCG(seed, 1))) })
	}
}

type simulation struct {
	*world
	rng     *rand.Rand
	threads []*thread
	started int
}

func simulate(t *testing.T, rng *rand.Rand) {
	s := &simulation{world: newWorld(t, 1+rng.Int32N(5), 1+rng.Int32N(9)), rng: rng}
	s.settings.Standbys, s.settings.Warmups = rng.Int32N(3), rng.Int32N(4)
	s.settings.InitialDelay, s.settings.AssignmentInterval = 1000*rng.Int32N(2), []int32{-1, 0, 1000}[rng.IntN(3)]
	s.gs.InlineSize = []int{0, 10, 100}[rng.IntN(3)]
	s.refuse = func() bool { return rng.IntN(25) == 0 }
	for range 300 {
		s.step()
		s.check()
	}
	if got, want := replicated(s.load(s.compacted()).Get("g")), replicated(s.group()); got != want {
		t.Fatalf("after compaction\n%s\ninstead of\n%s", got, want)
	}
	s.refuse = nil
	s.start()
	for range 200 { // longer than the session of a crashed thread
		s.rounds(1, s.threads...)
		for _, c := range s.threads {
			s.catchUp(c)
		}
		s.check()
	}
	s.checkEnd()
}

func (s *simulation) start() {
	s.started++
	c := newThread(fmt.Sprint("m", s.started), fmt.Sprint("p", s.rng.IntN(4)))
	c.version, c.knowsEnds, c.endpoint = int16(min(1, s.rng.IntN(5))), s.rng.IntN(2) == 0, uint16(s.rng.IntN(2))
	if s.rng.IntN(3) == 0 {
		c.instance = &c.id
	}
	s.threads = append(s.threads, c)
}

func (s *simulation) step() {
	if len(s.threads) == 0 {
		s.start()
	}
	i := s.rng.IntN(len(s.threads))
	c := s.threads[i]
	switch n := s.rng.IntN(100); {
	case n < 4 && len(s.threads) < 7:
		s.start()
	case n < 7:
		s.stop(i)
	case n < 9:
		s.gs, s.jobs = s.load(s.log), nil
	case n < 10:
		s.topics["plain"]++
		s.gs.TopicsChanged([]string{"plain"}, false, s.ctx())
	case n < 11:
		s.settings.Standbys, s.settings.Warmups = s.rng.Int32N(3), s.rng.Int32N(4)
		s.gs.SettingsChanged(s.now)
	case n < 18:
		s.catchUp(c)
	case n < 35:
		s.pass(s.rng.Int64N(400))
	default:
		s.beat(c, n < 40)
		c.reconcile()
	}
}

// stop ends a thread. It crashes, leaves, or returns as a static member with another id.
func (s *simulation) stop(i int) {
	c := s.threads[i]
	s.threads = slices.Delete(s.threads, i, i+1)
	if c.epoch == 0 || s.rng.IntN(3) == 0 {
		return
	}
	if c.epoch = modern.EpochLeave; c.instance != nil {
		s.started++
		next := newThread(fmt.Sprint("m", s.started), c.process)
		c.epoch, next.instance = modern.EpochLeaveStatic, c.instance
		s.threads = append(s.threads, next)
	}
	s.send(s.request(c))
}

// check compares the tasks that the threads really have.
func (s *simulation) check() {
	type place struct {
		task
		process string
	}
	taken := map[place]string{}
	take := func(p place, c *thread) {
		if other, ok := taken[p]; ok {
			s.t.Fatalf("%s and %s have %v\n%s", other, c.id, p, replicated(s.group()))
		}
		taken[p] = c.id
	}
	for _, c := range s.threads {
		for _, h := range c.has {
			if take(place{h.task, c.process}, c); h.role == active {
				take(place{task: h.task}, c)
			}
		}
		if c.version == 0 && c.has.count(warmup) > 0 && c.instance == nil {
			s.t.Fatalf("%s uses version 0 and has %v", c.id, c.has)
		}
	}
}

func (s *simulation) checkEnd() {
	g, running := s.group(), 0
	for _, c := range s.threads {
		if running += c.has.count(active); !c.has.sameRoles(g.targets[c.id]) || !c.reply.Idle {
			s.t.Fatalf("%s has %v, and the reply %+v\n%s", c.id, c.has, c.reply, replicated(g))
		}
	}
	if want := int(s.topics["plain"] + s.topics["keyed"]); running != want || g.State() != "Stable" || g.Members() != len(s.threads) || g.History.Running() {
		s.t.Fatalf("%d of %d tasks run, and the group is %s\n%s", running, want, g.State(), replicated(g))
	}
}

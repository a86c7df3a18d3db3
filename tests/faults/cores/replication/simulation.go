// Package replication simulates brokers that replicate partitions. One seeded scheduler runs 3 to 5
// brokers with file systems in memory, a controller, producers and consumers. It injects faults, and
// checks the invariants after every event. The same seed gives the same run.
//
// The simulation runs the real code of broker/replica with its fetchers, leases, measured delays and reports to the
// controller, broker/lifecycle with its heartbeats and timeouts,
// broker/fetchsession, storage/logdir, storage/partlog, storage/compact, controller/decide, controller/health and
// controller/image. Time, network, disks and clients are simulated. In most seeds, a single log replaces the metadata
// quorum. In the others, three brokers are combined nodes, and all processes also run controller/raft,
// controller/raftio and controller/active (combined_nodes.go). For tiered topics, a model with the decisions of
// storage/remote/catalog replaces broker/tier. The comment of each stand-in says how it differs from the real part.
//
// A run has two phases. In the first phase, faults occur. In the second phase there are no faults:
// every partition must get a leader and its full ISR, every producer must get acknowledgements, and
// all replicas must be equal.
package replication

import (
	"fmt"
	"math/rand/v2"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/faults/cores/events"
)

// Config configures a run.
type Config struct {
	Seed uint64
	// Transactions adds a transactional producer and a read_committed consumer to each partition.
	Transactions bool
	// Tiered gives the topics remote storage, and a short local retention.
	Tiered bool
	// Flushed gives the topics the default durability, and lets all brokers lose power at once.
	Flushed bool
	// WithoutELR turns eligible leader replicas off.
	WithoutELR bool
	// Log, if not nil, is called with a line for each important event.
	Log func(string)
	// Script, if not nil, replaces the random faults. It runs in the first phase.
	Script func(*simulation)
}

// Result describes a run.
type Result struct {
	Trace            []string
	Events           int
	Acked, Committed int // numbers of batches
	Faults           Faults
	RemoteStarts     int // times that a follower has continued after remote storage
}

// violation is a violated invariant. It ends the run as a panic.
type violation struct{ text string }

func fail(format string, args ...any) { panic(violation{fmt.Sprintf(format, args...)}) }

// simulation is the state of one run.
type simulation struct {
	cfg          Config
	rnd          *rand.Rand
	now          int64 // ms
	queue        events.Queue
	trace        []string
	events       int
	plan         plan
	controller   *controller
	nodes        []*node
	links        map[[2]ids.NodeID]*link
	created      map[ids.TopicID]int // position of each topic in the order of creation, from 1 on
	producers    []*producer
	consumers    []*consumer
	keys         *keyWriter // nil without a compacted topic
	checker      *checker
	faults       Faults
	remote       *remoteStore // nil unless the topics are tiered
	remoteStarts int
	recovering   bool  // the second phase has begun
	idle         bool  // producers send no new batches
	clockShift   int64 // ms by which the clocks of the brokers were set forward

	registrations registrationTimes
}

// faultTime is the length of the first phase in ms.
const faultTime = 60_000

// Run runs one seed. The error names the violated invariant and the time.
func Run(cfg Config) (res Result, err error) {
	s := &simulation{cfg: cfg, rnd: rand.New(rand.NewPCG(cfg.Seed, 0x7265706c)), links: map[[2]ids.NodeID]*link{}, created: map[ids.TopicID]int{}}
	s.registrations = registrationTimes{}
	s.checker = newChecker(s)
	defer s.recoverViolation(&res, &err)
	defer s.killAll()
	s.drawPlan()
	s.build()
	if cfg.Script != nil {
		cfg.Script(s)
	} else {
		s.play(faultTime, nil)
	}
	s.endFaults()
	if !s.play(s.now+s.plan.recoveryTime(), s.checker.recovered) {
		fail("liveness: %s", s.checker.missing)
	}
	s.checker.equalReplicas()
	s.checker.checkClients()
	s.checker.slowLeadersLoseNothing()
	if s.keys != nil {
		s.keys.stopAndCheck()
	}
	return res, nil
}

// recoverViolation turns a panic into the error of Run and fills in the result.
func (s *simulation) recoverViolation(res *Result, err *error) {
	switch p := recover().(type) {
	case nil:
	case violation:
		*err = fmt.Errorf("seed %d at %d ms: %s", s.cfg.Seed, s.now, p.text)
	default:
		panic(fmt.Sprintf("seed %d at %d ms: %v", s.cfg.Seed, s.now, p))
	}
	*res = Result{Trace: s.trace, Events: s.events, Acked: s.checker.ackedBatches, Committed: s.checker.committedBatches(), Faults: s.faults, RemoteStarts: s.remoteStarts}
}

// play runs events up to the given time, in ms. It stops earlier if the function `done` returns true,
// and reports whether this happened.
func (s *simulation) play(until int64, done func() bool) bool {
	for {
		at, do, ok := s.queue.Next(until)
		if !ok {
			s.now = until
			return false
		}
		s.now = max(s.now, at)
		do()
		s.settle()
		s.endFailedBrokers()
		s.events++
		s.checker.check()
		if done != nil && done() {
			return true
		}
	}
}

// await continues the run until a state is reached. It fails after 20 s.
func (s *simulation) await(state string, reached func() bool) {
	if !reached() && !s.play(s.now+20_000, reached) {
		fail("not reached in 20 s: %s", state)
	}
}

// settle resumes background tasks and answers fetches that are ready after an event.
func (s *simulation) settle() {
	for again := true; again; {
		again = false
		for _, n := range s.nodes {
			if n.running() {
				again = n.tasks.poll() || n.answerFetches() || again
			}
		}
	}
}

// after schedules a call of the function `do`. The parameter ms is the delay in milliseconds.
func (s *simulation) after(ms int64, do func()) { s.queue.Add(s.now+max(0, ms), do) }

// log adds a line to the trace.
func (s *simulation) log(format string, args ...any) {
	line := fmt.Sprintf("%6d ", s.now) + fmt.Sprintf(format, args...)
	s.trace = append(s.trace, line)
	if s.cfg.Log != nil {
		s.cfg.Log(line)
	}
}

// note logs a line that is not part of the trace.
func (s *simulation) note(format string, args ...any) {
	s.cfg.Log(fmt.Sprintf("%6d    ", s.now) + fmt.Sprintf(format, args...))
}

func (s *simulation) chance(p float64) bool { return s.rnd.Float64() < p }

// between returns a random number from low to high, both included.
func (s *simulation) between(low, high int64) int64 { return low + s.rnd.Int64N(high-low+1) }

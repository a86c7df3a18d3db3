// Package quorum simulates the metadata quorum. One seeded scheduler runs several nodes with file
// systems in memory, injects faults, and checks the invariants after every event. The same seed always
// gives the same run: the tests compare the hashes of the traces.
//
// The simulation runs the real code of controller/raft, and the driver, log, quorum-state, snapshots
// and applier of controller/raftio (raftio.Replica) on storage/partlog. Time, network, disks and
// clients are simulated.
//
// A run has two phases. In the first phase, faults occur while clients append records. Each seed has a
// random subset of the kinds of faults. In the second phase there are no new faults, but a random
// minority of the voters may stay down. The quorum must then elect a leader and commit a record, and
// all running nodes must agree.
//
// fault_kinds.go lists the kinds of faults. The cluster has 1 to 5 voters and 0 to 5 observers.
package quorum

import (
	"fmt"
	"hash"
	"hash/fnv"
	"math/rand/v2"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/faults/cores/events"
)

// Config configures a run.
type Config struct {
	Seed uint64
	// Disk, if not nil, wraps the file system of each node.
	Disk func(vfs.FS) vfs.FS
	// Log, if not nil, is called with a line for each event.
	Log func(string)
	// SteadyClocks suppresses jumps of the wall clocks and changes nothing else.
	SteadyClocks bool
	// Messages means that the log also contains a line for every message.
	Messages bool
}

// Result describes a run.
type Result struct {
	Hash      uint64 // hash of the trace
	Events    int
	Committed ids.Offset
	Leaders   int // number of elections
	Faults    Faults
}

// violation is a violated invariant. It ends the run as a panic.
type violation struct{ text string }

// world is the state of one run.
type world struct {
	cfg           Config
	rnd           *rand.Rand
	now           int64 // ms
	queue         events.Queue
	nodes         []*node
	links         map[linkKey]*link
	checker       *checker
	plan          plan
	trace         hash.Hash64
	events        int
	faults        Faults
	calls         uint64
	values        int                         // number of the latest value that a client appended
	ballots       map[uint64]raft.VoteRequest // outstanding vote requests by call
	healed, wiped bool
	moved         bool
}

// Run runs one seed. The error names the violated invariant and the time.
func Run(cfg Config) (res Result, err error) {
	w := newWorld(cfg)
	defer w.recoverViolation(&res, &err)
	w.draw()
	w.build()
	w.play(w.plan.faultsUntil)
	w.heal()
	w.play(w.now + livenessTime)
	w.checker.alive()
	return res, nil
}

func newWorld(cfg Config) *world {
	w := &world{cfg: cfg, rnd: rand.New(rand.NewPCG(cfg.Seed, 0x6772656f72)), links: map[linkKey]*link{}, ballots: map[uint64]raft.VoteRequest{}, trace: fnv.New64a()}
	w.checker = newChecker(w)
	return w
}

// recoverViolation turns a panic into the error of Run and fills in the result.
func (w *world) recoverViolation(res *Result, err *error) {
	switch p := recover().(type) {
	case nil:
	case violation:
		*err = fmt.Errorf("seed %d at %d ms: %s", w.cfg.Seed, w.now, p.text)
	default:
		*err = fmt.Errorf("seed %d at %d ms: panic: %v", w.cfg.Seed, w.now, p)
	}
	*res = Result{Hash: w.trace.Sum64(), Events: w.events, Committed: w.checker.committedEnd, Leaders: len(w.checker.leaders), Faults: w.faults}
}

// livenessTime is the time in which the quorum must recover after the faults, in ms.
const livenessTime = 10_000

// play runs events until the given time, or until the quorum has recovered after the faults.
func (w *world) play(until int64) {
	for at, do, ok := w.queue.Next(until); ok; at, do, ok = w.queue.Next(until) {
		w.now = max(w.now, at)
		do()
		w.events++
		w.checker.check()
		if w.healed && w.checker.settled() {
			return
		}
	}
	if !w.healed {
		w.now = until
	}
}

// after schedules a call of the function `do`. The parameter ms is the delay in milliseconds.
func (w *world) after(ms int64, do func()) { w.queue.Add(w.now+max(0, ms), do) }

// tell adds a line to the trace.
func (w *world) tell(format string, args ...any) {
	line := fmt.Sprintf("%6d ", w.now) + fmt.Sprintf(format, args...)
	w.trace.Write([]byte(line))
	if w.cfg.Log != nil {
		w.cfg.Log(line)
	}
}

func (w *world) chance(p float64) bool { return w.rnd.Float64() < p }

// between returns a random number from low to high, both included.
func (w *world) between(low, high int64) int64 { return low + w.rnd.Int64N(high-low+1) }

func fail(format string, args ...any) { panic(violation{fmt.Sprintf(format, args...)}) }

package nodes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
	"github.com/gregorbroker/gregor/tests/history"
)

// result is what a run has done and found.
type result struct {
	Troubled   time.Duration // from each strike until the cluster has recovered, without quiet times
	Quiet      time.Duration
	Records    int64
	Pauses     map[string]time.Duration // by fault: the longest wait for a write of a client with default settings
	Faults     map[string]int
	Violations []string
}

// run is one execution of a plan. Its times are in µs since its beginning.
type run struct {
	plan
	dir      string // for the logs
	out      io.Writer
	patience time.Duration
	begin    time.Time
	pace
	logs    *nodeLogs
	cluster *cluster.Cluster
	client  *kgo.Client // of a super user
	admin   *kadm.Client

	// These fields are nil without the workload tiered.
	objects     *objectstest.Memory
	store       *objectstest.S3     // serves the objects in real time
	faultyStore *objectstest.Faulty // serves them in virtual time

	purges *purges // nil without the workload mirror, whose two runs share it

	// Writers end first, and wait for their answers. Readers end when they have been judged.
	writing, reading         context.Context
	stopWriting, stopReading context.CancelFunc
	writers, readers         sync.WaitGroup

	// The workloads set these fields when they start.
	streams      []*stream
	queues       []*queue
	watched      []*progress
	judges       []func() error
	calm         []func() error // called between two faults, while the cluster is healthy
	settle       []func() error // called when the writers have ended, before any replica is read
	afterClients []func()       // checks of histories that are complete only when the readers have ended

	// The present fault sets these fields. Nodes that are down need not be named.
	sick, alsoSick int
	mayEnd         []int
	struck         bool // it is not repaired yet
	hold           time.Duration
	judged         bool // the fault has judged the run, and has left a cluster that may not work
	tailsLost      bool
	stallsEnd      time.Time

	values
	ids        atomic.Int32 // of producers, consumers and owners
	unanswered atomic.Int64 // records
	fullUntil  atomic.Int64 // when the last full disk of a storm was repaired; math.MaxInt64 before that
	struckAt   atomic.Int64 // when the latest fault began

	mu     sync.Mutex // guards result and latest
	latest string     // the name of the latest fault; empty if lost replies have added to its pauses
	result
}

// execute runs a plan. The process must do nothing else meanwhile, because its goroutines and files are counted.
func execute(p plan, dir string, patience time.Duration, out io.Writer) result {
	before := measure()
	res := (&run{plan: p, dir: dir, out: out, patience: patience, begin: time.Now(), result: result{Faults: map[string]int{}, Pauses: map[string]time.Duration{}}}).all()
	if len(res.Violations) == 0 {
		if err := checkClosed(before, patience); err != nil {
			res.Violations = append(res.Violations, err.Error())
			runtime.MemProfileRate = 1 // so the profile's most frequent allocations are those of timers that still run
			time.Sleep(patience)
			runtime.GC()
			dumpProfiles(dir)
		}
	}
	return res
}

func (r *run) all() result {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	r.pace.start(ctx, r.size)
	r.patience = max(r.patience, 12*r.session()) // franz-go dials a silent broker for each queued request in turn
	if r.size.on(virtual) {                      // the default timeouts of disks, followers and requests add up
		r.patience = max(r.patience, 3*time.Minute)
	}
	r.reading, r.stopReading = context.WithCancel(ctx)
	r.writing, r.stopWriting = context.WithCancel(r.reading)
	r.values.init(r.plan)
	r.logs = &nodeLogs{dir: r.dir, starved: r.starved}
	if !r.redundant() {
		r.logs.tolerate(noLeader)
	}
	if err := r.startCluster(); err != nil {
		r.violate("start: %v", err)
	} else {
		if err := r.exercise(); err != nil {
			r.violate("%v", err)
			dumpProfiles(r.dir)
			r.dumpPartitions()
		}
		r.dumpHistories()
		r.logs.explain(".") // nodes that end together lose their quorum and their leaders
		r.stopReading()
		r.client.Close()
		if err := r.cluster.Close(); err != nil {
			r.violate("close: %v", err)
		}
	}
	r.closeStore()
	r.report(r.logs.close())
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.result
}

// exercise returns the first error after which the run cannot go on.
func (r *run) exercise() error {
	r.say("the cluster runs; requests time out after %v", r.timeout)
	idle := measure()
	for _, w := range r.loads {
		judge, err := w.start(r)
		if err != nil {
			return fmt.Errorf("start of %s: %w", w.name, err)
		} else if judge != nil {
			r.judges = append(r.judges, judge)
		}
	}
	if err := r.recovered(); err != nil {
		return fmt.Errorf("before the first fault: %w", err)
	}
	if r.size.on(virtual) {
		r.write(r.watchStalls)
	}
	for i, s := range r.steps {
		if err := r.strike(s); err != nil {
			return fmt.Errorf("fault %d, %s: %w", i+1, s.name, err)
		}
	}
	if r.judged {
		return nil
	}
	if err := r.judge(); err != nil {
		return fmt.Errorf("after the last fault: %w", err)
	}
	r.say("the topics are deleted")
	r.dumpHistories()
	r.queues = nil
	r.streams, r.calm, r.watched, r.judges, r.settle, r.afterClients = nil, nil, nil, nil, nil, nil
	return r.checkIdle(idle)
}

// judge ends the clients, and checks their histories.
func (r *run) judge() error {
	r.say("the writers end")
	r.stopWriting()
	if r.tailsLost {
		r.judges = nil
	}
	err := inOrder(func() error { return r.join("the writers", &r.writers) }, r.inSync,
		func() error { return inOrder(slices.Concat(r.settle, []func() error{r.inSync}, r.judges)...) }, r.judgeStreams, r.endClients)
	if err != nil {
		return err
	}
	for _, check := range r.afterClients {
		check()
	}
	return nil
}

// strike uses one fault, and waits until the cluster has recovered.
func (r *run) strike(s step) error {
	if s.active {
		id, err := r.activeController()
		if err != nil {
			return err
		}
		if s.other == id {
			s.other = s.node
		}
		if s.node = id; id <= r.size[brokers] {
			s.broker = id
		}
	}
	r.say("%v", s)
	r.mu.Lock()
	r.Faults[s.name]++
	r.latest = s.name
	if s.lossy {
		r.latest = ""
	}
	r.mu.Unlock()
	r.logs.explain(s.explains)
	r.refill()
	defer func(begin time.Time, quiet time.Duration) { r.Troubled += time.Since(begin) - (r.Quiet - quiet) }(time.Now(), r.Quiet)
	if r.struck = true; s.long && r.size.on(virtual) {
		r.hold = time.Duration(1+s.rnd.IntN(r.size[hold])) * time.Second
	}
	if s.lossy {
		if err := r.loseReplies(); err != nil {
			return err
		}
	}
	r.struckAt.Store(r.now())
	if s.lagging {
		if err := r.delayMetadata(s); err != nil {
			return err
		}
	}
	if err := s.strike(r, s); err != nil || r.judged {
		return err
	}
	r.say("repaired")
	r.sick, r.alsoSick, r.mayEnd, r.struck, r.hold = 0, 0, nil, false, 0
	if err := r.recovered(); err != nil {
		return fmt.Errorf("after the repair: %w", err)
	}
	r.logs.explain("")
	return nil
}

func (r *run) recovered() error {
	if r.tailsLost {
		return r.inSync()
	}
	return inOrder(r.inSync, r.goesOn(everything), func() error { return inOrder(r.calm...) }, r.inSync, r.checkNodes, r.awaitCleanReport)
}

func (r *run) endClients() error {
	r.stopReading()
	return errors.Join(r.join("the writers", &r.writers), r.join("the readers", &r.readers))
}

// write and read start a goroutine of a workload, which must return soon after ctx has ended.
func (r *run) write(f func(ctx context.Context)) { r.writers.Go(func() { f(r.writing) }) }
func (r *run) read(f func(ctx context.Context))  { r.readers.Go(func() { f(r.reading) }) }

func (r *run) now() int64 { return r.at(time.Now()) }

func (r *run) at(t time.Time) int64 { return t.Sub(r.begin).Microseconds() }

// notePause records how long a write has waited.
func (r *run) notePause(d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.latest != "" {
		r.Pauses[r.latest] = max(r.Pauses[r.latest], d)
	}
}

// say writes a line to the output, and to the log of the nodes.
func (r *run) say(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	fmt.Fprintf(r.out, "%6.1fs %s\n", time.Since(r.begin).Seconds(), text)
	r.logs.note(text)
}

// maxViolations bounds the output of a run in which every record is wrong.
const maxViolations = 40

func (r *run) violate(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.Violations) < maxViolations {
		r.Violations = append(r.Violations, text)
		r.logs.note("VIOLATION " + text)
	}
}

func (r *run) report(found []history.Violation) {
	for _, v := range found {
		r.violate("%v", v)
	}
}

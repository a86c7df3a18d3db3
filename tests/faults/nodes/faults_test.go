package nodes

import (
	"encoding/json"
	"flag"
	"fmt"
	"iter"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/load"
	"github.com/gregorbroker/gregor/tests/rig/racetest"
)

var (
	seedFlag      = flag.Uint64("seed", 0, "run this seed, in the process of the test")
	seedsFlag     = flag.String("seeds", "", "run the seeds FIRST-LAST, or from FIRST- on")
	durationFlag  = flag.Duration("duration", 0, "begin no seed after this time; without -seeds, the clock chooses the first seed")
	jobsFlag      = flag.Int("jobs", 1, "number of seeds that run at the same time")
	sizesFlag     = flag.String("sizes", "", "force sizes, such as partitions=1000,tls=1")
	workloadsFlag = flag.String("workloads", "", "run these workloads, such as records,share")
	faultsFlag    = flag.String("faults", "", "use these faults in turn, such as kill,hung-disk")
	patienceFlag  = flag.Duration("patience", time.Minute, "time without any change after which a wait counts as a hang")
	logsFlag      = flag.String("logs", "", "directory for the logs of -seed, which is then kept")
)

// small are the runs of a plain `go test` and of `make race`, in real time. Together they have every workload that a seed may draw, and the faults that need no long timeout.
var small = []request{
	{1, "partitions=12,record-bytes=2000,clients=4,segment-bytes=16384,brokers=3,split=0,memory=1,tls=1,login=1", "records,probes,crowd,classic,metadata,once,growth,librdkafka", "kill,full-disk"},
	{2, "partitions=12,record-bytes=200,clients=2,segment-bytes=4096,brokers=3,split=0,tls=0,login=0,compact=1", "records,compaction,transactions,consumer", "power-all-wipe,isolate"},
	{3, "partitions=40,record-bytes=100000,clients=1,brokers=4,log-dirs=2,split=0,tls=0,login=0", "records,share,deletions,topics,moves,idle", "failed-disk,power-all-unflushed"},
	{4, "partitions=8,record-bytes=10,clients=2,brokers=3,log-dirs=1,split=0,memory=1,tls=0,login=0", "streams,times", "restart-each"},
	{6, "partitions=1,record-bytes=10,clients=1,segment-bytes=4096,brokers=3,log-dirs=1,split=0,memory=1,tls=0,login=0", "tiered", "store-hangs"},
}

// smallVirtual are the runs of `make test`. They have every workload too, and the faults that need virtual time.
var smallVirtual = []request{
	{1, few + "brokers=3,split=0,tls=1,login=1", "records,probes,crowd,classic,metadata,once,growth,librdkafka", "kill,full-disk"},
	{2, few + "brokers=3,split=0,compact=1", "records,compaction,transactions,consumer", "power-all-wipe,isolate,removed-files"},
	{3, few + "brokers=4,split=0,log-dirs=2", "records,share,deletions,topics,moves,idle", "failed-disk,power-all-unflushed"},
	{4, few + "brokers=1,split=0,memory=1,file-system=1", "streams,order,delay,times", "restart-each,storm"},
	{8, few + "brokers=3,split=0", "schedule,blocked", "kill,wrong-clock"},
	{5, few + "brokers=4,split=0,old-protocol=1", "transactions,librdkafka", "freeze,late-bytes,old-copy"},
	{6, few + "brokers=2,split=0", "tiered", "store-away,wrong-store,disaster"},
	{7, few + "brokers=3,split=1,old-protocol=0", "transactions,consumer", "cut-one-way,hung-disk,format-controllers,lost-quorum"},
	{9, few + "brokers=1,split=0,log-dirs=2,memory=1,file-system=2", "records,compaction,deletions,topics", "scanner,kill"},
	{1, "latency-us=2000", mirrorWorkload, ""}, // a switch with the fence, an unclean election and a failover
}

const few = "partitions=6,record-bytes=200,clients=2,segment-bytes=16384,tls=0,login=0,laziness=60,hold=15,file-system=0,"

var total *summary // nil unless many seeds were run

// TestMain prints the summary last.
func TestMain(m *testing.M) {
	code := m.Run()
	if total != nil {
		fmt.Println(total)
	}
	os.Exit(code)
}

func TestFaults(t *testing.T) {
	switch {
	case *seedFlag != 0:
		runHere(t, forced(*seedFlag))
	case *seedsFlag != "" || *durationFlag > 0:
		runMany(t, *jobsFlag, requested(t))
	case *sizesFlag+*workloadsFlag+*faultsFlag != "":
		runHere(t, forced(1))
	case inVirtualTime:
		runMany(t, runtime.GOMAXPROCS(0), slices.Values(smallVirtual))
	case racetest.Enabled: // a cluster then needs a whole core
		runMany(t, runtime.GOMAXPROCS(0), slices.Values(small))
	default:
		runMany(t, len(small), slices.Values(small))
	}
}

func forced(seed uint64) request { return request{seed, *sizesFlag, *workloadsFlag, *faultsFlag} }

// requested returns the seeds of -seeds and -duration.
func requested(t *testing.T) iter.Seq[request] {
	begin := time.Now()
	first, last := uint64(begin.UnixMilli()), uint64(math.MaxUint64)
	if *seedsFlag != "" {
		if n, _ := fmt.Sscanf(*seedsFlag, "%d-%d", &first, &last); n == 0 || first == 0 || n == 1 && *durationFlag == 0 {
			t.Fatalf("-seeds %s: use FIRST-LAST, or FIRST- with -duration; the lowest seed is 1", *seedsFlag)
		}
	}
	return func(yield func(request) bool) {
		for seed := first; seed <= last && (*durationFlag == 0 || time.Since(begin) < *durationFlag) && yield(ofLongRun(seed)); seed++ {
		}
	}
}

// ofLongRun gives a tenth of a long run's seeds the workload mirror, which runs alone. The command that replays them names it.
func ofLongRun(seed uint64) request {
	q := forced(seed)
	isFree := q == request{seed: seed}
	if isFree && inVirtualTime && random(seed, "two clusters").IntN(10) == 0 {
		q.workloads = mirrorWorkload
	}
	return q
}

// prepare returns the plan of a request, and a new folder for its logs unless -logs names one.
func prepare(t *testing.T, q request) (plan, string) {
	p, err := newPlan(q)
	dir := *logsFlag
	if err == nil && (dir == "" || *seedFlag == 0) {
		dir, err = os.MkdirTemp("", fmt.Sprintf("gregor-faults-%d-", q.seed))
	} else if err == nil {
		err = os.MkdirAll(dir, 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	return p, dir
}

// conclude fails the test if the run has violations, and otherwise removes its logs.
func conclude(t *testing.T, p plan, dir string, res result) {
	if len(res.Violations) > 0 {
		t.Errorf("%v\n  logs: %s\n%s", p, dir, strings.Join(res.Violations, "\n"))
	} else if dir != *logsFlag {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	}
}

func runHere(t *testing.T, q request) {
	p, dir := prepare(t, q)
	fmt.Println(p)
	debug.SetMemoryLimit(2 << 30)
	run := func(t *testing.T) {
		res := execute(p, dir, *patienceFlag, os.Stdout)
		text, err := json.Marshal(res)
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, resultFile), text, 0o644)
		}
		if err != nil {
			t.Error(err)
		}
		conclude(t, p, dir, res)
	}
	if p.size.on(virtual) && !inVirtualTime {
		t.Fatal("virtual=1 needs go test -tags synctests")
	} else if p.size.on(virtual) {
		inBubble(t, run)
	} else {
		run(t)
	}
}

// inBubble runs f in virtual time. It ends the process with all stacks if that clock stands still for -patience, because a
// goroutine spins or waits for a sync.Mutex.
func inBubble(t *testing.T, f func(*testing.T)) {
	var ticks atomic.Int64
	go func() {
		for seen := int64(-1); t.Context().Err() == nil; time.Sleep(*patienceFlag) {
			before := seen
			if seen = ticks.Load(); seen == before {
				debug.SetTraceback("all")
				panic("the virtual clock stands still")
			}
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		go func() {
			for ; t.Context().Err() == nil; load.Pause(t.Context(), 100*time.Millisecond) {
				ticks.Add(1)
			}
		}()
		f(t)
	})
}

// runMany runs each request in a process of its own, and goes on after a failure.
func runMany(t *testing.T, jobs int, requests iter.Seq[request]) {
	total = &summary{begin: time.Now(), faults: map[string]int{}, pauses: map[string]time.Duration{}}
	var mu sync.Mutex
	var running sync.WaitGroup
	defer running.Wait()
	slots := make(chan struct{}, max(jobs, 1))
	slots <- struct{}{}
	for q := range requests {
		p, dir := prepare(t, q)
		running.Go(func() {
			defer func() { <-slots }()
			begin := time.Now()
			res := spawn(p, dir, *patienceFlag)
			t.Logf("seed %d: %v, %v under faults, %d records, %d violations", q.seed, time.Since(begin).Round(time.Second), res.Troubled.Round(time.Second), res.Records, len(res.Violations))
			conclude(t, p, dir, res)
			mu.Lock()
			defer mu.Unlock()
			total.add(q.seed, res)
		})
		slots <- struct{}{}
	}
}

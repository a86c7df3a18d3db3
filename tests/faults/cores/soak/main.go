// Command soak runs the simulation of the quorum with seeds that were not run before. It begins after the
// seed in last_seed.txt, and replaces that seed by its own last one.
//
//	make soak DURATION=1h    or SEEDS=20000, or both
//	go run ./tests/faults/cores/soak -seeds 100 -from 1 -last-seed ''   leaves the file as it is
//
// For each failure, the command prints the error and the command line that repeats the run. The exit
// code is 1 if there were failures. An interrupt (Ctrl+C) ends the soak early.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gregorbroker/gregor/tests/faults/cores/quorum"
)

var (
	duration = flag.Duration("duration", 0, "how long to go on; 0 = until the seeds are done")
	seeds    = flag.Uint64("seeds", 0, "how many seeds; 0 = until the time is up")
	from     = flag.Uint64("from", 0, "the first seed; 0 = the one after that in the file -last-seed")
	path     = flag.String("last-seed", "tests/faults/cores/soak/last_seed.txt", "the file with the highest seed that was run; empty = none")
)

func main() {
	flag.Parse()
	code, err := soak()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 2
	}
	os.Exit(code)
}

func soak() (int, error) {
	if *duration == 0 && *seeds == 0 {
		return 2, fmt.Errorf("how long? -duration 10m, -seeds 20000, or both")
	}
	first, err := firstSeed()
	if err != nil {
		return 2, err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if *duration > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, *duration)
		defer cancel()
	}
	r := &run{began: time.Now(), first: first, next: first}
	r.all(ctx)
	fmt.Println(r.summary())
	if *path != "" && r.done.Load() > 0 {
		err = storeLastSeed(*path, r.next-1)
	}
	if len(r.failures) > 0 {
		return 1, err
	}
	return 0, err
}

// firstSeed returns the seed to begin with. By default this is the first seed that neither `make test`
// nor an earlier soak has run.
func firstSeed() (uint64, error) {
	if *from > 0 || *path == "" {
		return max(*from, 1), nil
	}
	last, err := lastSeed(*path)
	return max(last, testSeeds) + 1, err
}

const testSeeds = 5000

// run is the state of one soak.
type run struct {
	began time.Time
	first uint64

	mu       sync.Mutex // guards the fields below
	next     uint64
	failures []string

	done, events, committed, leaders atomic.Int64
}

// take returns the next seed.
func (r *run) take(ctx context.Context) (seed uint64, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if ctx.Err() != nil || *seeds > 0 && r.next-r.first >= *seeds {
		return 0, false
	}
	r.next++
	return r.next - 1, true
}

func (r *run) all(ctx context.Context) {
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for seed, ok := r.take(ctx); ok; seed, ok = r.take(ctx) {
				r.runSeed(seed)
			}
		})
	}
	finished := make(chan struct{})
	go func() {
		workers.Wait()
		close(finished)
	}()
	tick := time.NewTicker(10 * time.Second)
	defer tick.Stop()
	for {
		select {
		case <-finished:
			return
		case <-tick.C:
			r.progress()
		}
	}
}

// runSeed runs the simulation of the given seed. For every hundredth seed the simulation runs twice, and
// both runs must have the same trace.
func (r *run) runSeed(seed uint64) {
	res, err := quorum.Run(quorum.Config{Seed: seed})
	if err == nil && seed%100 == 0 {
		if again, _ := quorum.Run(quorum.Config{Seed: seed}); again.Hash != res.Hash {
			err = fmt.Errorf("seed %d ran twice with different traces", seed)
		}
	}
	r.done.Add(1)
	r.events.Add(int64(res.Events))
	r.committed.Add(int64(res.Committed))
	r.leaders.Add(int64(res.Leaders))
	if err != nil {
		fmt.Printf("FAIL %v\n     go test ./tests/faults/cores/quorum -run TestQuorumSurvivesFaults -seed %d -v\n", err, seed)
		r.mu.Lock()
		r.failures = append(r.failures, err.Error())
		r.mu.Unlock()
	}
}

func (r *run) progress() {
	r.mu.Lock()
	failed := len(r.failures)
	r.mu.Unlock()
	done, passed := r.done.Load(), time.Since(r.began)
	left := ""
	if *seeds > 0 && done > 0 {
		left = fmt.Sprintf(", about %v to go", (passed / time.Duration(done) * time.Duration(*seeds-min(uint64(done), *seeds))).Round(time.Second))
	}
	fmt.Printf("%v: %d seeds from %d on, %d million events, %d failures%s\n", passed.Round(time.Second), done, r.first, r.events.Load()/1e6, failed, left)
}

// summary returns the result of a soak that has ended, in one line.
func (r *run) summary() string {
	return fmt.Sprintf("seeds %d to %d in %v: %d million events, %d leaders, %d records committed, %d failures",
		r.first, r.next-1, time.Since(r.began).Round(time.Second), r.events.Load()/1e6, r.leaders.Load(), r.committed.Load(), len(r.failures))
}

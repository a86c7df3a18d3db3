package quorum

import (
	"flag"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/gregorbroker/gregor/internal/invariant"
)

var (
	seed     = flag.Uint64("seed", 0, "run this seed only, with its log")
	messages = flag.Bool("messages", false, "with -seed: log messages too")
	seeds    = flag.Uint64("seeds", enough/10, "number of seeds; 0 is enough to reach every state")
	first    = flag.Bool("until-failure", false, "end at the first seed that fails")
)

// enough is the number of seeds after which every state and every fault must have occurred.
const enough = 2000

// rare lists states. Each of them must occur in at least one run.
var rare = []string{
	"raft: a follower truncates", "raft: a follower installs a snapshot", "raft: the leader's port refuses",
	"raft: a lost pre-vote leads back to the leader", "raft: a vote is split", "raft: check-quorum ends a leadership",
	"raft: a voter is added", "raft: a voter is removed", "raft: a leader removed itself",
	"raft: a node campaigns whose removal is not committed", "raft: a former leader restarts",
	"raft: a node is asked for the vote of its lost disk",
	"raft: kraft.version is upgraded", "raft: a voter reports new endpoints", "raft: a node asks to join",
	"raft: a node asks that its lost disk be removed", "sim: the disk of a leader fails", "sim: a start finds that the log rotted", "sim: a process finds that its log rots",
	"sim: two nodes take themselves for the leader, of different epochs", "sim: the quorum comes back without one of its voters",
	"raft: a vote for a shorter log is refused", "raft: a pre-vote is refused by who hears from the leader",
	"raft: a second vote in an epoch is refused", "raft: the first successor campaigns at once",
	"raft: a second change of the voters is refused", "raft: a new voter lags behind", "raft: a change of the voters takes too long",
	"raft: a change of the voters is truncated", "raft: a leader learns of its successor",
	"raft: an answer comes that nobody waits for any more", "raft: a snapshot is gone while it is downloaded",
	"raft: a follower's fetch timeout ends", "raft: a leader steps down while followers wait",
}

// each calls do(seed) for the seeds from 1 to n, in parallel on all processors. It stops early when a
// call returns false.
func each(n uint64, do func(seed uint64) bool) {
	var next atomic.Uint64
	var stop atomic.Bool
	var wait sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wait.Add(1)
		go func() {
			defer wait.Done()
			for s := next.Add(1); s <= n && !stop.Load(); s = next.Add(1) {
				if !do(s) {
					stop.Store(true)
				}
			}
		}()
	}
	wait.Wait()
}

func TestQuorumSurvivesFaults(t *testing.T) {
	if *seed != 0 {
		res, err := Run(Config{Seed: *seed, Messages: *messages, Log: func(s string) { t.Log(s) }})
		t.Logf("%+v", res)
		if err != nil {
			t.Fatal(err)
		}
		return
	}
	if *seeds == 0 {
		*seeds = enough
	}
	var events, committed, leaders atomic.Int64
	var faults Faults
	var mu sync.Mutex
	each(*seeds, func(s uint64) bool {
		res, err := Run(Config{Seed: s})
		if err != nil {
			t.Error(err)
		}
		events.Add(int64(res.Events))
		committed.Add(int64(res.Committed))
		leaders.Add(int64(res.Leaders))
		mu.Lock()
		faults.Add(&res.Faults)
		mu.Unlock()
		if s%100 == 0 { // run every hundredth seed twice: both runs must have the same trace
			again, _ := Run(Config{Seed: s})
			if again.Hash != res.Hash {
				t.Errorf("seed %d ran twice with different traces", s)
			}
		}
		return err == nil || !*first
	})
	t.Logf("%d seeds: %d events, %d leaders, %d records committed", *seeds, events.Load(), leaders.Load(), committed.Load())
	for f, n := range faults {
		t.Logf("%9d %v", n, Fault(f))
	}
	if *seeds < enough {
		return
	}
	for _, state := range rare {
		if invariant.Reached()[state] == 0 {
			t.Errorf("never reached: %s", state)
		}
	}
	for _, f := range faults.Missing() {
		t.Errorf("never happened: %v", f)
	}
}

// TestWallClocksDoNotMatter runs each seed twice: with wall clocks that jump, and with wall clocks
// that do not jump. Both runs must have the same events at the same times.
func TestWallClocksDoNotMatter(t *testing.T) {
	var jumps, runs atomic.Int64
	each(400, func(s uint64) bool {
		w := newWorld(Config{Seed: s})
		w.draw()
		// Skip runs in which the trace depends on timestamps. Errors about corrupted batches contain
		// checksums, which include the timestamps. If only some blocks survive a power cut, the random choice
		// depends on the number of blocks, and the timestamps can change this number.
		if !w.plan.jumps || w.plan.rots || w.plan.survive == 0.5 {
			return true
		}
		with, err := Run(Config{Seed: s})
		without, _ := Run(Config{Seed: s, SteadyClocks: true})
		if with.Hash != without.Hash {
			t.Errorf("seed %d goes another way when clocks jump: %v", s, err)
		}
		jumps.Add(int64(with.Faults[ClockJump]))
		runs.Add(1)
		return true
	})
	if runs.Load() < 20 {
		t.Errorf("only %d seeds have clocks that jump", runs.Load())
	}
	t.Logf("%d seeds with %d jumps", runs.Load(), jumps.Load())
}

package replication

import (
	"cmp"
	"flag"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig/testseed"
)

var (
	seed  = flag.Uint64("seed", 0, "run only this seed, and log its events")
	seeds = flag.Uint64("seeds", enough/10, "number of seeds; 0 is enough for every fault to occur")
	after = flag.Uint64("after", 0, "begin with the seed after this one")
	first = flag.Bool("until-failure", false, "end at the first seed that fails")
	twice = flag.Uint64("replay", 25, "run each seed that is a multiple of this number twice, and compare the traces")
)

// enough is the number of seeds after which every fault must have occurred.
const enough = 200

// TestReplicationSurvivesFaults runs the simulation with many seeds, beginning with seed 1.
func TestReplicationSurvivesFaults(t *testing.T) {
	if *seed != 0 {
		res, err := Run(Config{Seed: *seed, Log: func(s string) { t.Log(s) }})
		t.Logf("%d events, %d batches acknowledged", res.Events, res.Acked)
		if err != nil {
			t.Fatal(err)
		}
		return
	}
	if *seeds == 0 {
		*seeds = enough
	}
	count := testseed.Count(*seeds)
	var next, events, acked atomic.Uint64
	next.Store(*after)
	var stop atomic.Bool
	var mu sync.Mutex
	var faults Faults
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for s := next.Add(1); s <= *after+count && !stop.Load(); s = next.Add(1) {
				res, err := Run(Config{Seed: s})
				if err != nil {
					t.Error(err)
					stop.Store(*first)
				}
				events.Add(uint64(res.Events))
				acked.Add(uint64(res.Acked))
				mu.Lock()
				for f, n := range res.Faults {
					faults[f] += n
				}
				mu.Unlock()
				if s%*twice == 0 {
					expectReplay(t, s, res.Trace)
				}
			}
		})
	}
	workers.Wait()
	t.Logf("%d seeds: %d events, %d batches acknowledged", count, events.Load(), acked.Load())
	for f, n := range faults {
		if testing.Verbose() { // the table would otherwise bury a failure
			t.Logf("%9d %v", n, Fault(f))
		}
		needsSyncs := Fault(f) == LostJournal || Fault(f) == SyncedReplicaElected // see TestSyncedLogsSurviveFaults
		if n == 0 && count >= enough && !needsSyncs {
			t.Errorf("never happened: %v", Fault(f))
		}
	}
}

func expectReplay(t *testing.T, seed uint64, trace []string) {
	again, _ := Run(Config{Seed: seed})
	first, second := append(trace, "the end"), append(again.Trace, "the end")
	for i := range first {
		if first[i] != second[i] {
			t.Errorf("seed %d does not replay after %q:\n%s\n%s", seed, first[max(i-3, 0):i], first[i], second[i])
			return
		}
	}
}

// TestTransactionsSurviveFaults also runs transactions, in a few seeds.
func TestTransactionsSurviveFaults(t *testing.T) {
	for s := range testseed.Count[uint64](12) {
		if _, err := Run(Config{Seed: s + 1, Transactions: true}); err != nil {
			t.Error(err)
		}
	}
}

// TestTieredLogsSurviveFaults runs a fifth as many seeds with tiered topics. Every second one has transactions.
func TestTieredLogsSurviveFaults(t *testing.T) {
	from, to, starts := *after+1, *after+cmp.Or(*seeds, enough)/5, 0
	var log func(string)
	if *seed != 0 {
		from, to, log = *seed, *seed, func(s string) { t.Log(s) }
	}
	for s := from; s <= to && !(*first && t.Failed()); s++ {
		res, err := Run(Config{Seed: s, Tiered: true, Transactions: s%2 == 0, Log: log})
		if starts += res.RemoteStarts; err != nil {
			t.Error(err)
		}
	}
	if t.Logf("followers have continued after remote storage %d times", starts); starts == 0 && to > from {
		t.Error("no follower has needed remote storage")
	}
}

// TestSyncedLogsSurviveFaults runs half as many seeds with the default durability. Each broker must then keep every
// committed batch through a power cut, and all may lose power at once. Every fifth seed has tiered topics.
func TestSyncedLogsSurviveFaults(t *testing.T) {
	from, to := *after+1, *after+testseed.Count(cmp.Or(*seeds, enough)/2)
	var log func(string)
	if *seed != 0 {
		from, to, log = *seed, *seed, func(s string) { t.Log(s) }
	}
	var next, lostJournals, elections atomic.Uint64
	next.Store(from - 1)
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for s := next.Add(1); s <= to && !(*first && t.Failed()); s = next.Add(1) {
				res, err := Run(Config{Seed: s, Flushed: true, Tiered: s%5 == 0, Log: log})
				if err != nil {
					t.Error(err)
				}
				lostJournals.Add(uint64(res.Faults[LostJournal]))
				elections.Add(uint64(res.Faults[SyncedReplicaElected]))
			}
		})
	}
	workers.Wait()
	t.Logf("%d journals were lost, and %d replicas were elected for their syncs", lostJournals.Load(), elections.Load())
	if to-from+1 >= enough/2 && min(lostJournals.Load(), elections.Load()) == 0 {
		t.Error("one of these never happened")
	}
}

package deliverycoord

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/groupcoord/runtime/runtimetest"
	"github.com/gregorbroker/gregor/protocol/ids"
)

var (
	simSeed  = flag.Uint64("sim.seed", 0, "run only this seed of the simulation")
	simSeeds = flag.Uint64("sim.seeds", 200, "number of seeds of the simulation")
)

// TestCoordinatorsThatAreKilled moves the coordinator between brokers while leaders of share
// partitions write. Each move may lose uncommitted records. Invariants: every write that was answered
// without an error is in the state. A write fails if a later leader has already read the state. It
// also fails if the state was already initialized with a higher state epoch than that of the write.
func TestCoordinatorsThatAreKilled(t *testing.T) {
	if *simSeed != 0 {
		runSimulation(t, *simSeed)
		return
	}
	for seed := uint64(1); seed <= *simSeeds; seed++ {
		runSimulation(t, seed)
	}
}

func runSimulation(t *testing.T, seed uint64) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimWorld(t, seed)
		for range 300 {
			w.step()
		}
		w.check()
		w.leader.Close()
	})
}

// simWorld simulates one partition of __share_group_state, whose leader changes, and the leaders of a
// few share partitions.
type simWorld struct {
	t        *testing.T
	seed     uint64
	r        *rand.Rand
	clock    *runtimetest.Clock
	log      *runtimetest.Log
	epoch    ids.LeaderEpoch // leader epoch of the partition of __share_group_state
	leader   *Service
	electing sync.Mutex // guards epoch, and keeps an append of the former leader out of an election
	keys     []*simKey
	mu       sync.Mutex // guards the keys and their writers, because answers arrive on the goroutines of the service
}

// simKey is what the clients know about the state of one key.
type simKey struct {
	key        deliverystate.Key
	tried      int32 // the highest state epoch that was sent with Initialize
	stateEpoch int32 // the highest state epoch that Initialize has confirmed
	readEpoch  ids.LeaderEpoch
	writers    []*simWriter // all leaders of the partition so far; the last one is the current leader
	finished   map[ids.Offset]int32
	next       ids.Offset
}

// simWriter is a leader of a share partition with the epochs that it has learned.
type simWriter struct {
	leader     ids.LeaderEpoch
	stateEpoch int32
	ready      bool
}

// simLog is the log as the broker with a given leader epoch sees it.
type simLog struct {
	*runtimetest.Log
	w *simWorld
}

func (l simLog) Append(p int32, epoch ids.LeaderEpoch, batch []byte) (ids.Offset, error) {
	l.w.electing.Lock()
	defer l.w.electing.Unlock()
	if epoch != l.w.epoch {
		return 0, kerr.NotLeaderForPartition
	}
	return l.Log.Append(p, epoch, batch)
}

func newSimWorld(t *testing.T, seed uint64) *simWorld {
	w := &simWorld{t: t, seed: seed, r: rand.New(rand.NewPCG(seed, 0)), clock: runtimetest.NewClock(1_700_000_000_000), log: &runtimetest.Log{Hold: true}}
	w.log.OnCommit = func(p int32, hw ids.Offset) { w.leader.Committed(p, hw) }
	for i := range 4 {
		w.keys = append(w.keys, &simKey{key: deliverystate.Key{Group: "g", TopicID: ids.TopicID{1}, Partition: int32(i)}, finished: map[ids.Offset]int32{}})
	}
	w.elect()
	return w
}

// elect makes another broker the leader of the partition of __share_group_state. Some of the
// uncommitted records are lost.
func (w *simWorld) elect() {
	old := w.leader
	w.electing.Lock()
	w.epoch++
	w.electing.Unlock()
	end, hw, _ := w.log.Bounds(0)
	w.log.Truncate(0, hw+ids.Offset(w.r.Int64N(int64(end-hw)+1)))
	w.leader = New(Options{
		Config: Config{UpdatesPerSnapshot: int32(w.r.IntN(5)), ColdInterval: 3000, PruneInterval: 2000, WriteTimeout: 5000, LoadBufferBytes: 1 << 20},
		Log:    simLog{w.log, w}, Clock: w.clock, Logger: zap.NewNop(),
		StatePartitions: func() int32 { return 1 }, TopicPartitions: func(ids.TopicID) int32 { return 4 },
	})
	w.leader.Lead(0, w.epoch)
	if old != nil {
		old.Close()
	}
	synctest.Wait()
}

func (w *simWorld) step() {
	k := w.keys[w.r.IntN(len(w.keys))]
	switch n := w.r.IntN(20); {
	case n == 0:
		w.elect()
	case n == 1:
		w.initialize(k)
	case n <= 4:
		w.read(k)
	case n <= 13:
		w.write(k)
	case n == 14:
		w.clock.Advance(int64(w.r.IntN(2000)))
	default:
		w.log.Commit(0)
	}
	if w.r.IntN(3) > 0 {
		synctest.Wait() // in one third of the cases there is no wait, so that operations overlap
	}
}

func (w *simWorld) initialize(k *simKey) {
	w.mu.Lock()
	isInitialized := k.stateEpoch > 0
	w.mu.Unlock()
	if isInitialized && w.r.IntN(4) > 0 {
		return
	}
	k.tried++
	epoch := k.tried
	w.leader.Initialize(k.key, deliverystate.State{StateEpoch: epoch, StartOffset: ids.NoOffset}, func(err *kerr.Error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if err == nil {
			k.stateEpoch = max(k.stateEpoch, epoch)
		}
	})
}

// read adds a new leader of the share partition. The new leader reads the state.
func (w *simWorld) read(k *simKey) {
	x := &simWriter{leader: ids.LeaderEpoch(len(k.writers))}
	k.writers = append(k.writers, x)
	w.leader.Read(k.key, x.leader, func(s deliverystate.State, err *kerr.Error) {
		if err != nil {
			return
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		x.stateEpoch, x.ready = s.StateEpoch, true
		k.readEpoch = max(k.readEpoch, x.leader)
		w.verify(k, s)
	})
}

// write sends a write request that acknowledges the next record. The request comes from the current
// leader of the share partition or from a former one.
func (w *simWorld) write(k *simKey) {
	if len(k.writers) == 0 {
		return
	}
	w.mu.Lock()
	x := *k.writers[max(0, len(k.writers)-1-w.r.IntN(3))]
	stale := x.leader < k.readEpoch || x.stateEpoch < k.stateEpoch
	w.mu.Unlock()
	if !x.ready {
		return
	}
	o := k.next
	k.next++
	s := deliverystate.State{StateEpoch: x.stateEpoch, LeaderEpoch: x.leader, StartOffset: ids.NoOffset, DeliveryCompleteCount: 1,
		Batches: []deliverystate.Batch{{First: o, Last: o, DeliveryState: deliverystate.Acknowledged, DeliveryCount: 1}}}
	w.leader.Write(k.key, s, func(err *kerr.Error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if err == nil && stale {
			w.t.Errorf("seed %d: a write with epochs %d and %d succeeded after %d and %d", w.seed, x.stateEpoch, x.leader, k.stateEpoch, k.readEpoch)
		}
		if err == nil {
			k.finished[o] = x.stateEpoch
		}
	})
}

// verify checks that the state contains all writes that were answered without an error.
func (w *simWorld) verify(k *simKey, s deliverystate.State) {
	has := map[ids.Offset]bool{}
	for _, b := range s.Batches {
		for o := b.First; o <= b.Last; o++ {
			has[o] = b.DeliveryState == deliverystate.Acknowledged
		}
	}
	for o, epoch := range k.finished {
		if epoch == s.StateEpoch && !has[o] {
			w.t.Errorf("seed %d: offset %d of partition %d was acknowledged, and is not in %+v", w.seed, o, k.key.Partition, s)
		}
	}
}

// check reads all states at the end, when everything can be committed.
func (w *simWorld) check() {
	w.elect()
	w.log.Hold = false
	w.log.Commit(0)
	synctest.Wait()
	for _, k := range w.keys {
		var got error = errors.New("no answer")
		w.leader.Read(k.key, ids.LeaderEpoch(len(k.writers)), func(s deliverystate.State, err *kerr.Error) {
			if got = nil; err == nil {
				w.verify(k, s)
			} else if k.stateEpoch > 0 {
				got = err
			}
		})
		synctest.Wait()
		if got != nil {
			w.t.Fatal(fmt.Errorf("seed %d: %w", w.seed, got))
		}
	}
}

var _ runtime.Log = simLog{}

package clustertime

import (
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

const day = 24 * time.Hour

// world has the true time, and nodes whose system clocks differ from it.
type world struct {
	t       *testing.T
	now     time.Time
	errors  map[ids.NodeID]time.Duration
	clocks  map[ids.NodeID]*Clock
	members Members
	logs    *observer.ObservedLogs
	logger  *zap.Logger
}

// newWorld starts the nodes 1 to n.
func newWorld(t *testing.T, n int) *world {
	core, logs := observer.New(zap.InfoLevel)
	w := &world{t: t, now: time.UnixMilli(1_800_000_000_000), errors: map[ids.NodeID]time.Duration{}, clocks: map[ids.NodeID]*Clock{},
		members: Members{}, logs: logs, logger: zap.New(core)}
	for id := range ids.NodeID(n) {
		w.members[id+1] = true
	}
	for id := range w.members {
		w.start(id)
	}
	return w
}

// start gives a node a new process, whose monotonic clock has an origin of its own.
func (w *world) start(id ids.NodeID) {
	origin := time.Duration(id) * 1000 * day
	w.clocks[id] = New(Options{Node: id, Logger: w.logger,
		System:    func() time.Time { return w.now.Add(w.errors[id]) },
		Monotonic: func() time.Time { return w.now.Add(-origin) }})
	w.clocks[id].SetMembers(w.members)
}

func (w *world) pass(d time.Duration) { w.now = w.now.Add(d) }

// fetch is one exchange, in which the request and the response take the given times.
func (w *world) fetch(follower, leader ids.NodeID, request, response time.Duration) {
	report, answered := w.clocks[follower].Report()
	w.pass(request)
	w.clocks[leader].Receive(follower, report, true)
	answer := w.clocks[leader].Answer()
	w.pass(response)
	answered(answer, true)
}

// settle lets the followers fetch until all have the leader's result.
func (w *world) settle(leader ids.NodeID, followers ...ids.NodeID) {
	for range 4 {
		w.pass(500 * time.Millisecond)
		for _, id := range followers {
			w.fetch(id, leader, 0, 0)
		}
	}
}

// expect compares the two times of a node with the true time.
func (w *world) expect(id ids.NodeID, nowAhead, expiryAhead time.Duration) {
	w.t.Helper()
	now := w.clocks[id].Now().Sub(w.now)
	expiry := time.UnixMilli(w.clocks[id].ExpiryTime()).Sub(w.now)
	if now != nowAhead || expiry != expiryAhead {
		w.t.Errorf("node %d: Now is ahead by %v and ExpiryTime by %v, want %v and %v", id, now, expiry, nowAhead, expiryAhead)
	}
}

func (w *world) expectNoExpiry(id ids.NodeID) {
	w.t.Helper()
	if got := w.clocks[id].ExpiryTime(); got != 0 {
		w.t.Errorf("node %d lets data expire up to %v, want nothing", id, time.UnixMilli(got))
	}
}

func (w *world) expectDifferences(leader ids.NodeID, agreed bool, ahead map[ids.NodeID]int64) {
	w.t.Helper()
	if got := w.clocks[leader].Differences(); got.Agreed != agreed || !maps.Equal(got.AheadMs, ahead) {
		w.t.Errorf("the differences are %+v, want %v and %v", got, agreed, ahead)
	}
}

func TestAJumpHasNoEffectEvenBeforeTheNextFetch(t *testing.T) {
	for _, jump := range []time.Duration{8 * day, -8 * day} {
		for id := ids.NodeID(1); id <= 3; id++ {
			w := newWorld(t, 3)
			w.settle(1, 2, 3)
			w.errors[id] = jump
			w.expect(id, 0, 0)
			w.settle(1, 2, 3)
			w.expect(id, 0, 0)
			w.expectDifferences(1, true, map[ids.NodeID]int64{id: jump.Milliseconds()})
		}
	}
}

func TestClocksThatAgreeAreUsedAsTheyAre(t *testing.T) {
	w := newWorld(t, 3)
	w.errors[2], w.errors[3] = 4*time.Second, -4*time.Second
	w.settle(1, 2, 3)
	w.expect(2, 4*time.Second, 4*time.Second)
	w.expect(3, -4*time.Second, -4*time.Second)
	w.expectDifferences(1, true, nil)
}

// A controller and a broker on one machine have the same wrong clock, and the new leader hears that broker first.
func TestAMinorityThatAgreesDoesNotSetTheTime(t *testing.T) {
	w := newWorld(t, 6)
	w.errors[1], w.errors[4] = 8*day, 8*day
	w.settle(2, 1, 3, 4, 5, 6)
	w.settle(1, 4)
	w.expect(1, 0, 0)
	w.expect(4, 0, 0)
}

func TestWithoutAMajorityDataExpiresByTheEarliestClock(t *testing.T) {
	w := newWorld(t, 3)
	w.errors[1], w.errors[3] = time.Hour, -time.Minute
	w.settle(1, 2, 3)
	w.expect(1, time.Hour, -time.Minute)
	w.expect(2, 0, -time.Minute)
	w.expect(3, -time.Minute, -time.Minute)
	w.expectDifferences(1, false, map[ids.NodeID]int64{2: -3_600_000, 3: -3_660_000})
	if got := w.logs.FilterMessageSnippet("no majority agrees").Len(); got != 2 {
		t.Errorf("%d nodes have warned, want the two whose clocks are not used", got)
	}
}

func TestANodeWaitsAnHourForAnotherClock(t *testing.T) {
	w := newWorld(t, 2)
	w.pass(59 * time.Minute)
	w.expectNoExpiry(1)
	w.pass(time.Minute)
	w.expect(1, 0, 0)
}

func TestAnAgreementEndsAnHourAfterTheLastMajority(t *testing.T) {
	w := newWorld(t, 2)
	w.settle(1, 2)
	w.errors[2] = day
	for range 3500 / 2 {
		w.settle(1, 2)
	}
	w.expect(2, 0, 0)
	for range 200 / 2 {
		w.settle(1, 2)
	}
	w.expect(2, day, 0)
}

func TestTheOnlyNodeUsesItsOwnClock(t *testing.T) {
	w := newWorld(t, 1)
	w.errors[1] = day
	w.expect(1, day, day)
	w.clocks[1].SetMembers(Members{1: true, 2: false})
	w.expectNoExpiry(1)
}

func TestNodesDoNotWaitForPeersThatSendNoClock(t *testing.T) {
	w := newWorld(t, 3)
	w.clocks[1].Receive(99, extensions.ClockReport{}, false) // a tool that reads the metadata log
	w.expectNoExpiry(1)
	w.clocks[1].Receive(3, extensions.ClockReport{}, false)
	w.expect(1, 0, 0)
	_, answered := w.clocks[2].Report()
	answered(extensions.ClockAnswer{}, false)
	w.expect(2, 0, 0)
}

// A leader that was frozen reads old requests of all its followers, and must not conclude that its own clock is ahead.
func TestLateMessagesDoNotCount(t *testing.T) {
	w := newWorld(t, 3)
	w.settle(1, 2, 3)
	second, _ := w.clocks[2].Report()
	third, _ := w.clocks[3].Report()
	w.pass(time.Minute)
	w.clocks[1].Receive(2, second, true)
	w.clocks[1].Receive(3, third, true)
	w.expect(1, 0, 0)
	w.fetch(2, 1, 0, time.Minute)
	w.expect(2, 0, 0)
	if w.logs.Len() > 0 {
		t.Errorf("the nodes have logged %v, want nothing", w.logs.All())
	}
}

func TestAClockAtTheToleranceIsLoggedOnce(t *testing.T) {
	w := newWorld(t, 3)
	w.settle(1, 2, 3)
	for i := range 20 {
		w.errors[3] = tolerance*time.Millisecond + time.Duration(1-2*(i%2))*time.Second
		w.settle(1, 2, 3)
	}
	w.errors[3] = 0
	w.settle(1, 2, 3)
	if all := w.logs.All(); len(all) != 2 || all[0].Level != zap.WarnLevel || all[1].Level != zap.InfoLevel {
		t.Errorf("the nodes have logged %v, want one warning and its end", all)
	}
}

// One node's clock does anything, while leaders change, nodes restart and messages are late. No node may let data expire early.
func TestOneWrongClockNeverMakesDataExpireEarly(t *testing.T) {
	for seed := range uint64(300) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		n := 2 + rnd.IntN(5)
		node := func() ids.NodeID { return ids.NodeID(1 + rnd.IntN(n)) }
		delay := func() time.Duration { return time.Duration(rnd.ExpFloat64()*700) * time.Millisecond }
		w, wrong, leader := newWorld(t, n), node(), node()
		for step := range 400 {
			switch follower := node(); {
			case rnd.IntN(20) == 0:
				w.errors[wrong] = time.Duration(rnd.IntN(21)-10) * day
			case rnd.IntN(40) == 0:
				leader = node()
			case rnd.IntN(40) == 0:
				w.start(follower)
			case follower != leader:
				w.fetch(follower, leader, delay(), delay())
			}
			for id, clock := range w.clocks {
				if ahead := clock.ExpiryTime() - w.now.UnixMilli(); ahead > 0 {
					t.Fatalf("seed %d, step %d: data expires %d ms early on node %d", seed, step, ahead, id)
				}
			}
		}
	}
}

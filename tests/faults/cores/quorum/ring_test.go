package quorum

import (
	"testing"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig/slow"
)

// TestARingKeepsItsLeader runs a network in which each voter reaches a majority, but no two voters
// reach the same majority. Pre-votes and check-quorum could then depose one leader after another. The
// test expects that one leader stays and commits records.
func TestARingKeepsItsLeader(t *testing.T) {
	slow.Test(t, "it runs many seeds")
	const cut, calm, end = 2000, 5000, 15_000 // ms: when the network partition begins, when the elections after it have ended, and when the run ends
	held := 0
	for s := range uint64(150) {
		w := newWorld(Config{Seed: s + 1})
		var res Result
		var err error
		var epochs, leaders []ids.LeaderEpoch
		var committed ids.Offset
		func() {
			defer w.recoverViolation(&res, &err)
			w.draw()
			w.plan = plan{voters: 3 + int(s%3), delay: 3, appendEvery: 50, kraft: int16(s % 2), config: w.plan.config}
			w.build()
			w.after(cut, func() { w.ringFor(end - cut) })
			w.play(calm)
			committed = w.checker.committedEnd
			for _, n := range w.nodes {
				epochs = append(epochs, n.rep.Core().HardState().Epoch)
			}
			w.play(end)
			for i, n := range w.nodes {
				if n.rep.Core().HardState().Epoch != epochs[i] {
					t.Errorf("seed %d, %d voters: node %d went from epoch %d to %d", s+1, w.plan.voters, n.id, epochs[i], n.rep.Core().HardState().Epoch)
				}
				if n.rep.Core().Role() == raft.Leader {
					leaders = append(leaders, n.rep.Core().HardState().Epoch)
				}
			}
		}()
		if err != nil || len(leaders) != 1 || w.checker.committedEnd < committed+50 {
			t.Errorf("seed %d, %d voters: leaders of epochs %v, committed %d and %d in the end: %v", s+1, w.plan.voters, leaders, committed, w.checker.committedEnd, err)
		}
		if w.faults[Ring] > 0 { // with three voters, the ring has no effect if the leader still reaches both others
			held++
		}
	}
	if held < 100 {
		t.Errorf("in %d runs only the ring held anything", held)
	}
}

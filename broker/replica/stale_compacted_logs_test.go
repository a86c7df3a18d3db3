package replica

import (
	"slices"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// movedAwayAndBack returns a running broker 1 whose replica of "t" has left and returned within one delta. The replica is not in
// Adding, as after a second reassignment by Apache Kafka's controllers.
func movedAwayAndBack(t *testing.T, policy string, leader ids.NodeID) *world {
	w := newWorld(t)
	w.m.MarkStrays()
	w.create("t", 1, 1, 1)
	w.mustAppend(tp("t", 0), 3)
	w.alter("t", "cleanup.policy", policy)
	w.apply(&records.PartitionChangeRecord{TopicID: idOf("t", 1), Leader: 2, Replicas: []ids.NodeID{2, 3}, ISR: []ids.NodeID{2}},
		&records.PartitionChangeRecord{TopicID: idOf("t", 1), Leader: leader, Replicas: []ids.NodeID{2, 3, 1}})
	return w
}

// expectOldLog checks whether the log of movedAwayAndBack is "kept", "stray" or "deleted".
func (w *world) expectOldLog(want string) {
	w.t.Helper()
	w.m.finishRemovals()
	got, names := "deleted", w.names()
	if slices.Contains(names, "t-0") {
		got = "kept"
	} else if slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, "-stray") }) {
		got = "stray"
	}
	if got != want {
		w.t.Fatalf("the old log is %s, want %s: %v", got, want, names)
	}
}

func TestReturnedReplicaDeletesOnlyACompactedLog(t *testing.T) {
	movedAwayAndBack(t, "compact", 2).expectOldLog("deleted")
	movedAwayAndBack(t, "delete", 2).expectOldLog("kept")
}

func TestReturnedReplicaKeepsItsLogUntilThereIsALeader(t *testing.T) {
	for leader, want := range map[ids.NodeID]string{2: "deleted", 3: "stray"} { // the election of 3 is unclean
		t.Run(want, func(t *testing.T) {
			w := movedAwayAndBack(t, "compact", ids.NoNode)
			w.lead("t", 1, ids.NoNode, 2)
			w.expectOldLog("kept")
			w.lead("t", 1, leader, leader)
			w.expectOldLog(want)
		})
	}
}

func TestReturnedReplicaThatHasLedKeepsItsLog(t *testing.T) {
	w := movedAwayAndBack(t, "compact", ids.NoNode)
	w.lead("t", 1, 1, 1)
	w.lead("t", 1, 1, 1, 2)
	w.lead("t", 1, 2, 2)
	w.expectOldLog("kept")
}

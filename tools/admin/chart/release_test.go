package chart

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"
)

// nodesOf returns nodes with ids from 0. The letters mean: in sync, running, and stopped.
func nodesOf(letters string) (nodes []node) {
	for i, letter := range letters {
		nodes = append(nodes, node{id: int32(i), health: map[rune]health{'+': inSync, '~': running, '-': stopped}[letter]})
	}
	return nodes
}

func firstIDs(n int) []int32 { return idsOf(nodesOf(strings.Repeat("+", n))) }

// verdict is "", "waits: CAUSE" or "refuses: CAUSE".
func verdict(err error) string {
	switch {
	case err == nil:
		return ""
	case isRefusal(err):
		return "refuses: " + err.Error()
	}
	return "waits: " + err.Error()
}

func expect(t *testing.T, name string, err error, prefix string) {
	t.Helper()
	if got := verdict(err); !strings.HasPrefix(got, prefix) || (got == "") != (prefix == "") {
		t.Errorf("%s: got %q, want %q", name, got, prefix)
	}
}

func TestChangeWaitsOnlyIfAHealthyPodStops(t *testing.T) {
	for _, c := range []struct {
		name, brokers, voters       string
		wantedBrokers, wantedVoters int
		restarts, want              string
	}{
		{"a new topic beside a stopped broker", "-++", "-++", 3, 3, "", ""},
		{"more brokers beside a slow one", "+~+", "+~+", 4, 4, "", ""},
		{"a healthy restart", "+++", "+++", 3, 3, "brokers", ""},
		{"a restart beside a stopped broker", "-++", "-++", 3, 3, "brokers", "waits: the change would stop node 2 while node 0"},
		{"a restart beside a slow broker", "+~+", "+~+", 3, 3, "brokers", "waits: the change would stop node 2 while node 1"},
		{"a restart that begins with the sick broker", "++~", "++~", 3, 3, "brokers", ""},
		{"a restart that has stopped at a pod", "+~-", "+~-", 3, 3, "brokers", ""},
		{"a restart without the HTTP port", "---", "---", 3, 3, "brokers", "waits: no node answers"},
		{"controllers restart beside a sick broker", "-++", "+++", 3, 3, "controllers", ""},
		{"controllers restart beside a sick controller", "+++", "+-+", 3, 3, "controllers", "waits: the change would stop node 2 while node 1"},
		{"brokers restart beside a sick controller", "+++", "+-+", 3, 3, "brokers", ""},
		{"a sick broker leaves during a restart", "+++-+", "+++", 3, 3, "brokers", ""},
		{"a sick voter leaves", "+++-", "+++-", 3, 3, "", ""},
		{"a healthy voter leaves beside a sick one", "-+++", "-+++", 3, 3, "", "waits: the remaining controllers would have no majority"},
		{"one of five voters leaves beside a sick one", "-++++", "-++++", 4, 4, "", ""},
		{"half of the voters leave", "++++", "++++", 2, 2, "", "refuses: 2 of 4 controllers would stop"},
	} {
		r := Release{Brokers: firstIDs(c.wantedBrokers), Voters: firstIDs(c.wantedVoters),
			RestartsBrokers: c.restarts == "brokers", RestartsControllers: c.restarts == "controllers"}
		s := state{nodesOf(c.brokers), nodesOf(c.voters)}
		expect(t, c.name, r.checkChange(s), c.want)
		if c.want != "" && !r.dependsOnHealth(s) {
			t.Errorf("%s: the Job would not probe the nodes", c.name)
		}
	}
}

func TestABriefFailureOnlyRestartsTheWaitForReadyPods(t *testing.T) {
	var r readiness
	expect(t, "the first look", r.check(nil, time.Unix(100, 0)), "waits: the nodes are in sync")
	expect(t, "a failure", r.check(errors.New("behind"), time.Unix(110, 0)), "waits: behind")
	expect(t, "in sync again", r.check(nil, time.Unix(125, 0)), "waits: the nodes are in sync")
	expect(t, "too early", r.check(nil, time.Unix(144, 0)), "waits: the nodes are in sync")
	expect(t, "ready", r.check(nil, time.Unix(145, 0)), "")
}

func TestOnlyNewNodesDelayTheEndOfAChange(t *testing.T) {
	r := Release{Brokers: firstIDs(2), Voters: firstIDs(2)}
	withSecond := func(second node) state {
		second.id = 1
		return state{[]node{{}, second}, nodesOf("++")}
	}
	expect(t, "an active broker", r.checkJoined(withSecond(node{})), "")
	expect(t, "a sick broker", r.checkJoined(withSecond(node{isFenced: true, replicas: 1})), "")
	expect(t, "a starting broker", r.checkJoined(withSecond(node{isFenced: true})), "waits: broker 1 has not joined")
	expect(t, "a missing broker", r.checkJoined(state{nodesOf("+"), nodesOf("++")}), "waits: broker 1 has not joined")
	expect(t, "a missing voter", r.checkJoined(state{nodesOf("++"), nodesOf("+")}), "waits: controller 1 has not joined")
}

func TestOnlyStoppedAndEmptyNodesAreRemoved(t *testing.T) {
	expect(t, "stopped", checkRemovable(nodesOf("-"), nodesOf("-")), "")
	expect(t, "a running broker", checkRemovable(nodesOf("~"), nil), "waits: node 0 has not stopped")
	expect(t, "a running voter", checkRemovable(nil, nodesOf("+")), "waits: node 0 has not stopped")
	expect(t, "replicas", checkRemovable([]node{{id: 3, replicas: 1}}, nil), "refuses: broker 3 was stopped with replicas")
}

func TestOnlyEmptyBrokersThatStayAreUncordoned(t *testing.T) {
	brokers := []node{
		{id: 0}, {id: 1, mayBeCordoned: true}, {id: 2, mayBeCordoned: true, replicas: 1},
		{id: 3, mayBeCordoned: true, isFenced: true}, {id: 4, mayBeCordoned: true},
	}
	if got := (Release{Brokers: firstIDs(4)}).drainedBrokers(state{brokers: brokers}); !slices.Equal(got, []int32{1}) {
		t.Errorf("got %v", got)
	}
}

func TestAnotherClusterIDIsRefused(t *testing.T) {
	r := Release{ClusterID: "new"}
	expect(t, "the same", r.checkClusterID("new"), "")
	expect(t, "another", r.checkClusterID("old"), "refuses: the volumes belong to the cluster old, not new: set clusterId to old")
}

package rackloss

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/gregorbroker/gregor/controller/balance"
)

// layout has a node for each letter, which is its rack. A capital letter is cordoned or down, and a dash has no rack.
func layout(brokers, voters string) (c Cluster) {
	rackOf := func(letter rune) string { return strings.Trim(strings.ToLower(string(letter)), "-") }
	for i, letter := range brokers {
		c.Brokers = append(c.Brokers, Broker{int32(i), rackOf(letter), 'A' <= letter && letter <= 'Z'})
	}
	for i, letter := range voters {
		c.Voters = append(c.Voters, Voter{int32(100 + i), rackOf(letter), 'A' <= letter && letter <= 'Z'})
	}
	return c
}

func TestCauses(t *testing.T) {
	on := func(topic string, least int, replicas ...int32) Partition {
		return Partition{topic, replicas, replicas, least}
	}
	for _, test := range []struct {
		brokers, voters string
		partition       Partition
		risks, summary  string
	}{
		{"abc", "abc", on("t", 2, 0, 1, 2), "", "The cluster survives"},
		{"abc", "---", on("t", 2, 0, 1, 2), "", "the quorum was not checked"},
		{"aabc", "abc", on("t", 2, 0, 1, 2), "placement[a]", "needs rack a"},
		{"aabc", "abc", on("t", 1, 0, 1, 2), "", "The cluster survives"},
		{"aabC", "abc", on("t", 2, 0, 1, 2), "cordon[a]", "needs rack a"},
		{"aabb", "abc", on("t", 2, 0, 1, 2), "racks[a]", "needs rack a"},
		{"aaab", "abc", on("t", 2, 0, 1, 2), "placement[a]", "needs rack a"}, // it could at least stay readable
		{"aabb", "abc", on("t", 2, 0, 1, 2, 3), "", "any one of the 3 racks"},
		{"abc", "abc", on("t", 2, 0, 1), "replicas[a b]", "needs racks a, b"},
		{"abc", "abc", on("t", 1, 0), "single[a]", "except for the topics with one replica"},
		{"abc", "abc", on("__consumer_offsets", 1, 0), "replicas[a]", "needs rack a"},
		{"abc", "abc", Partition{"t", []int32{0, 1, 2}, []int32{0, 1}, 2}, "out-of-sync[a b]", "needs racks a, b"},
		{"abc", "aab", Partition{}, "placement[a]", "needs rack a"},
		{"abc", "aabbc", Partition{}, "", "The cluster survives"},
		{"abc", "aabc", Partition{}, "placement[a]", "needs rack a"},
		{"ab", "aab", Partition{}, "racks[a]", "needs rack a"},
		{"abc", "b", Partition{}, "replicas[b]", "needs rack b"},
		{"abc", "abC", Partition{}, "out-of-sync[a b]", "needs racks a, b"},
	} {
		c := layout(test.brokers, test.voters)
		c.Partitions = []Partition{test.partition}
		v, risks := Judge(c), ""
		for _, r := range Risks(v.Losses...) {
			risks += fmt.Sprintf("%s%v", r.Cause, r.Racks)
		}
		if risks != test.risks || !strings.Contains(v.Summary(), test.summary) {
			t.Errorf("%+v: got %q and %q", test, risks, v.Summary())
		}
	}
	for _, brokers := range []string{"---", "aaa", "abc-"} {
		if summary := Judge(layout(brokers, "abc")).Summary(); summary != "" {
			t.Errorf("%s: %s", brokers, summary)
		}
	}
}

// The advised command must remove the finding. TestRackVerdictIsTrue compares the verdict with whole nodes.
func TestBalancingRepairsEachMisplacement(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := layout(rapid.StringMatching(`[a-d]{5,9}[A-D]{0,2}`).Draw(t, "racks"), "")
		var planned balance.Cluster
		var all []int32
		for _, b := range c.Brokers {
			state := balance.Serving
			if b.Cordoned {
				state = balance.Draining
			} else {
				all = append(all, b.ID)
			}
			planned.Brokers = append(planned.Brokers, balance.Broker{ID: b.ID, Rack: b.Rack, State: state})
		}
		for i := range int32(20) {
			on := rapid.Permutation(all).Draw(t, "brokers")[:rapid.IntRange(1, 5).Draw(t, "replicas")]
			c.Partitions = append(c.Partitions, Partition{"t", on, on, rapid.IntRange(1, 3).Draw(t, "minimum")})
			planned.Partitions = append(planned.Partitions,
				balance.Partition{Topic: "t", Index: i, Replicas: on, InSync: on, Leader: on[0], Size: int64(i%3) << 20})
		}
		for _, m := range balance.Make(planned, balance.Goals{Even: true}).Moves {
			c.Partitions[m.Partition].Replicas, c.Partitions[m.Partition].InSync = m.To, m.To
		}
		if risks := Risks(Judge(c).Losses...); slices.ContainsFunc(risks, func(r Risk) bool { return r.Cause == Misplaced }) {
			t.Fatal(risks)
		}
	})
}

func TestMistypedRackGetsNoPromise(t *testing.T) {
	for _, name := range []string{"Zone-a", "zone_a", `"zone-a"`} {
		c := layout("abc", "abc")
		c.Brokers[0].Rack, c.Voters[0].Rack = "zone-a", name
		if summary := Judge(c).Summary(); !strings.Contains(summary, "count as two racks") {
			t.Error(summary)
		}
	}
}

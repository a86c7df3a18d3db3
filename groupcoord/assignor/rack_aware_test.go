package assignor

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// Every partition gets a member. It gets one in another rack only if its own rack has no subscriber.
// An unchanged group keeps its assignment.
func TestRackAwareKeepsPartitionsInTheirRacks(t *testing.T) {
	names, topics := []string{"", "a", "b", "c"}, []ids.TopicID{{1}, {2}, {3}}
	for seed := range uint64(2000) {
		rnd := rand.New(rand.NewPCG(seed, 2))
		partitions, racks := map[ids.TopicID][]int32{}, map[ids.TopicID][]string{}
		for _, id := range topics {
			for p := range int32(rnd.IntN(7)) {
				partitions[id], racks[id] = append(partitions[id], p), append(racks[id], names[rnd.IntN(4)])
			}
		}
		members := make([]Member, rnd.IntN(10))
		for i := range members {
			members[i] = Member{ID: fmt.Sprint(i), Topics: topics[rnd.IntN(1+int(seed%3)):]}
			if r := rnd.IntN(4); r > 0 {
				members[i].Rack = &names[r]
			}
		}
		assign := func() []Assignment {
			return RackAware(members, func(id ids.TopicID) []int32 { return partitions[id] }, func(id ids.TopicID, p int32) string { return racks[id][p] }, Narrow)
		}
		out := assign()
		checkSimple(t, seed, members, out, partitions, false)
		for i := range members {
			members[i].Owned = out[i]
			eachPartition(out[i], func(tp ids.TopicIDPartition) {
				local := func(m Member) bool {
					return m.Rack != nil && *m.Rack == racks[tp.Topic][tp.Partition] && slices.Contains(m.Topics, tp.Topic)
				}
				if !local(members[i]) && slices.ContainsFunc(members, local) {
					t.Fatalf("seed %d: member %d has %v, whose rack has a subscriber", seed, i, tp)
				}
			})
		}
		if again := assign(); !slices.EqualFunc(out, again, Assignment.Equal) {
			t.Fatalf("seed %d: %v becomes %v without a reason", seed, out, again)
		}
	}
}

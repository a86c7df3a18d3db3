package assignor

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig/testseed"
)

// history is a group with equal subscriptions that changes at random.
type history struct {
	Group
	rnd      *rand.Rand
	topics   []ids.TopicID
	replicas map[ids.TopicID][][]string // by partition: the racks
	factor   int                        // of replication; 0 for a cluster without racks
}

var rackNames = []string{"a", "b", "c", "no broker"}

func newHistory(rnd *rand.Rand, topics, partitions, factor int) *history {
	h := &history{rnd: rnd, factor: factor, replicas: map[ids.TopicID][][]string{}}
	h.Partitions = func(x ids.TopicID) int32 { return int32(len(h.replicas[x])) }
	h.Racks = func(x ids.TopicID, p int32) []string { return h.replicas[x][p] }
	for t := range 1 + rnd.IntN(topics) {
		h.topics = append(h.topics, id(t))
		for range 1 + rnd.IntN(partitions) {
			h.addPartition(id(t))
		}
	}
	return h
}

func (h *history) addPartition(x ids.TopicID) {
	var racks []string
	for _, r := range h.rnd.Perm(3)[:h.factor] {
		racks = append(racks, rackNames[r])
	}
	h.replicas[x] = append(h.replicas[x], racks)
}

func (h *history) change() {
	rack := &rackNames[h.rnd.IntN(7)/2]
	at := h.rnd.IntN(max(1, len(h.Members)))
	switch op := h.rnd.IntN(8); {
	case op < 4 || len(h.Members) < 2:
		h.Members = slices.Insert(h.Members, at, Member{ID: fmt.Sprint(h.rnd.Uint64()), Topics: h.topics, Rack: rack})
	case op < 6:
		h.Members = slices.Delete(h.Members, at, at+1)
	case op == 6:
		h.Members[at].Rack = rack
	default:
		h.addPartition(h.topics[h.rnd.IntN(len(h.topics))])
	}
}

// apply runs an assignor, and checks that its result is even and that a second run changes nothing.
func (h *history) apply(t *testing.T, assign Assign) {
	t.Helper()
	out := assign(h.Group)
	counts := map[ids.TopicID][]int{{}: make([]int, len(out))} // the zero id stands for the total
	for _, x := range h.topics {
		counts[x] = make([]int, len(out))
	}
	for m, a := range out {
		h.Members[m].Owned = a
		counts[ids.TopicID{}][m] = a.Count()
		for _, tp := range a {
			counts[tp.Topic][m] = len(tp.Partitions)
		}
	}
	for x, list := range counts {
		if slices.Max(list)-slices.Min(list) > 1 {
			t.Fatalf("the members have %v partitions of topic %v", list, x)
		}
	}
	if again := assign(h.Group); !slices.EqualFunc(out, again, Assignment.Equal) {
		t.Fatalf("%v becomes %v without a reason", out, again)
	}
}

// remotePrice is the price of a partition in another rack. A partition with a new owner has the price 1.
const remotePrice = 1000

func price(g Group, m int, tp ids.TopicIDPartition) (sum int) {
	if !slices.Contains(g.Racks(tp.Topic, tp.Partition), *g.Members[m].Rack) {
		sum += remotePrice
	}
	if !g.Members[m].Owned.Has(tp) {
		sum++
	}
	return sum
}

const maxSolvedMembers = 5

// lowestPrice tries every member for every partition, and returns the price of the best even assignment.
func lowestPrice(g Group) int {
	type counts struct{ topic, total [maxSolvedMembers]int8 }
	n := len(g.Members)
	even := func(c [maxSolvedMembers]int8) bool { return slices.Max(c[:n])-slices.Min(c[:n]) <= 1 }
	best := map[counts]int{{}: 0}
	for _, x := range g.Members[0].Topics {
		size := g.Partitions(x)
		for p := range size {
			next := map[counts]int{}
			for m := range n {
				more := price(g, m, ids.TopicIDPartition{Topic: x, Partition: p})
				for c, sum := range best {
					c.topic[m]++
					c.total[m]++
					if int(c.topic[m]-1)*n >= int(size) || p == size-1 && !even(c.topic) {
						continue
					}
					if p == size-1 {
						clear(c.topic[:])
					}
					if old, known := next[c]; !known || sum+more < old {
						next[c] = sum + more
					}
				}
			}
			best = next
		}
	}
	lowest := 1 << 30
	for c, sum := range best {
		if even(c.total) {
			lowest = min(lowest, sum)
		}
	}
	return lowest
}

func seeded(t *testing.T) *rand.Rand {
	seed := testseed.Get()
	t.Logf("seed %d", seed)
	return rand.New(rand.NewPCG(seed, 0))
}

// After each change, as many partitions are local as in the best even assignment. The moves are close to its moves.
func TestUniformIsCloseToTheOptimum(t *testing.T) {
	rnd := seeded(t)
	for factor := range 4 {
		moved, needed, worst := 0, 0, 0
		for range 60 {
			h := newHistory(rnd, 4, 7, factor)
			h.change()
			h.apply(t, Uniform)
			for h.change(); len(h.Members) <= maxSolvedMembers && rnd.IntN(15) > 0; h.change() {
				got, want := 0, lowestPrice(h.Group)
				for m, a := range Uniform(h.Group) {
					eachPartition(a, func(tp ids.TopicIDPartition) { got += price(h.Group, m, tp) })
				}
				if got/remotePrice != want/remotePrice {
					t.Fatalf("%d partitions are remote, want %d", got/remotePrice, want/remotePrice)
				}
				moved += got % remotePrice
				needed += want % remotePrice
				worst = max(worst, got-want)
				h.apply(t, Uniform)
			}
		}
		t.Logf("replicas in %d racks: %d moves, optimum %d; at most %d more in one change", factor, moved, needed, worst)
		if moved*100 > needed*103 {
			t.Error("too many partitions move")
		}
	}
}

func TestEachTopicStaysEven(t *testing.T) {
	rnd := seeded(t)
	for round := range 60 {
		h := newHistory(rnd, 12, 1+rnd.IntN(60), rnd.IntN(4))
		simple := func(overlap Overlap) Assign {
			return func(g Group) []Assignment {
				return Simple(g.Members, func(x ids.TopicID) []int32 { return upTo(g.Partitions(x)) }, overlap)
			}
		}
		for range 15 {
			for range 1 + rnd.IntN(12) {
				h.change()
			}
			h.apply(t, []Assign{Uniform, simple(Narrow), simple(Wide)}[round%3])
			for _, m := range h.Members {
				for _, tp := range m.Owned {
					if len(slices.Compact(slices.Clone(tp.Partitions))) < len(tp.Partitions) {
						t.Fatalf("a member has a partition twice: %v", tp)
					}
				}
			}
		}
	}
}

func TestAnotherSubscriptionLeavesEqualMembersEven(t *testing.T) {
	h := newHistory(seeded(t), 8, 30, 1)
	for range 30 {
		h.change()
		h.apply(t, func(g Group) []Assignment {
			g.Members = append(slices.Clone(g.Members), Member{ID: "other"})
			return Uniform(g)[:len(h.Members)]
		})
	}
}

// BenchmarkUniformWithRacks adds one member to a group whose partitions have replicas in two random racks.
func BenchmarkUniformWithRacks(b *testing.B) {
	for _, c := range []struct{ members, topics, partitions, racks int }{
		{10_000, 100, 50, 3}, {100_000, 100, 1000, 3}, {1000, 10_000, 10, 3}, {1000, 1000, 10, 30}, {10_000, 100, 1000, 30},
	} {
		b.Run(fmt.Sprintf("%+v", c), func(b *testing.B) {
			g := divided(c.members, c.topics, c.partitions, true)
			rnd := rand.New(rand.NewPCG(1, 1))
			racks := make([]string, 1<<17)
			for i := range racks {
				racks[i] = fmt.Sprint(rnd.IntN(c.racks))
			}
			g.Racks = func(x ids.TopicID, p int32) []string {
				return racks[(int(x[14])<<8|int(x[15]))*c.partitions+int(p):][:2]
			}
			for m := range g.Members {
				g.Members[m].Rack = &racks[m]
			}
			for m, a := range Uniform(g) {
				g.Members[m].Owned = a
			}
			g.Members = append(g.Members, Member{ID: "new", Topics: g.Members[0].Topics, Rack: &racks[0]})
			for b.Loop() {
				Uniform(g)
			}
		})
	}
}

// A member that leaves or joins must move its own 25 partitions. With topics that are smaller than a zone, almost no others move.
func TestRollingDeploymentWithRacksMovesFewPartitions(t *testing.T) {
	const members, topics, partitions, replaced = 120, 300, 10, 20
	racks := []string{"a", "b", "c", "a"}
	g := divided(members, topics, partitions, true)
	g.Racks = func(x ids.TopicID, p int32) []string { return racks[(int(x[15])+int(p))%3:][:2] }
	for m := range g.Members {
		g.Members[m].Rack = &racks[m%3]
	}
	assign := func() (moved int) {
		for m, a := range Uniform(g) {
			eachPartition(a, func(tp ids.TopicIDPartition) {
				if !g.Members[m].Owned.Has(tp) {
					moved++
				}
			})
			g.Members[m].Owned = a
		}
		return moved
	}
	assign()
	moved := 0
	for i := range replaced {
		old := g.Members[0]
		g.Members = g.Members[1:]
		moved += assign()
		g.Members = append(g.Members, Member{ID: fmt.Sprint("new", 100+i), Topics: old.Topics, Rack: old.Rack})
		moved += assign()
	}
	if needed := 2 * replaced * topics * partitions / members; moved*100 > needed*105 {
		t.Errorf("%d partitions have moved instead of %d", moved, needed)
	}
}

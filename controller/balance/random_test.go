package balance

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

var seeds = flag.Uint64("seeds", 100, "the number of random clusters")

const gib = 1 << 30

// shape describes a cluster whose old brokers have all replicas, and whose new ones are empty.
type shape struct {
	old, added, racks, partitions, factor int
	ignoreRacks                           bool
	size                                  func() int64
}

func (s shape) cluster(r *rand.Rand) Cluster {
	var c Cluster
	for id := range s.old + s.added {
		b := Broker{ID: int32(id)}
		if s.racks > 0 {
			b.Rack = fmt.Sprint("rack", id%s.racks)
		}
		c.Brokers = append(c.Brokers, b)
	}
	for topic := 0; len(c.Partitions) < s.partitions; topic++ {
		size := s.size()
		for i := range min(1+r.IntN(30), s.partitions-len(c.Partitions)) {
			p := Partition{Topic: fmt.Sprint("t", topic), Index: int32(i), Size: size/2 + r.Int64N(size+1)}
			for len(p.Replicas) < s.factor {
				id := int32(r.IntN(s.old))
				sameRack := func(other int32) bool { return c.Brokers[other].Rack == c.Brokers[id].Rack }
				if !slices.Contains(p.Replicas, id) && (s.ignoreRacks || len(p.Replicas) >= s.racks || !slices.ContainsFunc(p.Replicas, sameRack)) {
					p.Replicas = append(p.Replicas, id)
				}
			}
			p.Leader, p.InSync = p.Replicas[0], p.Replicas
			c.Partitions = append(c.Partitions, p)
		}
	}
	return c
}

// sizes returns sizes of which a fifth are 0, and whose others span the given factor.
func sizes(r *rand.Rand, span float64) func() int64 {
	return func() int64 { return one(r.IntN(5) > 0) * int64(gib/math.Pow(span, r.Float64())) }
}

func bytesOf(c Cluster) map[int32]int64 {
	bytes := map[int32]int64{}
	for _, p := range c.Partitions {
		for _, id := range p.Replicas {
			bytes[id] += p.Size
		}
	}
	return bytes
}

// troubled returns a cluster with everything that can be wrong with one.
func troubled(r *rand.Rand) Cluster {
	s := shape{old: 1 + r.IntN(9), added: r.IntN(3), partitions: r.IntN(300), ignoreRacks: r.IntN(2) == 0, size: sizes(r, 1e5)}
	s.racks, s.factor = r.IntN(min(s.old, 4)+1), 1+r.IntN(min(s.old, 4))
	c := s.cluster(r)
	bytes, limited := bytesOf(c), r.IntN(3) > 0
	for i := range c.Brokers {
		b := &c.Brokers[i]
		if r.IntN(5) == 0 {
			b.State = State(r.IntN(4))
		}
		if used := bytes[b.ID] + r.Int64N(gib); limited {
			b.Free = r.Int64N(2*used + gib)
			b.Capacity = used + b.Free
		}
	}
	want := r.IntN(5)
	for i := range c.Partitions {
		p := &c.Partitions[i]
		if p.Topic == "t0" {
			p.Want = want
		}
		if p.Moving = r.IntN(50) == 0; r.IntN(50) == 0 {
			p.Leader = -1
		}
	}
	return c
}

// after returns the cluster as the moves leave it.
func after(c Cluster, plan Plan) Cluster {
	next := Cluster{slices.Clone(c.Brokers), slices.Clone(c.Partitions)}
	index := map[string]int{}
	for i, p := range c.Partitions {
		index[fmt.Sprint(p.Topic, "-", p.Index)] = i
	}
	for _, m := range plan.Moves {
		p := &next.Partitions[index[fmt.Sprint(m.Topic, "-", m.Partition)]]
		p.Replicas, p.InSync, p.Leader = m.To, m.To, m.To[0]
	}
	was, is := bytesOf(c), bytesOf(next)
	for i, b := range next.Brokers {
		if b.Capacity > 0 {
			next.Brokers[i].Free += was[b.ID] - is[b.ID]
		}
	}
	return next
}

// racksOf counts the racks that protect a partition and go on.
func racksOf(c Cluster, replicas []int32) int {
	racks := map[string]bool{}
	for _, id := range replicas {
		b := c.Brokers[id]
		if b.State != Dead && slices.ContainsFunc(c.Brokers, func(o Broker) bool { return o.Rack == b.Rack && o.State <= Away }) {
			racks[b.Rack] = true
		}
	}
	return len(racks)
}

func checkSafety(t *testing.T, c Cluster, plan Plan) {
	next, incoming := after(c, plan), map[int32]int64{}
	for i, was := range c.Partitions {
		is := next.Partitions[i]
		stuck := slices.ContainsFunc(plan.Obstacles, func(o Obstacle) bool { return o.Topic == was.Topic && o.Partition == was.Index })
		want := len(was.Replicas)
		if was.Want > 0 {
			want = was.Want
		}
		switch {
		case len(slices.Compact(slices.Sorted(slices.Values(is.Replicas)))) != len(is.Replicas):
			t.Errorf("a broker twice: %+v", is)
		case (was.Moving || was.Leader < 0) && !slices.Equal(was.Replicas, is.Replicas):
			t.Errorf("%+v has moved", was)
		case len(is.Replicas) < min(want, len(was.Replicas)), len(is.Replicas) != want && !stuck:
			t.Errorf("%+v becomes %v", was, is.Replicas)
		case want >= len(was.Replicas) && racksOf(c, is.Replicas) < racksOf(c, was.Replicas):
			t.Errorf("fewer racks: %+v becomes %v", was, is.Replicas)
		}
		for _, id := range is.Replicas {
			if !slices.Contains(was.Replicas, id) {
				if incoming[id] += was.Size; c.Brokers[id].State != Serving {
					t.Errorf("%+v gets a replica", c.Brokers[id])
				}
			}
			if c.Brokers[id].State >= Draining && !stuck && !was.Moving {
				t.Errorf("%+v stays on broker %d without a reason", was, id)
			}
		}
	}
	copied := int64(0)
	for _, b := range c.Brokers {
		if copied += incoming[b.ID]; b.Capacity > 0 && incoming[b.ID] > b.Free {
			t.Errorf("%+v gets %d bytes", b, incoming[b.ID])
		}
	}
	for _, m := range plan.Moves {
		if copied -= m.Bytes; m.Reason == "" {
			t.Errorf("no reason: %+v", m)
		}
	}
	if copied != 0 {
		t.Errorf("the plan's bytes are off by %d", copied)
	}
}

func TestPlansAreSafeAndFinal(t *testing.T) {
	t.Parallel()
	moves, postponed := 0, uint64(0)
	for seed := range *seeds {
		r := rand.New(rand.NewPCG(seed, 0))
		c, goals := troubled(r), Goals{Even: r.IntN(4) > 0}
		pl := newPlanner(c)
		plan := pl.make(goals)
		checkSafety(t, c, plan)
		if again := Make(after(c, plan), goals); len(again.Moves) > 0 {
			if postponed++; !pl.postponed {
				t.Errorf("a second plan: %+v", again.Moves)
			}
		}
		r.Shuffle(len(c.Partitions), func(i, j int) { c.Partitions[i], c.Partitions[j] = c.Partitions[j], c.Partitions[i] })
		slices.Reverse(c.Brokers)
		if !reflect.DeepEqual(plan, Make(c, goals)) {
			t.Error("the order of the input changes the plan")
		}
		if moves += len(plan.Moves); t.Failed() {
			t.Fatal("seed ", seed)
		}
	}
	t.Logf("%d moves; %d of %d clusters need a second plan, because a disk must be freed first", moves, postponed, *seeds)
	if moves < int(*seeds) || postponed > *seeds/10 {
		t.Fail()
	}
}

// mustMove is the least that gives all serving brokers of a group the same bytes. If each rack has one replica of every partition,
// the racks are the groups.
func mustMove(c Cluster, byRack bool) (must int64, spread float64) {
	bytes, groups := bytesOf(c), map[string][]Broker{}
	for _, b := range c.Brokers {
		if !byRack {
			b.Rack = ""
		}
		groups[b.Rack] = append(groups[b.Rack], b)
	}
	for _, group := range groups {
		var sum, serving int64
		for _, b := range group {
			sum, serving = sum+bytes[b.ID], serving+one(b.State == Serving)
		}
		for _, b := range group {
			if b.State == Serving {
				must += max(0, sum/serving-bytes[b.ID])
				spread = max(spread, math.Abs(float64(bytes[b.ID]*serving)/float64(sum)-1))
			}
		}
	}
	return must, spread
}

func TestPlansCopyLittleAndEndEven(t *testing.T) {
	t.Parallel()
	worst := 0.0
	for seed := range *seeds {
		r := rand.New(rand.NewPCG(seed, 1))
		s := shape{old: 6 + r.IntN(10), added: r.IntN(5), racks: 3 * r.IntN(2), factor: 3, size: sizes(r, 1000)}
		s.partitions = (s.old + s.added) * (40 + r.IntN(40))
		c := s.cluster(r)
		if r.IntN(2) == 0 {
			c.Brokers[r.IntN(s.old)].State = Draining
		}
		plan := Make(c, Goals{Even: true})
		var copied int64
		for _, m := range plan.Moves {
			copied += m.Bytes
		}
		must, _ := mustMove(c, s.racks > 0)
		_, spread := mustMove(after(c, plan), s.racks > 0)
		if worst = max(worst, float64(copied)/float64(must)); worst > 1.2 || spread > 0.15 || len(plan.Obstacles) > 0 {
			t.Fatalf("seed %d: copies %d bytes where %d must move, and a broker is %.2f from the mean; %v", seed, copied, must, spread, plan.Obstacles)
		}
	}
	t.Logf("at most %.3f times the bytes that must move", worst)
}

// BenchmarkPlan plans 100,000 partitions with three replicas on 100 brokers.
func BenchmarkPlan(b *testing.B) {
	for _, x := range []struct {
		name    string
		shape   shape
		drained int
	}{
		{"one broker is new", shape{old: 99, added: 1, racks: 3}, 0},
		{"half of the brokers are new", shape{old: 50, added: 50, racks: 3}, 0},
		{"a third is drained", shape{old: 100}, 33},
		{"racks were ignored", shape{old: 100, racks: 3, ignoreRacks: true}, 0},
	} {
		b.Run(x.name, func(b *testing.B) {
			r := rand.New(rand.NewPCG(1, 2))
			x.shape.partitions, x.shape.factor, x.shape.size = 100_000, 3, sizes(r, 1e4)
			c := x.shape.cluster(r)
			for i := range x.drained {
				c.Brokers[i].State = Draining
			}
			for b.Loop() {
				b.ReportMetric(float64(len(Make(c, Goals{Even: true}).Moves)), "moves")
			}
		})
	}
}

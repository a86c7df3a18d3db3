package streams

import (
	"fmt"
	"testing"

	"github.com/gregorbroker/gregor/groupcoord/streams/topology"
	"github.com/twmb/franz-go/pkg/kerr"
)

func TestChangedTopology(t *testing.T) {
	w, a := newWorld(t, 2, 2), newThread("a", "pa")
	w.rounds(2, a)
	changed := w.request(newThread("b", "pb"))
	changed.Topology.Subtopologies = changed.Topology.Subtopologies[:1]
	if _, _, bad := w.send(changed); bad == nil || bad.Error != kerr.InvalidRequest {
		t.Fatalf("beside a member: %+v", bad)
	}
	a.epoch = -1
	w.send(w.request(a))
	r, _, bad := w.send(changed)
	if bad != nil || len(r.ActiveTasks) != 1 || len(w.load(w.compacted()).Get("g").topology.Subtopologies) != 1 {
		t.Fatalf("in an empty group: %+v, %+v", r, bad)
	}
}

// The Java client gives up on a missing source topic after two heartbeat intervals.
func TestMissingSourceTopicKeepsTheInterval(t *testing.T) {
	w, a := newWorld(t, 0, 2), newThread("a", "pa")
	for range 3 {
		w.rounds(1, a)
		if len(a.last.Status) != 1 || a.last.Status[0].StatusCode != topology.MissingSourceTopics || a.last.HeartbeatIntervalMillis != 5000 || !a.reply.FixedInterval {
			t.Fatalf("%+v", a.last)
		}
	}
	w.topics["plain"] = 1
	w.gs.TopicsChanged([]string{"plain"}, true, w.ctx())
	w.pass(0)
	if w.rounds(1, a); a.last.Status == nil || len(a.last.Status) > 0 || len(a.has) != 3 {
		t.Fatalf("%+v", a.last)
	}
}

// The member may have lost the answer with its tasks. If it only has not started them yet, the same
// report would later seem to confirm their revocation.
func TestReportOfOtherTasksIsAnsweredWithTheAssignedOnes(t *testing.T) {
	w, a := newWorld(t, 2, 2), newThread("a", "pa")
	w.beat(a, false)
	a.reported = false
	b := &HeartbeatRequest{Req: w.request(a), ClientID: "c", Host: "/h"}
	if reply, _, _ := w.gs.Heartbeat(b, nil, w.ctx()); reply.Idle || !reply.Assignment {
		t.Fatalf("%+v", reply)
	}
}

// The member's report equals its new assignment, but it is about to start the tasks of the former one.
func TestLostRevocationOfUnstartedTasksIsRepeated(t *testing.T) {
	w, a, b := newWorld(t, 2, 2), newThread("a", "pa"), newThread("b", "pb")
	w.settings.Warmups = 0
	w.rounds(5, a, b)
	setStandbys := func(n int32) {
		w.settings.Standbys = n
		w.gs.SettingsChanged(w.now)
		w.pass(1000)
	}
	setStandbys(1)
	if w.beat(a, false); len(a.has) != 2 || len(a.wants) != 3 {
		t.Fatal(a.has, a.wants)
	}
	setStandbys(0)
	w.beat(a, true)
	w.beat(a, true)
	if w.beat(a, false); !a.wants.sameRoles(a.has) {
		t.Fatalf("the member has %v, and will start %v", a.has, a.wants)
	}
}

func TestWaitingMemberSoonGetsItsTasks(t *testing.T) {
	w, a, b := newWorld(t, 2, 2), newThread("a", "pa"), newThread("b", "pb")
	w.settings.Warmups = 0
	w.rounds(2, a)
	w.rounds(3, b)
	w.rounds(1, a)
	if len(b.wants) > 0 || b.reply.Interval != 100 {
		t.Fatal(b.wants, b.reply)
	}
	w.beat(a, false)
	if w.beat(b, false); len(b.wants) == 0 {
		t.Fatal(b.reply)
	}
}

func TestEndpointsAfterALeaveAndALoad(t *testing.T) {
	w, a, b := newWorld(t, 2, 2), newThread("a", "pa"), newThread("b", "pb")
	a.endpoint, b.endpoint, w.settings.Warmups, w.settings.AssignmentInterval = 1, 2, 0, 1000
	w.rounds(8, a, b)
	if a.last.PartitionsByUserEndpoint != nil {
		t.Fatal("the endpoints are sent again without a change")
	}
	w.gs = w.load(w.log)
	if w.beat(a, false); len(a.last.PartitionsByUserEndpoint) != 2 {
		t.Fatalf("from the next coordinator: %+v", a.last)
	}
	b.epoch = -1
	w.send(w.request(b))
	w.pass(1000)
	if w.beat(a, false); len(a.last.PartitionsByUserEndpoint) != 1 {
		t.Fatalf("after a leave: %+v", a.last)
	}
}

// The Java client takes the number of partitions from the list (KAFKA-20887).
func TestEndpointsHaveEachPartitionWhileTasksMove(t *testing.T) {
	w, a, b := newWorld(t, 2, 6), newThread("a", "pa"), newThread("b", "pb")
	a.endpoint, b.endpoint = 1, 2
	w.rounds(2, a)
	for i := range 40 {
		c := []*thread{b, a}[i%2]
		if i == 30 {
			b.epoch = -1
			w.send(w.request(b))
		} else if i < 30 || c == a {
			w.catchUp(c)
			w.rounds(1, c)
		}
		n := 0
		for _, e := range c.last.PartitionsByUserEndpoint {
			for _, active := range e.ActivePartitions {
				n += len(active.Partitions)
			}
		}
		if c.last.PartitionsByUserEndpoint != nil && n != 8 {
			t.Fatalf("step %d: %+v", i, c.last.PartitionsByUserEndpoint)
		}
	}
}

func TestLargeGroupGetsFewListsOfEndpoints(t *testing.T) {
	w := newWorld(t, 300, 300)
	w.settings.InitialDelay = 1000
	threads := make([]*thread, 300)
	for i := range threads {
		threads[i] = newThread(fmt.Sprint("m", i), fmt.Sprint("p", i))
		threads[i].endpoint = 1
	}
	lists := 0
	for range 12 {
		for _, c := range threads {
			w.beat(c, false)
			if c.reconcile(); c.last.PartitionsByUserEndpoint != nil {
				lists++
			}
		}
		w.pass(250)
	}
	if lists > 4*len(threads) || threads[0].last.EndpointInformationEpoch != w.group().endpoints.epoch {
		t.Fatalf("%d lists", lists)
	}
}

// largeGroup returns a stable group with 10,000 tasks, of which half have state and a standby.
func largeGroup(t testing.TB, members int) (*world, []*thread) {
	w := newWorld(t, 5000, 5000)
	w.settings.InitialDelay, w.settings.Standbys = 1000, 1
	threads := make([]*thread, members)
	for i := range threads {
		threads[i] = newThread(fmt.Sprint("m", i), fmt.Sprint("p", i/4))
	}
	if w.rounds(5, threads...); w.group().State() != "Stable" {
		t.Fatal(w.group().State())
	}
	return w, threads
}

func TestIdleHeartbeatInALargeGroup(t *testing.T) {
	w, threads := largeGroup(t, 1000)
	threads[0].version = 0
	b := &HeartbeatRequest{Req: w.request(threads[0]), ClientID: "c", Host: "/h"}
	allocations := testing.AllocsPerRun(10, func() {
		if reply, _, _ := w.gs.Heartbeat(b, nil, w.ctx()); !reply.Idle {
			t.Fatalf("%+v", reply)
		}
	})
	if allocations > 4 {
		t.Fatalf("%v allocations", allocations)
	}
}

// BenchmarkJoin measures the join of the 1,000th member: the assignment, its records, their replay, and the plan of warm-ups.
func BenchmarkJoin(b *testing.B) {
	w, _ := largeGroup(b, 999)
	for b.Loop() {
		c := newThread("new", "new")
		w.beat(c, false)
		w.pass(0)
		b.StopTimer()
		c.epoch = -1
		w.send(w.request(c))
		w.pass(0)
		b.StartTimer()
	}
}

// BenchmarkFirstAssignment measures the assignment of 10,000 tasks to 1,000 new members, with its records and their replay.
func BenchmarkFirstAssignment(b *testing.B) {
	for b.Loop() {
		b.StopTimer()
		w := newWorld(b, 5000, 5000)
		w.settings.InitialDelay, w.settings.Standbys = 1000, 1
		for i := range 1000 {
			w.beat(newThread(fmt.Sprint("m", i), fmt.Sprint("p", i/4)), false)
		}
		b.StartTimer()
		w.pass(1000)
	}
}

package decide

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// requestReassignment() sends a request to move partition 0 of "t" to the given replicas, and returns the error
// code. Without replicas, the request cancels the reassignment.
func (e *Env) requestReassignment(t failer, replicas ...int32) int16 {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.Version = 1
	req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: "t", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}}}}
	d, err := AlterPartitionReassignments(e, req)
	if err != nil {
		t.Fatal(err)
	}
	e.apply(t, d)
	return d.Reply.(*kmsg.AlterPartitionAssignmentsResponse).Topics[0].Partitions[0].ErrorCode
}

// TestReassignment follows a complete reassignment: the new replica is added, joins the ISR,
// and the old one is removed.
func TestReassignment(t *testing.T) {
	e, _ := threeBrokers(t, false)
	e.join(t, 4, 1)
	check := func(what string, code int16, replicas, isr, adding, removing []ids.NodeID) {
		t.Helper()
		e.check(t, what, code, 0, func(p *image.Partition) { p.Replicas, p.ISR, p.Adding, p.Removing = replicas, isr, adding, removing })
		if !e.partition().HasLeader() {
			t.Errorf("%s: no leader", what)
		}
	}
	n := func(x ...ids.NodeID) []ids.NodeID { return x }
	check("begins", e.requestReassignment(t, 4, 2, 3), n(4, 2, 3, 1), n(1, 2, 3), n(4), n(1))
	if p := e.partition(); p.Leader != 1 || p.LeaderEpoch != 0 {
		t.Errorf("the leader changed too early: %+v", *p)
	}
	check("shrinks", e.alterISR(t, 0, 1, 2), n(4, 2, 3, 1), n(1, 2), n(4), n(1))
	if code := e.alterISR(t, 0, 1, 2, 4); code != kerr.NewLeaderElected.Code {
		t.Errorf("the leader that goes is told %d", code)
	}
	check("has ended", 0, n(4, 2, 3), n(2, 4), nil, nil)
	check("another order", e.requestReassignment(t, 2, 3, 4), n(2, 3, 4), n(2, 4), nil, nil)
	check("fewer", e.requestReassignment(t, 2, 4), n(2, 4), n(2, 4), nil, nil)
	check("one that is out of sync", e.requestReassignment(t, 2, 4, 3), n(2, 4, 3), n(2, 4), n(3), nil)
	check("cancelled", e.requestReassignment(t), n(2, 4), n(2, 4), nil, nil)
	if code := e.requestReassignment(t); code != kerr.NoReassignmentInProgress.Code {
		t.Errorf("cancelled twice: %d", code)
	}
}

// TestReassignmentReplacesAnother: a second reassignment removes a replica that the first
// reassignment adds, or keeps a replica that the first reassignment removes.
func TestReassignmentReplacesAnother(t *testing.T) {
	e, _ := threeBrokers(t, false)
	e.join(t, 4, 1)
	for _, c := range []struct{ second, replicas, adding []ids.NodeID }{
		{[]ids.NodeID{1, 2, 3}, []ids.NodeID{1, 2, 3}, nil},
		{[]ids.NodeID{1, 2, 3, 4}, []ids.NodeID{1, 2, 3, 4}, []ids.NodeID{4}},
	} {
		first, second := e.requestReassignment(t, 4, 2, 3), e.requestReassignment(t, brokerIDs(c.second)...)
		if p := e.partition(); first != 0 || second != 0 || !slices.Equal(p.Replicas, c.replicas) || !slices.Equal(p.Adding, c.adding) || len(p.Removing) > 0 {
			t.Errorf("to %v: codes %d and %d, %+v", c.second, first, second, *p)
		}
	}
}

// TestCancelNeedsUncleanElection: all members of the ISR were added by a reassignment, so the
// reassignment can be cancelled only with an unclean election.
func TestCancelNeedsUncleanElection(t *testing.T) {
	for _, lossy := range []bool{false, true} {
		e, _ := threeBrokers(t, lossy)
		e.join(t, 4, 1)
		if code := e.requestReassignment(t, 4, 2, 3); code != 0 {
			t.Fatal(code)
		}
		e.change(t, records.PartitionChangeRecord{Leader: 4, LeaderRecoveryState: -1, ISR: []ids.NodeID{4}})
		code, p := e.requestReassignment(t), e.partition()
		switch {
		case !lossy && (code != kerr.InvalidReplicaAssignment.Code || !p.Reassigning()):
			t.Errorf("code %d %+v", code, *p)
		case lossy && (code != 0 || p.Reassigning() || p.Leader == 4 || len(p.ISR) != 1):
			t.Errorf("code %d %+v", code, *p)
		}
	}
}

// TestRandomReassignments runs random reassignments, cancellations, ISR changes and fencing.
// The partition stays valid, and a reassignment ends with the replicas requested last.
func TestRandomReassignments(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		e, _ := threeBrokers(t, false)
		epoch := map[int32]int64{}
		for id := int32(1); id <= 5; id++ {
			if id > 3 {
				e.join(t, id, 1)
			}
			epoch[id] = e.Image.Cluster.Broker(ids.NodeID(id)).Epoch
		}
		w := &world{Env: e, t: rt, epoch: epoch, next: 1}
		before, target := e.partition().Replicas, []ids.NodeID(nil)
		for range rapid.IntRange(1, 40).Draw(rt, "steps") {
			switch w.n(5, "op") {
			case 0:
				var want []int32
				for id := int32(1); id <= 5; id++ {
					if w.n(1, "in") == 1 {
						want = append(want, id)
					}
				}
				old := e.partition().Replicas
				if e.partition().Reassigning() {
					old = nil
				}
				if len(want) > 0 && e.requestReassignment(rt, want...) == 0 {
					before, target = old, nodes(want)
				}
			case 1:
				if e.partition().Reassigning() && e.requestReassignment(rt) == 0 {
					if target != nil && before != nil && !slices.Equal(slices.Sorted(slices.Values(e.partition().Replicas)), slices.Sorted(slices.Values(before))) {
						rt.Fatalf("cancelled from %v to %v: %+v", before, target, *e.partition())
					}
					target = nil
				}
			case 2:
				rt2 := ids.NodeID(1 + w.n(4, "broker"))
				if b := e.Image.Cluster.Broker(rt2); !b.Fenced {
					e.apply(rt, Fence(e, rt2))
				}
			case 3:
				w.heartbeat(int32(1+w.n(4, "broker")), func(*kmsg.BrokerHeartbeatRequest) {})
			default:
				w.joinISR()
			}
			w.check()
			if p := e.partition(); target != nil && !p.Reassigning() {
				if !slices.Equal(p.Replicas, target) {
					rt.Fatalf("ended with %v for %v", p.Replicas, target)
				}
				target = nil
			}
		}
	})
}

// joinISR lets the leader add all live replicas to the ISR.
func (w *world) joinISR() {
	p := w.partition()
	if !p.HasLeader() {
		return
	}
	req := alter(3, w.Image.Topics.ByName("t").ID, w.Image.Cluster.Broker(p.Leader).Epoch)
	req.BrokerID = int32(p.Leader)
	in := &req.Topics[0].Partitions[0]
	in.NewEpochISR = nil
	for _, r := range p.Replicas {
		if w.active(r) {
			in.NewEpochISR = append(in.NewEpochISR, kmsg.AlterPartitionRequestTopicPartitionNewEpochISR{BrokerID: int32(r), BrokerEpoch: -1})
		}
	}
	in.LeaderEpoch, in.PartitionEpoch = int32(p.LeaderEpoch), p.PartitionEpoch
	d, err := AlterPartition(w.Env, req)
	if err != nil {
		w.t.Fatal(err)
	}
	w.apply(w.t, d)
}

func TestLeadersAreBalanced(t *testing.T) {
	e, _ := threeBrokers(t, false)
	e.change(t, records.PartitionChangeRecord{Leader: 2, LeaderRecoveryState: -1})
	d, more := BalanceLeaders(e)
	if e.apply(t, d); more || e.partition().Leader != 1 {
		t.Errorf("%+v", *e.partition())
	}
	if d, _ := BalanceLeaders(e); len(d.Records) > 0 {
		t.Errorf("balanced again: %+v", d.Records)
	}
	e.change(t, records.PartitionChangeRecord{Leader: 2, LeaderRecoveryState: -1, ISR: []ids.NodeID{2, 3}})
	if d, _ := BalanceLeaders(e); len(d.Records) > 0 {
		t.Errorf("one that is out of sync was preferred: %+v", d.Records)
	}
}

// TestElectionsAfterControllerFailover: an active controller unfences broker 2, and fails before it
// elects the broker as a leader. The next active controller elects the broker.
func TestElectionsAfterControllerFailover(t *testing.T) {
	e, _ := threeBrokers(t, false)
	e.apply(t, Fence(e, 3))
	e.apply(t, Fence(e, 1))
	e.apply(t, Fence(e, 2))
	b := e.Image.Cluster.Broker(2)
	e.apply(t, Decision{Records: []records.Versioned{{Record: &records.BrokerRegistrationChangeRecord{BrokerID: 2, BrokerEpoch: b.Epoch, Fenced: unfenceChange}}}})
	if e.partition().HasLeader() {
		t.Fatalf("%+v", *e.partition())
	}
	d, more := ElectLeaderless(e)
	if e.apply(t, d); more || e.partition().Leader != 2 || e.partition().Recovering {
		t.Errorf("%+v", *e.partition())
	}
}

func TestUncleanElectionOfLeaderless(t *testing.T) {
	for _, lossy := range []bool{false, true} {
		e, _ := threeBrokers(t, false)
		e.change(t, records.PartitionChangeRecord{Leader: 2, LeaderRecoveryState: -1, ISR: []ids.NodeID{2}, EligibleLeaderReplicas: []ids.NodeID{}})
		e.apply(t, Fence(e, 2))
		if lossy { // unclean elections are enabled after the partition has lost its leader
			value := "true"
			e.apply(t, Decision{Records: []records.Versioned{{Record: &records.ConfigRecord{ResourceType: image.TopicResource, ResourceName: "t", Name: "unclean.leader.election.enable", Value: &value}}}})
		}
		d, more := ElectLeaderless(e)
		e.apply(t, d)
		if p := e.partition(); more || p.HasLeader() != lossy || p.Recovering != lossy {
			t.Errorf("unclean %v: %+v", lossy, *p)
		}
	}
}

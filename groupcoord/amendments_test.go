package groupcoord

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime/runtimetest"
)

// classicGroup makes a stable group whose members subscribe to the topics with two assignors, as Java's do. Each
// member gets the given number of partitions of each topic. It returns the members' ids.
func (h *testCoordinator) classicGroup(t *testing.T, group string, members int, topics []string, partitions int) (ids []string) {
	subscription := (&kmsg.ConsumerMemberMetadata{Topics: topics}).AppendTo(nil)
	var assignment kmsg.ConsumerMemberAssignment
	for _, topic := range topics {
		assignment.Topics = append(assignment.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: topic, Partitions: make([]int32, partitions)})
	}
	sync := &kmsg.SyncGroupRequest{Group: group}
	for i := range members {
		join := &kmsg.JoinGroupRequest{Version: 3, Group: group, ProtocolType: "consumer", SessionTimeoutMillis: 1_800_000, RebalanceTimeoutMillis: 1_800_000,
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription}, {Name: "cooperative-sticky", Metadata: subscription}}}
		h.svc.JoinGroup(Caller{ClientID: fmt.Sprint("consumer-", group, "-", i), Host: "/10.100.200.30"}, join, func(r *kmsg.JoinGroupResponse) {
			ids, sync.MemberID, sync.Generation = append(ids, r.MemberID), r.LeaderID, r.Generation
		})
	}
	synctest.Wait()
	h.wait(3000)
	h.wait(3000)
	for _, id := range ids {
		sync.GroupAssignment = append(sync.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: id, MemberAssignment: assignment.AppendTo(nil)})
	}
	if r := ask(h.svc.SyncGroup, sync); len(ids) != members || r == nil || r.ErrorCode != 0 {
		t.Fatalf("%d members have joined, and the leader gets %+v", len(ids), r)
	}
	return ids
}

func TestShutdownOfALargeClassicGroupWritesLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		defer h.close()
		h.lead(1)
		partition := h.svc.PartitionOf("g")
		logBytes := func() int {
			data, _ := h.log.Read(partition, 0, 1<<30)
			return len(data)
		}
		members := h.classicGroup(t, "g", 500, []string{"orders", "payments"}, 1)
		ofAssignment := logBytes()
		for _, id := range members[1:] {
			ask(h.svc.LeaveGroup, &kmsg.LeaveGroupRequest{Group: "g", MemberID: id})
			h.wait(20)
		}
		h.wait(250)
		written := logBytes() - ofAssignment
		if t.Logf("the assignment has %d bytes, and the leaves have %d", ofAssignment, written); written > ofAssignment/10 {
			t.Error("the leaves have written too much")
		}

		h.resign()
		h.log.Compact(partition, nil)
		h.lead(2)
		h.wait(1)
		if g := ask(h.svc.DescribeGroups, &kmsg.DescribeGroupsRequest{Groups: []string{"g"}}).Groups[0]; len(g.Members) != 1 {
			t.Fatalf("the next coordinator waits for %d members", len(g.Members))
		}

		ask(h.svc.LeaveGroup, &kmsg.LeaveGroupRequest{Group: "g", MemberID: members[0]})
		h.log.Compact(partition, func(runtimetest.Record) bool { return true })
		for _, r := range h.log.Records(partition) {
			if key, _ := records.ParseKey(r.Key); key.ApiKey() == new(records.GroupAmendmentKey).ApiKey() {
				t.Error("the amendment remains after the group's next record")
			}
		}
	})
}

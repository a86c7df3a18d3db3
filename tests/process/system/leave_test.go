package system

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/clients"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
)

// A consumer is interrupted while it closes. It sends its leave request although its last heartbeat
// may not be answered yet, and closes the connection at once. The consumer must not remain in the
// group until its session expires.
//
// An interrupted Java consumer 4.3.1 may also end its network thread before it sends the leave. The member then remains
// until its session expires. On a busy machine this happens in about four of five tries, also with Apache Kafka.
func TestLeaveBehindAHeartbeat(t *testing.T) {
	t.Parallel()
	// The session is longer than the test.
	srv := rig.StartNode(t, map[string]string{"group.consumer.session.timeout.ms": "600000", "group.consumer.max.session.timeout.ms": "600000"})
	ctx := rig.Context(t)
	cl := rig.Client(t, srv)
	if _, err := kadm.NewClient(cl).CreateTopic(ctx, 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	if err := clients.AwaitCoordinator(ctx, cl, "g"); err != nil {
		t.Fatal(err)
	}
	c, err := loopback.Dial(srv.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	deadline, _ := ctx.Deadline()
	_ = c.SetDeadline(deadline) // after the deadline, a read returns an error
	ask := func(r kmsg.Request) kmsg.Response {
		t.Helper()
		if _, err := c.Write(frame.AppendRequest(nil, r, 1, "leave")); err != nil {
			t.Fatal(err)
		}
		resp, err := clients.ReadResponse(c, 1, r)
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	versions := kmsg.NewPtrApiVersionsRequest()
	versions.Version, versions.ClientSoftwareName, versions.ClientSoftwareVersion = 3, "apache-kafka-java", "4.3.1"
	ask(versions)
	heartbeat := func(epoch int32) *kmsg.ConsumerGroupHeartbeatRequest {
		r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		r.Version, r.Group, r.MemberID, r.MemberEpoch, r.RebalanceTimeoutMillis = 1, "g", "m", epoch, -1
		return r
	}
	join := heartbeat(0)
	join.RebalanceTimeoutMillis, join.SubscribedTopicNames, join.Topics = 60_000, []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	joined := ask(join).(*kmsg.ConsumerGroupHeartbeatResponse)
	if joined.ErrorCode != 0 {
		t.Fatal(joined.ErrorCode)
	}
	last := frame.AppendRequest(nil, heartbeat(joined.MemberEpoch), 2, "leave")
	if _, err := c.Write(frame.AppendRequest(last, heartbeat(-1), 3, "leave")); err != nil {
		t.Fatal(err)
	}
	c.Close()
	describe := kmsg.NewPtrConsumerGroupDescribeRequest()
	describe.Groups = []string{"g"}
	for {
		resp, err := cl.Request(ctx, describe)
		if err != nil {
			t.Fatalf("the member is still in the group: %v", err)
		}
		if g := resp.(*kmsg.ConsumerGroupDescribeResponse).Groups[0]; g.ErrorCode == 0 && len(g.Members) == 0 {
			return
		}
		time.Sleep(5 * time.Millisecond)
	}
}

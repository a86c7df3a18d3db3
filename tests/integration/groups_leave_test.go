package integration

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
)

// A classic member leaves, and the coordinator fails over before the other member has rejoined. The sessions are
// longer than the test may take.
func TestNextCoordinatorKnowsALeave(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := newRepeater(t, true, "2")
		c.name = "g"
		stays := c.ask(c.join("", new("stays"))).(*kmsg.JoinGroupResponse)
		awaitRebalance := func() {
			beat := &kmsg.HeartbeatRequest{Group: "g", MemberID: stays.MemberID, Generation: stays.Generation}
			rig.Until(t, "a rebalance", func() bool {
				return errorOf(c.ask(beat, nil, kerr.RebalanceInProgress)) != nil
			})
			stays = c.ask(c.join(stays.MemberID, nil)).(*kmsg.JoinGroupResponse)
			c.ask(c.sync(stays, nil))
		}
		other, joined := c.connect(), make(chan error, 1)
		go func() {
			_, err := other.Do(c.Context(), c.join("", new("leaves")))
			joined <- err
		}()
		awaitRebalance()
		rig.Must(t, <-joined)

		leaving := []kmsg.LeaveGroupRequestMember{{InstanceID: new("leaves")}}
		c.ask(&kmsg.LeaveGroupRequest{Version: 3, Group: "g", Members: leaving})
		c.reconnect()
		awaitRebalance()
		if len(stays.Members) != 1 {
			t.Errorf("the group has %d members", len(stays.Members))
		}
	})
}

// Java repeats a refused join without a pause, so its connection must pause.
func TestRetriableRefusalOfAJoinIsThrottled(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := newRepeater(t, false, "2")
		join := func(member string, want ...error) *kmsg.ConsumerGroupHeartbeatResponse {
			return c.ask(&kmsg.ConsumerGroupHeartbeatRequest{
				Version: 1, Group: "g", MemberID: member, InstanceID: new("i"), RebalanceTimeoutMillis: 30_000,
				SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
			}, want...).(*kmsg.ConsumerGroupHeartbeatResponse)
		}
		if ms := join("crashed").ThrottleMillis; ms != 0 {
			t.Errorf("a member that has joined pauses for %d ms", ms)
		}
		if join("restarted", kerr.CoordinatorLoadInProgress).ThrottleMillis == 0 {
			t.Error("a refused member does not pause")
		}
	})
}

package groupcoord

import (
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// joinStatic sends the first heartbeat of a consumer with the instance id "i".
func (h *testCoordinator) joinStatic(id string) (code int16) {
	q := &kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: "g", MemberID: id, InstanceID: new("i"), RebalanceTimeoutMillis: deploymentTimeout,
		SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
	h.svc.ConsumerGroupHeartbeat(Caller{}, q, func(r *kmsg.ConsumerGroupHeartbeatResponse) { code = r.ErrorCode })
	synctest.Wait()
	return code
}

func TestInstanceIDIsUnreleasedOnlyIfItsOwnerRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestCoordinator(nil)
		defer h.close()
		h.lead(1)
		for i, step := range []struct {
			afterMs int64
			member  string
			want    *kerr.Error
		}{
			{0, "owner", nil},
			{1000, "duplicate", kerr.CoordinatorLoadInProgress},
			{1000, "owner", nil},
			{1000, "duplicate", kerr.UnreleasedInstanceID},
			{40_000, "owner", nil}, // and crashes
			{10_000, "restarted", kerr.CoordinatorLoadInProgress},
			{30_000, "restarted", kerr.CoordinatorLoadInProgress},
			{10_000, "restarted", nil},
		} {
			h.wait(step.afterMs)
			if code := h.joinStatic(step.member); code != codeOf(step.want) {
				t.Fatalf("step %d: %s gets %s, want %v", i, step.member, name(code), step.want)
			}
		}
	})
}

// The member of a deleted group joins again, whatever has taken the group's id since.
func TestExpiredMemberIsUnknown(t *testing.T) {
	for _, isReplaced := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			h := newTestCoordinator(nil)
			defer h.close()
			h.lead(1)
			if isReplaced {
				ask(h.svc.OffsetCommit, commitOf("g", "t", 9, 1))
			}
			codes := map[string]int16{}
			h.svc.ConsumerGroupHeartbeat(Caller{},
				&kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: "g", MemberID: "m", MemberEpoch: 3},
				func(r *kmsg.ConsumerGroupHeartbeatResponse) { codes["consumer"] = r.ErrorCode })
			synctest.Wait()
			h.svc.ShareGroupHeartbeat(Caller{},
				&kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "g", MemberID: "m", MemberEpoch: 3},
				func(r *kmsg.ShareGroupHeartbeatResponse) { codes["share"] = r.ErrorCode })
			synctest.Wait()
			h.svc.StreamsGroupHeartbeat(Caller{},
				&kmsg.StreamsGroupHeartbeatRequest{Group: "g", MemberID: "m", MemberEpoch: 3},
				func(r *kmsg.StreamsGroupHeartbeatResponse, _ []kmsg.CreateTopicsRequestTopic) {
					codes["streams"] = r.ErrorCode
				})
			synctest.Wait()
			for _, kind := range []string{"consumer", "share", "streams"} {
				if codes[kind] != kerr.UnknownMemberID.Code {
					t.Errorf("the member of a %s group gets %s", kind, name(codes[kind]))
				}
			}
		})
	}
}

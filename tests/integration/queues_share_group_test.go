package integration

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// groupSharer is a member of the share group "shared". Before each heartbeat, it asks any live broker
// for the coordinator of the group.
type groupSharer struct {
	t           *testing.T
	brokers     *kgo.Client
	epoch       int32
	coordinator int32
}

// heartbeat sends one heartbeat. If topics are given, they are the whole subscription. heartbeat
// returns nil while the group has no coordinator.
func (m *groupSharer) heartbeat(ctx context.Context, topics ...string) *kmsg.ShareGroupHeartbeatResponse {
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorKeys = []string{"shared"}
	short, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	found, err := find.RequestWith(short, m.brokers)
	if err != nil || len(found.Coordinators) == 0 || found.Coordinators[0].ErrorCode != 0 {
		return nil
	}
	m.coordinator = found.Coordinators[0].NodeID
	req := kmsg.NewPtrShareGroupHeartbeatRequest()
	req.GroupID, req.MemberID, req.MemberEpoch, req.SubscribedTopicNames = "shared", "m", m.epoch, topics
	resp, err := m.brokers.Broker(int(m.coordinator)).Request(short, req)
	if err != nil {
		return nil
	}
	r := resp.(*kmsg.ShareGroupHeartbeatResponse)
	switch r.ErrorCode {
	case 0:
		m.epoch = r.MemberEpoch
		return r
	case kerr.NotCoordinator.Code, kerr.CoordinatorNotAvailable.Code, kerr.CoordinatorLoadInProgress.Code:
		return nil
	}
	m.t.Fatalf("heartbeat in epoch %d: %v", m.epoch, kerr.ErrorForCode(r.ErrorCode))
	return nil
}

// until sends one heartbeat after another. It returns when a response meets the condition `want`.
func (m *groupSharer) until(ctx context.Context, what string, want func(*kmsg.ShareGroupHeartbeatResponse) bool, topics ...string) {
	m.t.Helper()
	for {
		if r := m.heartbeat(ctx, topics...); r != nil && want(r) {
			return
		}
		select {
		case <-ctx.Done():
			m.t.Fatalf("%s: not reached", what)
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// TestShareGroupOutlivesItsCoordinator kills the coordinator of a share group. The next coordinator
// must know the member, its epoch, its partitions and the settings of the group.
func TestShareGroupOutlivesItsCoordinator(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		ctx := rig.Context(t)
		all := rig.ThreeCombined(t, ctx, map[string]string{"broker.session.timeout.ms": "600000", "offsets.topic.replication.factor": "3", "share.coordinator.state.topic.replication.factor": "3"})
		seeds := []string{all[0].Addr(), all[1].Addr(), all[2].Addr()}
		cl, err := loopback.NewClient(kgo.SeedBrokers(seeds...), kgo.RequestRetries(0))
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		set := kmsg.NewPtrIncrementalAlterConfigsRequest()
		res := kmsg.NewIncrementalAlterConfigsRequestResource()
		res.ResourceType, res.ResourceName = kmsg.ConfigResourceTypeGroupConfig, "shared"
		res.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.heartbeat.interval.ms", Value: kmsg.StringPtr("7000")}}
		set.Resources = append(set.Resources, res)
		if resp, err := set.RequestWith(ctx, cl); err != nil || resp.Resources[0].ErrorCode != 0 {
			t.Fatal(err, resp)
		}

		m := &groupSharer{t: t, brokers: cl}
		complete := func(r *kmsg.ShareGroupHeartbeatResponse) bool {
			return r.Assignment != nil && len(r.Assignment.TopicPartitions) == 1 && len(r.Assignment.TopicPartitions[0].Partitions) == 30
		}
		m.until(ctx, "the member has all partitions", complete, "spread")
		quiet := func(r *kmsg.ShareGroupHeartbeatResponse) bool { return r.HeartbeatIntervalMillis == 7000 }
		m.until(ctx, "the group's own heartbeat interval", quiet)
		epoch, old := m.epoch, m.coordinator
		dies := slices.IndexFunc(all, func(s *node.Server) bool { return int32(s.ID()) == old })
		if err := all[dies].Kill(); err != nil {
			t.Fatal(err)
		}
		m.until(ctx, "another coordinator", func(r *kmsg.ShareGroupHeartbeatResponse) bool { return m.coordinator != old && quiet(r) })
		if m.epoch != epoch {
			t.Fatalf("the epoch was %d and is %d", epoch, m.epoch)
		}
		m.until(ctx, "it knows the partitions", complete, "spread")
	})
}

package clients

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A member is still starting its first partitions when another one joins. Its heartbeats report what it had before:
// nothing. They must not count as the revocation.
func TestOutdatedReportRevokesNothing(t *testing.T) {
	t.Parallel()
	srv := start(t, map[string]string{"gregor.group.heartbeat.hold.max.ms": "0", "group.consumer.assignment.interval.ms": "0",
		"group.streams.assignment.interval.ms": "0", "group.streams.initial.rebalance.delay.ms": "0"})
	ctx, cl := testContext(t), client(t, srv)
	topic, err := kadm.NewClient(cl).CreateTopic(ctx, 4, 1, nil, "t")
	if err != nil {
		t.Fatal(err)
	}
	ask := func(r kmsg.Request) kmsg.Response {
		resp, err := cl.SeedBrokers()[0].Request(ctx, r)
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	type member struct {
		id       string
		epoch    int32
		assigned []int32
	}
	for group, heartbeat := range map[string]func(m *member, owned []int32) int16{
		"consumer": func(m *member, owned []int32) int16 {
			r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
			r.Group, r.MemberID, r.MemberEpoch, r.RebalanceTimeoutMillis = "consumer", m.id, m.epoch, 300_000
			r.SubscribedTopicNames, r.Topics = []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			if owned != nil {
				r.Topics = append(r.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: topic.ID, Partitions: owned})
			}
			resp := ask(r).(*kmsg.ConsumerGroupHeartbeatResponse)
			if m.epoch = resp.MemberEpoch; resp.Assignment != nil && len(resp.Assignment.Topics) > 0 {
				m.assigned = resp.Assignment.Topics[0].Partitions
			}
			return resp.ErrorCode
		},
		"streams": func(m *member, owned []int32) int16 {
			r, none := kmsg.NewPtrStreamsGroupHeartbeatRequest(), []kmsg.TaskIDs{}
			r.Group, r.MemberID, r.MemberEpoch, r.RebalanceTimeoutMillis, r.ProcessID = "streams", m.id, m.epoch, 300_000, &m.id
			r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = none, none, none
			if m.epoch == 0 {
				r.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
					Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"t"}}}}
			}
			if owned != nil {
				r.ActiveTasks = []kmsg.TaskIDs{{SubtopologyID: "0", Partitions: owned}}
			}
			resp := ask(r).(*kmsg.StreamsGroupHeartbeatResponse)
			if m.epoch = resp.MemberEpoch; len(resp.ActiveTasks) > 0 {
				m.assigned = resp.ActiveTasks[0].Partitions
			}
			return resp.ErrorCode
		},
	} {
		if err := awaitCoordinator(ctx, cl, group); err != nil {
			t.Fatal(err)
		}
		a, b := &member{id: "a"}, &member{id: "b"}
		await(t, "a has all partitions", func() bool { return heartbeat(a, nil) == 0 && len(a.assigned) == 4 })
		all := a.assigned
		await(t, "a must revoke", func() bool { return heartbeat(b, nil) == 0 && heartbeat(a, nil) == 0 && len(a.assigned) == 2 })
		for _, owned := range [][]int32{nil, all} {
			if heartbeat(a, owned) != 0 || heartbeat(b, nil) != 0 || b.assigned != nil {
				t.Errorf("%s: after a has reported %v, the members are %+v and %+v", group, owned, a, b)
			}
		}
		if heartbeat(a, a.assigned) != 0 || heartbeat(b, nil) != 0 || len(b.assigned) != 2 || slices.Contains(a.assigned, b.assigned[0]) {
			t.Errorf("%s: after the revocation, the members are %+v and %+v", group, a, b)
		}
	}
}

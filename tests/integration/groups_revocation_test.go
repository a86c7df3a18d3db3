package integration

import (
	"cmp"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/clients"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// rawMember is a member of a consumer or streams group that reports what the test says.
type rawMember struct {
	id       string
	epoch    int32
	assigned []int32
	client   *kgo.Client // nil: the group's
}

// eachRawGroup runs a test for a consumer group and a streams group that read four partitions.
func eachRawGroup(t *testing.T, test func(group string, srv *node.Server, heartbeat func(m *rawMember, owned []int32) int16)) {
	srv := rig.StartNode(t, map[string]string{"group.consumer.assignment.interval.ms": "0",
		"group.streams.assignment.interval.ms": "0", "group.streams.initial.rebalance.delay.ms": "0"})
	ctx, cl := rig.Context(t), rig.Client(t, srv)
	topic, err := kadm.NewClient(cl).CreateTopic(ctx, 4, 1, nil, "t")
	if err != nil {
		t.Fatal(err)
	}
	ask := func(m *rawMember, r kmsg.Request) kmsg.Response {
		resp, err := cmp.Or(m.client, cl).SeedBrokers()[0].Request(ctx, r)
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	for group, heartbeat := range map[string]func(m *rawMember, owned []int32) int16{
		"consumer": func(m *rawMember, owned []int32) int16 {
			r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
			r.Group, r.MemberID, r.MemberEpoch, r.RebalanceTimeoutMillis = "consumer", m.id, m.epoch, 300_000
			r.SubscribedTopicNames, r.Topics = []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			if owned != nil {
				r.Topics = append(r.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: topic.ID, Partitions: owned})
			}
			resp := ask(m, r).(*kmsg.ConsumerGroupHeartbeatResponse)
			if m.epoch = resp.MemberEpoch; resp.Assignment != nil && len(resp.Assignment.Topics) > 0 {
				m.assigned = resp.Assignment.Topics[0].Partitions
			}
			return resp.ErrorCode
		},
		"streams": func(m *rawMember, owned []int32) int16 {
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
			resp := ask(m, r).(*kmsg.StreamsGroupHeartbeatResponse)
			if m.epoch = resp.MemberEpoch; len(resp.ActiveTasks) > 0 {
				m.assigned = resp.ActiveTasks[0].Partitions
			}
			return resp.ErrorCode
		},
	} {
		if err := clients.AwaitCoordinator(ctx, cl, group); err != nil {
			t.Fatal(err)
		}
		test(group, srv, heartbeat)
	}
}

// A member is still starting its first partitions when another one joins. Its heartbeats report what it had before:
// nothing. They must not count as the revocation.
func TestOutdatedReportRevokesNothing(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		eachRawGroup(t, func(group string, _ *node.Server, heartbeat func(*rawMember, []int32) int16) {
			a, b := &rawMember{id: "a"}, &rawMember{id: "b"}
			rig.Until(t, "a has all partitions", func() bool { return heartbeat(a, nil) == 0 && len(a.assigned) == 4 })
			all := a.assigned
			rig.Until(t, "a must revoke", func() bool { return heartbeat(b, nil) == 0 && heartbeat(a, nil) == 0 && len(a.assigned) == 2 })
			for _, owned := range [][]int32{nil, all} {
				if heartbeat(a, owned) != 0 || heartbeat(b, nil) != 0 || b.assigned != nil {
					t.Errorf("%s: after a has reported %v, the members are %+v and %+v", group, owned, a, b)
				}
			}
			if heartbeat(a, a.assigned) != 0 || heartbeat(b, nil) != 0 || len(b.assigned) != 2 || slices.Contains(a.assigned, b.assigned[0]) {
				t.Errorf("%s: after the revocation, the members are %+v and %+v", group, a, b)
			}
		})
	})
}

// A member has two partitions, gets two more, and must give these up again. While it starts them, it repeats its
// report of the first two. Later a copy of this report arrives on a connection that it has given up.
func TestRepeatedReportRevokesNothing(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		eachRawGroup(t, func(group string, srv *node.Server, heartbeat func(*rawMember, []int32) int16) {
			a, b, c := &rawMember{id: "a"}, &rawMember{id: "b"}, &rawMember{id: "c"}
			rig.Until(t, "two partitions each", func() bool {
				return heartbeat(a, a.assigned) == 0 && heartbeat(b, b.assigned) == 0 && len(a.assigned) == 2 && len(b.assigned) == 2
			})
			old := a.assigned
			heartbeat(a, old)
			b.epoch = -1
			heartbeat(b, nil)
			rig.Until(t, "a has all partitions", func() bool { return heartbeat(a, old) == 0 && len(a.assigned) == 4 })
			all := a.assigned
			for range 5 {
				if heartbeat(c, nil) != 0 || heartbeat(a, old) != 0 || c.assigned != nil {
					t.Errorf("%s: a still reports %v, and the members are %+v and %+v", group, old, a, c)
					return
				}
			}
			a.client = rig.Client(t, srv)
			rig.Until(t, "a must revoke", func() bool { return heartbeat(a, all) == 0 && len(a.assigned) == 2 })
			late := rawMember{id: "a", epoch: a.epoch}
			if heartbeat(&late, a.assigned); heartbeat(c, nil) != 0 || c.assigned != nil {
				t.Errorf("%s: after a late report, c has %v", group, c.assigned)
			}
			if heartbeat(a, a.assigned) != 0 || heartbeat(c, nil) != 0 || len(c.assigned) != 2 {
				t.Errorf("%s: after the revocation, the members are %+v and %+v", group, a, c)
			}
		})
	})
}

package groupcoord

import (
	"fmt"
	"math"
	goruntime "runtime"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/groupcoord/streams"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig/allocations"
)

// application describes the groups of a test of memory.
type application struct{ groups, members, topics, partitions int }

// tenant is one group of an application.
type tenant struct {
	application
	*testCoordinator
	t     *testing.T
	group string
}

// topicNames returns new strings, as the decoder of a request does.
func (a application) topicNames() (out []string) {
	for i := range a.topics {
		out = append(out, fmt.Sprintf("production.eu-central.customer-database.public.table-%04d", i))
	}
	return out
}

func (x tenant) succeeds(code int16) {
	if x.t.Helper(); code != 0 {
		x.t.Fatal(kerr.ErrorForCode(code))
	}
}

func (x tenant) caller(i int) Caller {
	return Caller{ClientID: fmt.Sprint("consumer-", x.group, "-", i), Host: "/10.100.200.30"}
}

func memberID(i int) string { return fmt.Sprintf("%022d", i) }

// settle lets the members send heartbeats until they have their partitions. The result makes them leave.
func (x tenant) settle(beat func(i int, epoch int32) int32) (leave func()) {
	epochs := make([]int32, x.members)
	for range 5 {
		for i := range epochs {
			epochs[i] = beat(i, epochs[i])
		}
		x.wait(1100)
	}
	return func() {
		for i := range epochs {
			beat(i, -1)
		}
	}
}

func (x tenant) joinClassic() (leave func()) {
	members := x.classicGroup(x.t, x.group, x.members, x.topicNames(), max(x.partitions/x.members, 1))
	return func() {
		for _, id := range members {
			x.succeeds(ask(x.svc.LeaveGroup, &kmsg.LeaveGroupRequest{Group: x.group, MemberID: id}).ErrorCode)
		}
	}
}

func (x tenant) joinConsumer() (leave func()) {
	clients := make([]consumerClient, x.members)
	return x.settle(func(i int, epoch int32) int32 {
		m := &clients[i]
		m.h, m.id, m.epoch = x.testCoordinator, memberID(i), epoch
		x.succeeds(m.heartbeat(func(r *kmsg.ConsumerGroupHeartbeatRequest) {
			if r.Group = x.group; epoch == 0 {
				r.SubscribedTopicNames = append(x.topicNames(), x.group) // no other group has the same set
			}
		}))
		return m.epoch
	})
}

func (x tenant) joinShare() (leave func()) {
	return x.settle(func(i int, epoch int32) int32 {
		req := &kmsg.ShareGroupHeartbeatRequest{GroupID: x.group, MemberID: memberID(i), MemberEpoch: epoch}
		if epoch == 0 {
			req.SubscribedTopicNames = x.topicNames()
		}
		r := ask(func(r *kmsg.ShareGroupHeartbeatRequest, reply func(*kmsg.ShareGroupHeartbeatResponse)) {
			x.svc.ShareGroupHeartbeat(x.caller(i), r, reply)
		}, req)
		x.succeeds(r.ErrorCode)
		return r.MemberEpoch
	})
}

// topology has one subtopology for each two topics, of which the second is its changelog.
func (x tenant) topology() *kmsg.StreamsGroupHeartbeatRequestTopology {
	var out kmsg.StreamsGroupHeartbeatRequestTopology
	for names := x.topicNames(); len(names) >= 2; names = names[2:] {
		changelog := kmsg.TopicInfo{Topic: names[1], Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}}}
		out.Subtopologies = append(out.Subtopologies, kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			SubtopologyID: fmt.Sprint(len(names)), SourceTopics: names[:1], StateChangelogTopics: []kmsg.TopicInfo{changelog},
		})
	}
	return &out
}

func (x tenant) description() (d kmsg.TopologyDescription) {
	for i := range x.application.topics / 2 {
		s := kmsg.TopologyDescriptionSubtopology{SubtopologyID: fmt.Sprint(i)}
		for n := range 10 {
			name := func(n int) string { return fmt.Sprintf("KSTREAM-AGGREGATE-%010d", n) }
			s.Nodes = append(s.Nodes, kmsg.TopologyDescriptionNode{Name: name(n), NodeType: 2, Successors: []string{name(n + 1)}})
		}
		d.Subtopologies = append(d.Subtopologies, s)
	}
	return d
}

func (x tenant) joinStreams() (leave func()) {
	tasks := make([][]kmsg.TaskIDs, x.members)
	leave = x.settle(func(i int, epoch int32) int32 {
		req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		req.Group, req.MemberID, req.MemberEpoch = x.group, memberID(i), epoch
		req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = append([]kmsg.TaskIDs{}, tasks[i]...), []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
		if epoch == 0 {
			req.RebalanceTimeoutMillis, req.Topology, req.ProcessID = 300_000, x.topology(), new(memberID(i))
		}
		x.svc.StreamsGroupHeartbeat(x.caller(i), req, func(r *kmsg.StreamsGroupHeartbeatResponse, _ []kmsg.CreateTopicsRequestTopic) {
			x.succeeds(r.ErrorCode)
			if epoch = r.MemberEpoch; r.ActiveTasks != nil {
				tasks[i] = r.ActiveTasks
			}
		})
		synctest.Wait()
		return epoch
	})
	update := &kmsg.StreamsGroupTopologyDescriptionUpdateRequest{Group: x.group, MemberID: memberID(0), TopologyDescription: x.description()}
	x.succeeds(ask(x.svc.StreamsGroupTopologyDescriptionUpdate, update).ErrorCode)
	return leave
}

func (x tenant) commit() (leave func()) {
	for _, topic := range x.topicNames() {
		req := commitOf(x.group, topic, 8, make([]int64, x.partitions)...)
		req.Topics[0].Partitions[0].Metadata = new(strings.Repeat("m", 100))
		x.succeeds(ask(x.svc.OffsetCommit, req).Topics[0].Partitions[0].ErrorCode)
	}
	return func() {}
}

func (x tenant) commitAndDeleteTopics() (leave func()) {
	x.commit()
	var deleted []DeletedTopic
	for _, name := range x.topicNames() {
		deleted = append(deleted, DeletedTopic{Name: name, ID: x.testCoordinator.topics[name].id, CanReturn: true})
	}
	x.svc.TopicsDeleted(deleted)
	synctest.Wait()
	return func() {}
}

// storeShareStates moves the states of share groups into the store of a real coordinator of such states.
func (h *testCoordinator) storeShareStates(t *testing.T, store *deliverystate.Store) {
	for key := range h.states.states {
		for _, r := range store.Initialize(key, deliverystate.State{StateEpoch: 1, StartOffset: 0}, 0, 1).Records {
			if err := store.Replay(0, r.Key, r.Value); err != nil {
				t.Fatal(err)
			}
		}
	}
	h.states.states, h.states.calls = nil, nil
}

func TestTablesCountTheMemoryOfGroups(t *testing.T) {
	small, wide, crowded := application{100, 1, 2, 6}, application{4, 4, 200, 12}, application{2, 200, 2, 400}
	for _, c := range []struct {
		name string
		join func(tenant) func()
		apps []application
	}{
		{"classic", tenant.joinClassic, []application{small, wide, crowded}},
		{"consumer", tenant.joinConsumer, []application{small, wide, crowded}},
		{"share", tenant.joinShare, []application{small, wide, crowded}},
		{"streams", tenant.joinStreams, []application{small, wide, crowded}},
		{"offsets", tenant.commit, []application{small, wide, {4, 0, 200, 1}, {4, 0, 2, 1000}}},
		{"kept offsets", tenant.commitAndDeleteTopics, []application{{2, 0, 50, 12}}},
	} {
		for _, app := range c.apps {
			t.Run(fmt.Sprint(c.name, app), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { app.compareWithHeap(t, c.join) })
			})
		}
	}
}

// compareWithHeap checks the counts while the groups have members, and when the members have left.
func (a application) compareWithHeap(t *testing.T, join func(tenant) func()) {
	h := newTestCoordinator(func(c *Config) {
		c.ConsumerSessionTimeout, c.ShareSessionTimeout, c.StreamsDescriptions = math.MaxInt32, math.MaxInt32, true
		c.OffsetsRetentionCheck = math.MaxInt32
	})
	defer h.close()
	settings := h.svc.streamsConfig.Settings("")
	settings.SessionTimeout = math.MaxInt32
	h.svc.streamsConfig.Settings = func(string) streams.Settings { return settings }
	tables, store := fair.NewTables(), deliverystate.NewStore(500)
	h.svc.tables = tables
	for i, name := range a.topicNames() {
		h.topics[name] = catalogEntry{ids.TopicID{1, byte(i)}, int32(a.partitions)}
	}
	h.lead(1)
	ofLeaders := 0 // the counted memory of the leaders of share partitions, which this test lacks
	count := func() int { return int(tables.Groups.Stats().Bytes+tables.Members.Stats().Bytes) - ofLeaders }
	// The first group also fills the buffers of the shards, which do not grow with the groups.
	for _, name := range []string{"a", "b"} {
		join(tenant{a, h, t, name})()
	}
	clean := func() {
		ofLeaders += len(h.states.states) * shareStateBytes / 3
		h.storeShareStates(t, store)
		for p := range int32(2) {
			_ = h.log.DeleteRecords(p, math.MaxInt64)
		}
	}
	for _, leaves := range []bool{false, true} {
		clean()
		heap, before := allocations.Live(t), count()
		for i := range a.groups {
			if leave := join(tenant{a, h, t, fmt.Sprintf("billing-service-production-%t-%04d", leaves, i)}); leaves {
				leave()
			}
		}
		clean()
		heap.WantCounted(t, func() int { return count() - before })
	}
	goruntime.KeepAlive(store)
}

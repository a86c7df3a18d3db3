package integration

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
)

// A classic group is full with one member.
var repeatsOfClassicMembers = map[string]func(*repeater){
	"classic: dynamic member": func(c *repeater) {
		c.ask(c.join("", nil), kerr.MemberIDRequired)
		c.reconnect()
		id := c.ask(c.join("", nil), kerr.MemberIDRequired).(*kmsg.JoinGroupResponse).MemberID
		c.ask(c.join(id, nil))
		m := c.ask(c.join(id, nil)).(*kmsg.JoinGroupResponse)
		c.ask(c.sync(m, nil))
		m = c.ask(c.join(id, nil)).(*kmsg.JoinGroupResponse) // this rebalance must not wait for the first id
		c.repeat(c.sync(m, nil), "MemberAssignment")
		c.repeat(&kmsg.HeartbeatRequest{Version: 4, Group: c.name, MemberID: id, Generation: m.Generation})
		c.repeat(c.commitAs(id, m.Generation))
		leave := &kmsg.LeaveGroupRequest{Version: 1, Group: c.name, MemberID: id}
		c.ask(leave)
		c.reconnect()
		c.ask(leave, kerr.UnknownMemberID) // clients take this for success
	},
	"classic: static member joins, and restarts in a full group": func(c *repeater) {
		i := new("i")
		old := c.repeat(c.join("", i)).(*kmsg.JoinGroupResponse)
		c.ask(c.sync(old, i))
		c.ask(c.sync(c.repeat(c.join("", i), "Generation").(*kmsg.JoinGroupResponse), i))
		c.ask(c.sync(old, i), kerr.FencedInstanceID)
		c.ask(c.join("", new("other")), kerr.GroupMaxSizeReached)
	},
	"classic: static member drops its id while the coordinator is silent": func(c *repeater) {
		i := new("i")
		m := c.ask(c.join("", i)).(*kmsg.JoinGroupResponse)
		c.ask(c.sync(m, i))
		c.reconnect()
		c.ask(&kmsg.HeartbeatRequest{Version: 3, Group: c.name, InstanceID: i, Generation: m.Generation}, kerr.UnknownMemberID)
		c.ask(c.sync(c.ask(c.join("", i)).(*kmsg.JoinGroupResponse), i))
	},
	"classic: static member restarts in a rebalance": func(c *repeater) {
		i := new("i")
		old := c.ask(c.join("", i)).(*kmsg.JoinGroupResponse)
		c.ask(c.sync(old, i))
		c.ask(c.join(old.MemberID, i))
		m := c.ask(c.join("", i)).(*kmsg.JoinGroupResponse)
		c.reconnect()
		c.ask(c.sync(old, i), kerr.FencedInstanceID)
		c.ask(c.sync(m, i), nil, kerr.IllegalGeneration)
		c.ask(c.sync(c.ask(c.join(m.MemberID, i)).(*kmsg.JoinGroupResponse), i))
	},
	"classic: the first join of a static member arrives after its retry": func(c *repeater) {
		i, earlier := new("i"), c.session
		c.session = c.connect()
		m := c.ask(c.join("", i)).(*kmsg.JoinGroupResponse)
		_, err := earlier.Do(c.Context(), c.join("", i))
		rig.Must(c.T, err)
		c.ask(c.sync(m, i))
		c.session = earlier // a second instance repeats the request, and takes over
		c.ask(c.join("", i))
		c.ask(c.sync(m, i), kerr.FencedInstanceID)
	},
}

func (c *repeater) join(member string, instance *string) kmsg.Request {
	const longMs = 1_800_000 // a rebalance that waits for a timeout fails the test
	return &kmsg.JoinGroupRequest{Version: 5, Group: c.name, MemberID: member, InstanceID: instance, SessionTimeoutMillis: longMs,
		RebalanceTimeoutMillis: longMs, ProtocolType: "test", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "p"}}}
}

func (c *repeater) sync(m *kmsg.JoinGroupResponse, instance *string) kmsg.Request {
	return &kmsg.SyncGroupRequest{Version: 3, Group: c.name, MemberID: m.MemberID, InstanceID: instance, Generation: m.Generation,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: m.MemberID, MemberAssignment: []byte("all")}}}
}

func (c *repeater) commitAs(member string, epoch int32) kmsg.Request {
	return &kmsg.OffsetCommitRequest{Version: 9, Group: c.name, MemberID: member, Generation: epoch,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}}}}}
}

// Consumer and streams groups are full with two members, and share groups with one.
var repeatsOfModernMembers = map[string]func(*repeater){
	"consumer: joins and leaves": func(c *repeater) { c.joinAndLeave(c.consumerBeat, "Assignment") },
	"streams: joins and leaves":  func(c *repeater) { c.joinAndLeave(c.streamsBeat, "ActiveTasks") },
	"consumer: revokes and gains": func(c *repeater) {
		a := c.ask(c.consumerBeat("a", nil, 0)).(*kmsg.ConsumerGroupHeartbeatResponse)
		c.ask(c.acknowledge(a))
		c.ask(c.consumerBeat("b", nil, 0))
		a = c.repeat(c.consumerBeat("a", nil, a.MemberEpoch), "MemberEpoch", "Assignment").(*kmsg.ConsumerGroupHeartbeatResponse)
		if a.Assignment == nil {
			c.Errorf("%s: the member does not learn of its revocation", c.name)
			return
		}
		a = c.repeat(c.acknowledge(a), "MemberEpoch").(*kmsg.ConsumerGroupHeartbeatResponse)
		c.repeat(c.commitAs("a", a.MemberEpoch))
		c.ask(c.consumerBeat("b", nil, -1))
		c.repeat(c.consumerBeat("a", nil, a.MemberEpoch), "MemberEpoch", "Assignment")
	},
	"share: joins, gains and leaves": func(c *repeater) {
		beat := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: c.name, MemberID: "a", SubscribedTopicNames: []string{"none"}}
		beat.MemberEpoch = c.repeat(beat, "MemberEpoch").(*kmsg.ShareGroupHeartbeatResponse).MemberEpoch
		c.Create("none", 1, "1", 1, 2)
		beat.SubscribedTopicNames = nil
		var first *kmsg.ShareGroupHeartbeatResponse
		rig.Until(c.T, "an assignment", func() bool {
			if first != nil {
				beat.MemberEpoch = first.MemberEpoch
			}
			first = c.ask(beat).(*kmsg.ShareGroupHeartbeatResponse)
			return first.Assignment != nil && len(first.Assignment.TopicPartitions) > 0
		})
		c.reconnect()
		c.wantEqual(first, c.ask(beat), "Assignment")
		beat.MemberEpoch = -1
		c.ask(beat)
		c.reconnect()
		c.ask(beat, kerr.UnknownMemberID)
	},
}

// joinAndLeave fills a group with a static and a dynamic member, and restarts the static one.
func (c *repeater) joinAndLeave(beat func(member string, instance *string, epoch int32) kmsg.Request, assignment string) {
	i := new("i")
	c.repeat(beat("a", i, 0), "MemberEpoch", assignment)
	c.repeat(beat("b", nil, 0), "MemberEpoch", assignment)
	c.ask(beat("second instance", i, 0), kerr.CoordinatorLoadInProgress) // "a" may have crashed
	c.ask(beat("a", i, 0))
	c.ask(beat("second instance", i, 0), kerr.UnreleasedInstanceID)
	c.ask(beat("c", new("other"), 0), kerr.GroupMaxSizeReached)
	c.repeat(beat("a", i, -2))
	c.repeat(beat("restarted", i, 0), "MemberEpoch", assignment)
	c.ask(beat("a", i, 2), kerr.FencedInstanceID)
	c.ask(beat("a", i, 0), kerr.CoordinatorLoadInProgress)
	c.ask(beat("b", nil, -1))
	c.reconnect()
	c.ask(beat("b", nil, -1), kerr.UnknownMemberID) // clients take this for success
}

// consumerBeat returns a join, or a heartbeat without news.
func (c *repeater) consumerBeat(member string, instance *string, epoch int32) kmsg.Request {
	r := &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: c.name, MemberID: member, InstanceID: instance, MemberEpoch: epoch, RebalanceTimeoutMillis: -1}
	if epoch == 0 {
		r.RebalanceTimeoutMillis, r.SubscribedTopicNames, r.Topics = 300_000, []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	return r
}

// acknowledge returns the heartbeat that reports the assignment of an answer.
func (c *repeater) acknowledge(answer *kmsg.ConsumerGroupHeartbeatResponse) kmsg.Request {
	r := c.consumerBeat(*answer.MemberID, nil, answer.MemberEpoch).(*kmsg.ConsumerGroupHeartbeatRequest)
	for _, t := range answer.Assignment.Topics {
		r.Topics = append(r.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
	}
	return r
}

func (c *repeater) streamsBeat(member string, instance *string, epoch int32) kmsg.Request {
	r, none := kmsg.NewPtrStreamsGroupHeartbeatRequest(), []kmsg.TaskIDs{}
	r.Group, r.MemberID, r.InstanceID, r.MemberEpoch = c.name, member, instance, epoch
	if epoch == 0 {
		r.RebalanceTimeoutMillis, r.ProcessID = 300_000, &member
		r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = none, none, none
		r.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"t"}}}}
	}
	return r
}

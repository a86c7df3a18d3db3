package groupcoord

import (
	"github.com/gregorbroker/gregor/groupcoord/classic"
	"github.com/gregorbroker/gregor/groupcoord/consumer"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// consumerGroups holds the groups of the consumer protocol (KIP-848).
type consumerGroups struct {
	*consumer.Groups
	modernGroups[*consumer.Group]
}

func newConsumerGroups(sh *shard) groupKind {
	gs := consumer.New(sh.s.consumerConfig)
	sh.consumer = &consumerGroups{gs, modernGroups[*consumer.Group]{sh, gs, "group "}}
	return sh.consumer
}

// joinGroup handles a JoinGroup. If the group is empty, joinGroup converts it to the classic protocol.
// If the group has members, the new member joins the consumer group and is answered without waiting
// for other members.
func (k *consumerGroups) joinGroup(j classic.JoinRequest, answer func(*kmsg.JoinGroupResponse), now int64) runtime.Outcome {
	g := k.Get(j.Req.Group)
	if g.IsEmpty() {
		return k.becomeClassic(j, answer, now)
	}
	req := &consumer.JoinClassic{Req: j.Req, ClientID: j.ClientID, Host: j.Host, NewID: newMemberID(k.sh.s.uuid())}
	joined, d, bad := k.JoinClassic(g, req, k.sh.context(now))
	return k.outcome(d, func(now int64, err error) {
		switch {
		case err != nil:
			answer(joinFailed("", code(err)))
		case bad != nil:
			answer(joinFailed("", bad.Code))
		case joined.Code != nil:
			answer(joinFailed(joined.MemberID, joined.Code.Code))
		default:
			k.ExpectSync(g.ID, joined, now)
			r := kmsg.NewPtrJoinGroupResponse()
			protocolType := consumer.ProtocolType
			r.MemberID, r.Generation, r.ProtocolType, r.Protocol = joined.MemberID, joined.Generation, &protocolType, &joined.Protocol
			answer(r)
		}
	})
}

func (k *consumerGroups) syncGroup(req *kmsg.SyncGroupRequest, answer func(*kmsg.SyncGroupResponse), now int64) runtime.Outcome {
	assignment, bad := k.SyncClassic(k.Get(req.Group), req, k.sh.context(now))
	return runtime.Outcome{Done: func(_ int64, err error) {
		switch {
		case err != nil:
			answer(syncFailed(code(err)))
		case bad != nil:
			answer(syncFailed(bad.Code))
		default:
			r := kmsg.NewPtrSyncGroupResponse()
			r.ProtocolType, r.Protocol, r.MemberAssignment = req.ProtocolType, req.Protocol, assignment
			answer(r)
		}
	}}
}

func (k *consumerGroups) leaveGroup(req *leaveRequest, now int64) runtime.Outcome {
	members, d := k.LeaveClassic(k.Get(req.group), req.members, k.sh.context(now))
	return k.outcome(d, func(_ int64, err error) { req.answer(members, code(err)) })
}

func (k *consumerGroups) heartbeat(req *kmsg.HeartbeatRequest, now int64) *kerr.Error {
	return k.HeartbeatClassic(k.Get(req.Group), req, now)
}

func (k *consumerGroups) expire(now int64) runtime.Outcome {
	d := k.Expire(k.sh.context(now))
	if d.Match != nil {
		k.matchTopics(d.Match)
	}
	k.startJob(d.Job, func(d modern.Decision) runtime.Outcome { return k.outcome(consumer.Decision{Decision: d}, nil) })
	return k.outcome(d, nil)
}

// matchTopics matches a group's regular expressions on another goroutine. The result is then applied
// by an operation on the group's shard. If the shard was loaded again meanwhile, it ignores the result
// and starts its own matcher.
func (k *consumerGroups) matchTopics(m *consumer.TopicMatcher) {
	s := k.sh.s
	s.background.do(func() {
		if !m.Run(s.background.stopped.Load) {
			return
		}
		s.resume(m.Group(), func(sh *shard, now int64) runtime.Outcome {
			return sh.consumer.outcome(sh.consumer.MatchingDone(m, sh.context(now)), nil)
		}, func(error) {})
	})
}

// member() handles a ConsumerGroupHeartbeat. If a member joins and no group with this id exists, a new
// group is created. If a classic group with this id exists, it is converted.
func (k *consumerGroups) member(req *consumer.HeartbeatRequest, now int64) (consumer.Reply, consumer.Decision, *modern.Refusal) {
	ctx, id := k.sh.context(now), req.Req.Group
	if g := k.Get(id); g != nil {
		return k.Heartbeat(g, req, nil, ctx)
	}
	old := k.sh.classic.Get(id)
	_, other := k.sh.find(id)
	switch {
	case req.Req.MemberEpoch != modern.EpochJoin:
		return consumer.Reply{}, consumer.Decision{}, modern.UnknownMember(id, req.Req.MemberID)
	case other != nil && old == nil:
		return consumer.Reply{}, consumer.Decision{}, notFound("Group " + id + " is not a consumer group.")
	case old == nil:
		return k.Heartbeat(k.Create(id), req, nil, ctx)
	case old.IsEmpty():
		return k.Heartbeat(k.Create(id), req, old.Tombstones(), ctx)
	}
	g, before, bad := k.Upgrade(classicGroupOf(old), ctx)
	if bad != nil {
		return consumer.Reply{}, consumer.Decision{}, bad
	}
	r, d, bad := k.Heartbeat(g, req, before, ctx)
	if bad == nil {
		k.sh.classic.answerWaiting(k.sh.classic.RejectWaiting(old), nil) // the members join the converted group
	}
	return r, d, bad
}

// classicGroupOf returns the part of a classic group that a conversion keeps.
func classicGroupOf(g *classic.Group) *consumer.ClassicGroup {
	out := &consumer.ClassicGroup{ID: g.ID, Type: g.Type(), Protocol: g.Protocol(), Generation: g.Generation(), Tombstones: g.Tombstones()}
	g.Each(func(m *classic.Member) {
		c := consumer.ClassicMember{
			ID: m.ID, Instance: m.InstanceID, ClientID: m.ClientID, Host: m.Host,
			RebalanceTimeout: m.RebalanceTimeout, SessionTimeout: m.SessionTimeout, Assignment: m.Assignment,
		}
		for i := range m.Protocols {
			c.Protocols = append(c.Protocols, records.ClassicProtocol{Name: m.Protocols[i].Name, Metadata: m.Protocols[i].Metadata})
		}
		out.Members = append(out.Members, c)
	})
	return out
}

// outcome converts a decision to a runtime.Outcome. The last parameter is nil or a callback, which
// receives the result of the append.
func (k *consumerGroups) outcome(d consumer.Decision, then func(now int64, err error)) runtime.Outcome {
	k.log(d.Events)
	return runtime.Outcome{Records: d.Records, Split: d.Split, Together: d.Together, Done: func(now int64, err error) {
		switch {
		case err != nil && err != runtime.ErrCommitTimeout:
			k.Failed(d, now)
		case d.Downgraded:
			k.sh.classic.continueWith(k.sh.classic.StartDowngraded(d.Group, now))
		}
		if then != nil {
			then(now, err)
		}
	}}
}

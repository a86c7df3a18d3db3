package groupcoord

import (
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/groupcoord/sharemembers"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ShareGroupHeartbeat handles version 1.
func (s *Service) ShareGroupHeartbeat(c Caller, req *kmsg.ShareGroupHeartbeatRequest, reply func(*kmsg.ShareGroupHeartbeatResponse)) {
	b := &shareHeartbeat{send: reply, HeartbeatRequest: sharemembers.HeartbeatRequest{Req: req, ClientID: c.ClientID, Host: c.Host}}
	if !s.share.Enabled() {
		b.refuse(&modern.Refusal{Error: kerr.UnsupportedVersion})
		return
	}
	if bad := sharemembers.Check(req); bad != nil {
		b.refuse(bad)
		return
	}
	b.start(b, s, c, req.GroupID, req.MemberEpoch)
}

// shareHeartbeat is a ShareGroupHeartbeat that is being handled.
type shareHeartbeat struct {
	sharemembers.HeartbeatRequest
	memberHeartbeat
	send     func(*kmsg.ShareGroupHeartbeatResponse)
	reply    sharemembers.Reply
	decision sharemembers.Decision
}

func (b *shareHeartbeat) decide(sh *shard, now int64) (_ *modern.Reply, bad *modern.Refusal) {
	if kind, g := sh.find(b.group); g != nil && kind != sh.share && b.epoch == modern.EpochJoin {
		return nil, notFound(sh.missing(b.group, sh.share))
	}
	if b.epoch != modern.EpochLeave {
		if err := sh.admitShareStates(b.admit, b.Req); err != nil {
			return nil, tableIsFull(err)
		}
	}
	b.reply, b.decision, bad = sh.share.Heartbeat(&b.HeartbeatRequest, sh.context(now))
	return &b.reply.Reply, bad
}

func (b *shareHeartbeat) outcome(sh *shard, then func(int64, error)) runtime.Outcome {
	return sh.share.outcome(b.decision, then)
}

func (b *shareHeartbeat) refuse(bad *modern.Refusal) {
	r := kmsg.NewPtrShareGroupHeartbeatResponse()
	r.Version, r.ErrorCode = b.Req.Version, bad.Code
	if bad.Message != "" {
		r.ErrorMessage = &bad.Message
	}
	b.send(r)
}

func (b *shareHeartbeat) answer(*shard, int64) {
	a, r := &b.reply, kmsg.NewPtrShareGroupHeartbeatResponse()
	r.Version, r.MemberID, r.MemberEpoch, r.HeartbeatIntervalMillis = b.Req.Version, &a.MemberID, a.Epoch, a.Interval
	if a.Assignment {
		list := kmsg.NewShareGroupHeartbeatResponseAssignment()
		for _, t := range a.Assigned {
			p := kmsg.NewShareGroupHeartbeatResponseAssignmentTopicPartition()
			p.TopicID, p.Partitions = t.Topic, t.Partitions
			list.TopicPartitions = append(list.TopicPartitions, p)
		}
		r.Assignment = &list
	}
	b.send(r)
}

package groupcoord

import (
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/groupcoord/streams"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// StreamsGroupHeartbeat handles versions 0–1. The reply comes with the internal topics that the
// caller must create; the caller must not change their list.
func (s *Service) StreamsGroupHeartbeat(c Caller, req *kmsg.StreamsGroupHeartbeatRequest,
	reply func(r *kmsg.StreamsGroupHeartbeatResponse, create []kmsg.CreateTopicsRequestTopic),
) {
	b := &streamsHeartbeat{send: reply, HeartbeatRequest: streams.HeartbeatRequest{Req: req, ClientID: c.ClientID, Host: c.Host, Connection: c.Connection}}
	if !s.streamsProtocol() {
		b.refuse(&modern.Refusal{Error: kerr.UnsupportedVersion})
		return
	}
	if bad := streams.Check(req); bad != nil {
		b.refuse(bad)
		return
	}
	b.start(b, s, c, req.Group, req.MemberEpoch)
}

// streamsHeartbeat is a StreamsGroupHeartbeat that is being handled.
type streamsHeartbeat struct {
	streams.HeartbeatRequest
	memberHeartbeat
	send     func(*kmsg.StreamsGroupHeartbeatResponse, []kmsg.CreateTopicsRequestTopic)
	reply    streams.Reply
	decision streams.Decision
}

// decide handles the heartbeat. A member that joins an empty classic group replaces that group, and keeps its offsets.
func (b *streamsHeartbeat) decide(sh *shard, now int64) (_ *modern.Reply, bad *modern.Refusal) {
	var before []runtime.Record
	if kind, g := sh.find(b.group); g != nil && kind != sh.streams && b.epoch == modern.EpochJoin {
		if kind != sh.classic || !g.IsEmpty() {
			return nil, notFound(sh.missing(b.group, sh.streams))
		}
		before = g.Tombstones()
	}
	b.reply, b.decision, bad = sh.streams.Heartbeat(&b.HeartbeatRequest, before, sh.context(now))
	return &b.reply.Reply, bad
}

func (b *streamsHeartbeat) outcome(sh *shard, then func(int64, error)) runtime.Outcome {
	return sh.streams.outcome(b.decision, then)
}

func (b *streamsHeartbeat) refuse(bad *modern.Refusal) {
	r := kmsg.NewPtrStreamsGroupHeartbeatResponse()
	r.Version, r.ErrorCode, r.Status = b.Req.Version, bad.Code, []kmsg.StreamsGroupHeartbeatResponseStatus{}
	if bad.Message != "" {
		r.ErrorMessage = &bad.Message
	}
	b.send(r, nil)
}

func (b *streamsHeartbeat) answer(sh *shard, now int64) {
	r := sh.streams.Response(b.Req, &b.reply, sh.context(now))
	if len(r.PartitionsByUserEndpoint) > manyEndpoints {
		go b.send(r, b.reply.Create)
		return
	}
	b.send(r, b.reply.Create)
}

// manyEndpoints is the length of a list above which its encoding would delay the other groups of the shard.
const manyEndpoints = 50

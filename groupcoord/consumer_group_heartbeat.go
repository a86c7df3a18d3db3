package groupcoord

import (
	"encoding/base64"
	"encoding/hex"
	"strings"

	"github.com/gregorbroker/gregor/groupcoord/consumer"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ConsumerGroupHeartbeat handles versions 0–1.
func (s *Service) ConsumerGroupHeartbeat(c Caller, req *kmsg.ConsumerGroupHeartbeatRequest, reply func(*kmsg.ConsumerGroupHeartbeatResponse)) {
	b := &consumerHeartbeat{send: reply, HeartbeatRequest: consumer.HeartbeatRequest{Req: req, ClientID: c.ClientID, Host: c.Host, Connection: c.Connection, Describes: c.Describes}}
	if !s.consumerProtocol() {
		b.refuse(&modern.Refusal{Error: kerr.UnsupportedVersion})
		return
	}
	if bad := s.consumerConfig.Check(req); bad != nil {
		b.refuse(bad)
		return
	}
	if req.MemberID == "" {
		b.NewID = newMemberID(s.uuid())
	}
	b.start(b, s, c, req.Group, req.MemberEpoch)
}

// newMemberID encodes a UUID like Kafka's member ids: 22 characters of base64.
func newMemberID(uuid string) string {
	raw, err := hex.DecodeString(strings.ReplaceAll(uuid, "-", ""))
	if err != nil {
		return uuid
	}
	return base64.RawURLEncoding.EncodeToString(raw)
}

// consumerHeartbeat is a ConsumerGroupHeartbeat that is being handled.
type consumerHeartbeat struct {
	consumer.HeartbeatRequest
	memberHeartbeat
	send     func(*kmsg.ConsumerGroupHeartbeatResponse)
	reply    consumer.Reply
	decision consumer.Decision
}

func (b *consumerHeartbeat) decide(sh *shard, now int64) (_ *modern.Reply, bad *modern.Refusal) {
	b.reply, b.decision, bad = sh.consumer.member(&b.HeartbeatRequest, now)
	return &b.reply.Reply, bad
}

func (b *consumerHeartbeat) outcome(sh *shard, then func(int64, error)) runtime.Outcome {
	return sh.consumer.outcome(b.decision, then)
}

func (b *consumerHeartbeat) refuse(bad *modern.Refusal) {
	r := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	r.Version, r.ErrorCode = b.Req.Version, bad.Code
	if bad.Message != "" {
		r.ErrorMessage = &bad.Message
	}
	b.send(r)
}

func (b *consumerHeartbeat) answer(sh *shard, _ int64) {
	a, r := &b.reply, kmsg.NewPtrConsumerGroupHeartbeatResponse()
	r.Version, r.MemberID, r.MemberEpoch, r.HeartbeatIntervalMillis = b.Req.Version, &a.MemberID, a.Epoch, a.Interval
	if a.Assignment {
		list := kmsg.NewConsumerGroupHeartbeatResponseAssignment()
		for _, w := range a.Assigned {
			t := kmsg.NewConsumerGroupHeartbeatResponseAssignmentTopic()
			t.TopicID, t.Partitions = w.Topic, w.Partitions
			list.Topics = append(list.Topics, t)
		}
		r.Assignment = &list
		sh.consumer.AssignmentSent(b.Req.Group, a.MemberID, b.Connection)
	}
	sh.newPartitions.lookForRecords(b.Req.Group, a.MemberID)
	b.send(r)
}

package api

import (
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ConsumerGroupHeartbeat, versions 0 and 1: with this request, members join a consumer group, report
// their partitions and leave the group (KIP-848). The response may be held until the member's
// assignment changes.
//
// v1: regular expressions; the client chooses the member id.
func newConsumerGroupHeartbeat(g Groups, access *Authorizer) Handle {
	return Typed(func(c *conn.Call, r *kmsg.ConsumerGroupHeartbeatRequest) {
		who := memberCaller(c)
		who.Describes = access.describes(c)
		g.ConsumerGroupHeartbeat(who, r, func(resp *kmsg.ConsumerGroupHeartbeatResponse) {
			countJoin(c, r.Group, r.MemberEpoch == 0, resp.ErrorCode)
			c.Reply(resp)
		})
	})
}

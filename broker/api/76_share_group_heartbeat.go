package api

import (
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ShareGroupHeartbeat, version 1: with this request, members join a share group, receive their
// partitions and leave the group (KIP-932). The response may be held until the member's assignment
// changes.
func newShareGroupHeartbeat(g Groups) Handle {
	return Typed(func(c *conn.Call, r *kmsg.ShareGroupHeartbeatRequest) {
		who := memberCaller(c)
		g.ShareGroupHeartbeat(who, r, func(resp *kmsg.ShareGroupHeartbeatResponse) {
			countJoin(c, r.GroupID, r.MemberEpoch == 0, resp.ErrorCode)
			c.Reply(resp)
		})
	})
}

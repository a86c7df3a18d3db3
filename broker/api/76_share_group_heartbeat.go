package api

import (
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/sharegroup"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ShareGroupHeartbeat, version 1: with this request, members join a share group, receive their
// partitions and leave the group (KIP-932).
func newShareGroupHeartbeat(g Groups, queues *sharegroup.Service) Handle {
	return Typed(func(c *conn.Call, r *kmsg.ShareGroupHeartbeatRequest) {
		if queues.TakeRefresh(extensions.Member{Group: r.GroupID, ID: r.MemberID}) {
			defer c.Conn.CloseAfterReplies() // the client then asks for Metadata (sharegroup/origins.go)
		}
		who := caller(c)
		g.ShareGroupHeartbeat(who, r, func(resp *kmsg.ShareGroupHeartbeatResponse) {
			countJoin(c, r.GroupID, r.MemberEpoch == 0, resp.ErrorCode)
			pauseRetry(c, resp.ErrorCode)
			c.Reply(resp)
		})
	})
}

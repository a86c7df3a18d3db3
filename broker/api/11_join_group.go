package api

import (
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// JoinGroup, versions 0 to 9. The response is sent when all members have joined, or when the rebalance
// timeout has passed. Later requests on the connection wait until the response is sent.
//
// v1: rebalance timeout. v4: the error MEMBER_ID_REQUIRED. v5: static members. v7: protocol type in
// the response. v8: the reason for joining. v9: the response can tell the group's leader to skip the
// assignment.
func newJoinGroup(g Groups) Handle {
	return Typed(func(c *conn.Call, r *kmsg.JoinGroupRequest) {
		g.JoinGroup(caller(c), r, func(resp *kmsg.JoinGroupResponse) {
			countJoin(c, r.Group, r.MemberID == "", resp.ErrorCode)
			c.Reply(resp)
		})
	})
}

package api

import (
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Heartbeat, versions 0 to 4: a member of a classic group keeps its session, and learns of a rebalance.
//
// v3: static members.
func newHeartbeat(g Groups) Handle {
	return Typed(func(c *conn.Call, r *kmsg.HeartbeatRequest) {
		g.Heartbeat(r, func(resp *kmsg.HeartbeatResponse) { c.Reply(resp) })
	})
}

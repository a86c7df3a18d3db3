package api

import (
	"time"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ConsumerGroupHeartbeat, versions 0 and 1: with this request, members join a consumer group, report
// their partitions and leave the group (KIP-848).
//
// v1: regular expressions; the client chooses the member id.
func newConsumerGroupHeartbeat(g Groups, access *Authorizer) Handle {
	return Typed(func(c *conn.Call, r *kmsg.ConsumerGroupHeartbeatRequest) {
		who := caller(c)
		who.Describes = access.describes(c)
		g.ConsumerGroupHeartbeat(who, r, func(resp *kmsg.ConsumerGroupHeartbeatResponse) {
			countJoin(c, r.Group, r.MemberEpoch == 0, resp.ErrorCode)
			pauseRetry(c, resp.ErrorCode)
			c.Reply(resp)
		})
	})
}

// retryPause is the default retry.backoff.ms of clients.
const retryPause = 100 * time.Millisecond

// pauseRetry slows a member that will repeat its heartbeat. Java repeats a refused join without a pause.
func pauseRetry(c *conn.Call, code int16) {
	if code == kerr.CoordinatorLoadInProgress.Code {
		c.Throttle(retryPause)
	}
}

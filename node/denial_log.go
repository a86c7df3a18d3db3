package node

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/audit"
	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/frame"
)

// nodeClientIDs begin the client ids with which nodes send requests that need other permissions than CLUSTER_ACTION.
var nodeClientIDs = []string{"raft-client-", "gregor-audit-", "gregor-balancer"}

// denialLog records what the authorizer denies, for both roles. The audit log gets every denial. The node's log gets
// only those of other nodes, because they mean that the cluster is configured wrongly.
type denialLog struct {
	audit *audit.Log // may be nil
	log   *zap.Logger
	limit conn.LogLimit
}

// Denied implements the broker's api.Auditor.
func (d *denialLog) Denied(c *authz.Client, h *frame.Header, op kmsg.ACLOperation, t kmsg.ACLResourceType, name string, by *image.ACL) {
	if d.audit != nil {
		d.audit.Denied(c, h, op, t, name, by)
	}
	d.warnIfNode(c, h, op)
}

func (d *denialLog) warnIfNode(c *authz.Client, h *frame.Header, op kmsg.ACLOperation) {
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(h.ClientID, prefix) }
	if op != kmsg.ACLOperationClusterAction && !slices.ContainsFunc(nodeClientIDs, hasPrefix) {
		return
	}
	user := c.Principal.String()
	if d.limit.Due(user+" "+c.Host.String(), time.Now()) {
		d.log.Warn("Denied an inter-node request: if this user belongs to a node, add it to super.users on all nodes",
			zap.String("user", user), zap.Stringer("peer", c.Host), zap.String("client_id", fmt.Sprintf("%.100s", h.ClientID)),
			zap.Stringer("request", h.Key), zap.Stringer("needs", op))
	}
}

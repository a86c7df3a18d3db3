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

// denialLog records what the authorizer denies, for both roles. The audit log gets every denial. The node's log warns
// of those of other nodes, because they mean that the cluster is configured wrongly.
type denialLog struct {
	audit *audit.Log // may be nil
	log   *zap.Logger
	limit conn.LogLimit
	// clientLimit is separate, so that clients cannot displace the warnings.
	clientLimit conn.LogLimit
}

// Denied implements the broker's api.Auditor.
func (d *denialLog) Denied(c *authz.Client, h *frame.Header, op kmsg.ACLOperation, t kmsg.ACLResourceType, name string, by *image.ACL) {
	if d.audit != nil {
		d.audit.Denied(c, h, op, t, name, by)
	}
	d.warnIfNode(c, h, op)
}

// deniedByController implements the controller's api.DeniedFunc.
func (d *denialLog) deniedByController(
	c *authz.Client, h *frame.Header, op kmsg.ACLOperation, t kmsg.ACLResourceType, name string,
) {
	if !d.warnIfNode(c, h, op) {
		d.logUnaudited(c, h.Key.String(), op, t, name)
	}
}

// logUnaudited is for the denials that a broker's listener does not log: those of forwarded requests, and those of the
// schema registry. Each user gets one line per minute for each operation, because a request can name thousands of objects.
func (d *denialLog) logUnaudited(c *authz.Client, request string, op kmsg.ACLOperation, t kmsg.ACLResourceType, name string) {
	user := c.Principal.String()
	if d.audit == nil && d.clientLimit.Due(fmt.Sprint(user, c.Host, request, op, t), time.Now()) {
		fields := []zap.Field{zap.String("user", user), zap.Stringer("peer", c.Host), zap.String("request", request)}
		d.log.Info("Denied a request", append(fields, conn.DeniedObject(op, t, name).Fields()...)...)
	}
}

// warnIfNode reports whether the client seems to be a node.
func (d *denialLog) warnIfNode(c *authz.Client, h *frame.Header, op kmsg.ACLOperation) bool {
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(h.ClientID, prefix) }
	if op != kmsg.ACLOperationClusterAction && !slices.ContainsFunc(nodeClientIDs, hasPrefix) {
		return false
	}
	user := c.Principal.String()
	if d.limit.Due(user+" "+c.Host.String(), time.Now()) {
		d.log.Warn("Denied an inter-node request: if this user belongs to a node, add it to super.users on all nodes",
			zap.String("user", user), zap.Stringer("peer", c.Host), zap.String("client_id", fmt.Sprintf("%.100s", h.ClientID)),
			zap.Stringer("request", h.Key), zap.Stringer("needs", op))
	}
	return true
}

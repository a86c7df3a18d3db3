package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/controller/audit"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/gregorbroker/gregor/tools/admin/quorum"
)

// auditSendTime is the time that the nodes get to send their newest entries, such as that of the command's own login.
const auditSendTime = 10 * time.Second

// AuditSenders holds what the nodes of a cluster say about the entries that an audit topic must contain.
// The hashes in the topic cannot show that a node has never sent its entries, or has stopped sending.
type AuditSenders struct {
	topic    string
	nodes    []status // Audit.Written keeps the value of the first answer
	unlisted error    // why some nodes are not known
}

// AwaitAuditSenders asks all nodes for their last entries, and waits for a short time until these are sent.
func AwaitAuditSenders(ctx context.Context, cl *kgo.Client, topic string) *AuditSenders {
	a := &AuditSenders{topic: topic}
	a.nodes, a.unlisted = allStatuses(ctx, cl)
	end := time.Now().Add(auditSendTime)
	for pause := waitPoll / 4; slices.ContainsFunc(a.nodes, a.lags) && time.Now().Before(end); pause *= 2 {
		if admin.Pause(ctx, min(pause, time.Until(end))) != nil {
			break
		}
		later, _ := allStatuses(ctx, cl) // a node that does not answer keeps its last status
		for _, n := range later {
			i := slices.IndexFunc(a.nodes, func(first status) bool { return first.Node == n.Node })
			if i >= 0 && n.isKnown() {
				a.nodes[i].Audit.Sent, a.nodes[i].Audit.Error = n.Audit.Sent, n.Audit.Error
			}
		}
	}
	return a
}

func (a *AuditSenders) sends(n status) bool { return n.Audit.Topic == a.topic }

func (a *AuditSenders) lags(n status) bool { return a.sends(n) && n.Audit.Sent < n.Audit.Written }

// Check returns an error for each node whose entries the topic lacks, and a warning for what it cannot check.
// The topic must be read after AwaitAuditSenders. isTrimmed means that its oldest records were deleted.
func (a *AuditSenders) Check(chains []*audit.NodeChain, isTrimmed bool) (warnings []string, err error) {
	warnings = unchecked(a.nodes, "not checked whether the topic has the last entries of %s: %s")
	if a.unlisted != nil {
		warnings = append(warnings, fmt.Sprint("not checked whether the topic has the last entries of all nodes: ", a.unlisted))
	}
	isCopy := len(warnings) == 0 && !slices.ContainsFunc(a.nodes, a.sends)
	if isCopy && len(chains) > 0 {
		return []string{"not checked whether the topic is complete: no node of this cluster sends its audit log to it"}, nil
	}
	last := map[ids.NodeID]int64{}
	for _, c := range chains {
		last[ids.NodeID(c.Node)] = c.Sequence
	}
	for _, n := range a.nodes {
		switch stored := last[n.Node]; {
		case n.isKnown() && !a.sends(n):
			err = errors.Join(err, fmt.Errorf("%s does not send its audit log to this topic: "+
				"set gregor.audit.log.file and gregor.audit.log.topic in its file", n.name()))
		case a.lags(n):
			err = errors.Join(err, fmt.Errorf("the topic is missing the entries %d to %d of %s: %s", n.Audit.Sent+1, n.Audit.Written,
				n.name(), cmp.Or(n.Audit.Error, "no broker has acknowledged them yet")))
		case stored == 0 && (isTrimmed || !n.isKnown()):
			warnings = append(warnings, "the topic has no entry of "+n.name())
		case stored < n.Audit.Written:
			err = errors.Join(err, fmt.Errorf("the topic is missing the entries %d to %d of %s, although the node has sent them: "+
				"keep the node's audit files", stored+1, n.Audit.Written, n.name()))
		}
	}
	return warnings, err
}

// allStatuses returns a status for each node. After an error it returns those of the nodes that it has found.
func allStatuses(ctx context.Context, cl *kgo.Client) ([]status, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*probeTimeout)
	defer cancel()
	s, err := openSession(ctx, cl)
	if err != nil {
		return nil, err
	}
	brokers := brokerStatuses(ctx, s)
	registry, err := moves.ReadRegistry(ctx, s)
	if err != nil {
		return brokers, err
	}
	for _, id := range moves.Without(slices.Sorted(maps.Keys(registry.Racks)), s.Live()) {
		brokers = append(brokers, status{extensions.NodeStatus{Node: ids.NodeID(id), Unanswered: "the broker is down"}, "broker"})
	}
	q, err := quorum.Ask(ctx, s)
	if err != nil {
		return brokers, fmt.Errorf("list the controllers: %w", err)
	}
	return append(brokers, controllerStatuses(ctx, s, q, brokers)...), nil
}

package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

// OwnAccess returns the permissions of the user, or nil if the broker does not tell them. A command uses it to leave out
// requests that would be denied, because each denial is an entry in the audit log. Unlike ClusterOperations, it also
// works without DESCRIBE on the cluster.
func OwnAccess(ctx context.Context, broker kmsg.Requestor, asked extensions.AccessRequest) (*extensions.Access, error) {
	access, isKnown, err := extensions.GetOwnAccess.Send(ctx, broker.Request, asked)
	if err != nil || !isKnown || len(access.Named) != len(asked.Names) {
		return nil, err
	}
	return &access, nil
}

// LacksOnCluster reports whether the user is known to lack an operation on the cluster.
func LacksOnCluster(access *extensions.Access, op kmsg.ACLOperation) bool {
	return access != nil && !access.Cluster.Has(op)
}

// DescribeTopicsWithOperations is like DescribeTopics, and lets MayRead tell the user's permission.
func DescribeTopicsWithOperations(ctx context.Context, to kmsg.Requestor, names []string) (Topics, error) {
	if names != nil && len(names) == 0 {
		return Topics{}, nil
	}
	req := MetadataRequest(names)
	req.IncludeTopicAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, err
	}
	return TopicsOf(resp), nil
}

// MayRead is false only if the broker has said that the user lacks READ on the topic.
func (ts Topics) MayRead(topic string) bool {
	t := ts[topic]
	return t == nil || t.AuthorizedOperations <= 0 || extensions.Operations(t.AuthorizedOperations).Has(kmsg.ACLOperationRead)
}

package admin

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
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
func (ts Topics) MayRead(topic string) bool { return ts.May(kmsg.ACLOperationRead, topic) }

// May is MayRead for any operation.
func (ts Topics) May(op kmsg.ACLOperation, topic string) bool {
	t := ts[topic]
	return t == nil || t.AuthorizedOperations <= 0 || extensions.Operations(t.AuthorizedOperations).Has(op)
}

// CheckGroupRights returns the error of a request for which the user lacks one of these operations on a group. It
// returns nil if the broker does not report the permissions.
func CheckGroupRights(ctx context.Context, broker kmsg.Requestor, group string, needed ...kmsg.ACLOperation) error {
	access, _ := OwnAccess(ctx, broker, extensions.AccessRequest{Type: kmsg.ACLResourceTypeGroup, Names: []string{group}})
	for _, op := range needed {
		if access != nil && !access.Unrestricted && !access.Named[0].Has(op) {
			return kerr.GroupAuthorizationFailed
		}
	}
	return nil
}

// CheckMayRead returns the error of a request that needs READ on topics, if the user is known to lack it for one.
func CheckMayRead(ctx context.Context, to kmsg.Requestor, names []string) error {
	topics, _ := DescribeTopicsWithOperations(ctx, to, names)
	for _, name := range names {
		if !topics.MayRead(name) {
			return fmt.Errorf("topic %s: %w", name, kerr.TopicAuthorizationFailed)
		}
	}
	return nil
}

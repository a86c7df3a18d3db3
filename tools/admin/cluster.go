package admin

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

// NodeKind is the kind of nodes that DescribeCluster returns.
type NodeKind int8

// The values of EndpointType in DescribeCluster.
const (
	AllBrokers     NodeKind = iota + 1 // also fenced ones
	AllControllers                     // only controllers know them
)

// DescribeCluster returns the id of the cluster and its nodes.
func DescribeCluster(ctx context.Context, cl kmsg.Requestor, kind NodeKind) (*kmsg.DescribeClusterResponse, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeFencedBrokers, req.EndpointType = kind == AllBrokers, int8(kind)
	resp, err := req.RequestWith(ctx, cl)
	if err == nil {
		err = NewError(resp.ErrorCode, resp.ErrorMessage)
	}
	return resp, err
}

// ClusterOperations returns what the user may do on the cluster, with one bit for each kmsg.ACLOperation.
func ClusterOperations(ctx context.Context, to kmsg.Requestor) (int32, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeClusterAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return 0, err
	}
	return resp.ClusterAuthorizedOperations, kerr.ErrorForCode(resp.ErrorCode)
}

// MayDescribeCluster lets a caller leave out an optional request, whose denial the audit log would record. It is true if
// the broker does not say.
func MayDescribeCluster(ctx context.Context, to kmsg.Requestor) bool {
	allowed, err := ClusterOperations(ctx, to)
	return err != nil || allowed < 0 || allowed&(1<<kmsg.ACLOperationDescribe) != 0
}

// Versions returns the requests and features of a node, and its answers for the capabilities.
func Versions(ctx context.Context, node kmsg.Requestor, asked ...extensions.Capability[extensions.Peer]) (*kmsg.ApiVersionsResponse, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "gregor", "1"
	extensions.Ask(req, asked...)
	return req.RequestWith(ctx, node)
}

// Serves reports whether a node has a request. Only controllers have Vote.
func Serves(versions *kmsg.ApiVersionsResponse, key kmsg.Key) bool {
	return slices.ContainsFunc(versions.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == key.Int16() })
}

// LacksRequest reports whether a broker is too old for a request. kgo does not export its error for that.
func LacksRequest(ctx context.Context, broker kmsg.Requestor, key kmsg.Key) bool {
	resp, err := Versions(ctx, broker)
	return err == nil && resp.ErrorCode == 0 && !Serves(resp, key)
}

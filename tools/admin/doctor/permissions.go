package doctor

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin"
)

// A visit does not send what its broker would deny, because a team that runs doctor regularly would fill the audit log.
// The checks get the same errors as from the broker.

// lacks reports whether the user is known to lack an operation on the cluster.
func (v *visit) lacks(op kmsg.ACLOperation) bool { return admin.LacksOnCluster(v.access, op) }

// isDenied reports whether the whole request needs a permission on the cluster that the user lacks.
func (v *visit) isDenied(req kmsg.Request) bool {
	switch r := req.(type) {
	case *kmsg.DescribeQuorumRequest, *kmsg.ListPartitionReassignmentsRequest:
		return v.lacks(kmsg.ACLOperationDescribe)
	case *kmsg.DescribeLogDirsRequest:
		return v.lacks(kmsg.ACLOperationDescribe) && !extensions.VisibleSizesTag.In(&r.UnknownTags)
	case *kmsg.DescribeClientQuotasRequest:
		return v.lacks(kmsg.ACLOperationDescribeConfigs)
	case *kmsg.DescribeConfigsRequest:
		return len(r.Resources) == 1 && r.Resources[0].ResourceType == kmsg.ConfigResourceTypeBroker && v.lacks(kmsg.ACLOperationDescribeConfigs)
	case *kmsg.DescribeClusterRequest:
		return extensions.ImpairmentsTag.In(&r.UnknownTags) && v.lacks(kmsg.ACLOperationDescribe) || v.isCallDenied(r)
	}
	return false
}

func (v *visit) isCallDenied(carrier *kmsg.DescribeClusterRequest) bool {
	isMissing := func(p extensions.Permission) bool {
		return p.Resource == kmsg.ACLResourceTypeCluster && v.lacks(p.Operation)
	}
	return slices.ContainsFunc(extensions.Calls(), func(call *extensions.Declaration) bool {
		return extensions.Flag(call.Tag).In(&carrier.UnknownTags) && slices.ContainsFunc(call.Needs, isMissing)
	})
}

// withReadableConfigs leaves out the topics or groups whose configuration the user may not describe.
func (v *visit) withReadableConfigs(ctx context.Context, kind kmsg.ConfigResourceType, names []string) ([]string, error) {
	if v.access == nil || v.access.Unrestricted || len(names) == 0 || kind == kmsg.ConfigResourceTypeBroker {
		return names, nil
	}
	asked := extensions.AccessRequest{Type: kmsg.ACLResourceTypeTopic, Names: names}
	if kind == kmsg.ConfigResourceTypeGroupConfig {
		asked.Type = kmsg.ACLResourceTypeGroup
	}
	access, err := admin.OwnAccess(ctx, v, asked)
	if access == nil {
		return names, err
	}
	var readable []string
	for i, name := range names {
		if access.Named[i].Has(kmsg.ACLOperationDescribeConfigs) {
			readable = append(readable, name)
		}
	}
	return readable, nil
}

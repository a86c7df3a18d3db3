package acl

import "github.com/twmb/franz-go/pkg/kmsg"

// Resource is one topic, group or other thing to which entries apply.
type Resource struct {
	Type kmsg.ACLResourceType
	Name string
}

// OperationsOn returns the operations that have an effect on a type of resource, without ALL. The caller must not change them.
func OperationsOn(kind kmsg.ACLResourceType) []kmsg.ACLOperation { return operationsOn[kind] }

var operationsOn = map[kmsg.ACLResourceType][]kmsg.ACLOperation{
	kmsg.ACLResourceTypeTopic: {kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationCreate, kmsg.ACLOperationDelete,
		kmsg.ACLOperationAlter, kmsg.ACLOperationDescribe, kmsg.ACLOperationAlterConfigs, kmsg.ACLOperationDescribeConfigs},
	kmsg.ACLResourceTypeGroup: {kmsg.ACLOperationRead, kmsg.ACLOperationDelete, kmsg.ACLOperationDescribe,
		kmsg.ACLOperationAlterConfigs, kmsg.ACLOperationDescribeConfigs},
	kmsg.ACLResourceTypeTransactionalId: {kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe, TwoPhaseCommit},
	kmsg.ACLResourceTypeCluster: {kmsg.ACLOperationCreate, kmsg.ACLOperationAlter, kmsg.ACLOperationDescribe, kmsg.ACLOperationAlterConfigs,
		kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationClusterAction, kmsg.ACLOperationIdempotentWrite},
	kmsg.ACLResourceTypeDelegationToken: {kmsg.ACLOperationDescribe},
	kmsg.ACLResourceTypeUser:            {kmsg.ACLOperationCreateTokens, kmsg.ACLOperationDescribeTokens},
}

package api

import (
	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Operations and resource types, with short names for the table.
const (
	opRead            = kmsg.ACLOperationRead
	opWrite           = kmsg.ACLOperationWrite
	opCreate          = kmsg.ACLOperationCreate
	opDelete          = kmsg.ACLOperationDelete
	opAlter           = kmsg.ACLOperationAlter
	opDescribe        = kmsg.ACLOperationDescribe
	opClusterAction   = kmsg.ACLOperationClusterAction
	opDescribeConfigs = kmsg.ACLOperationDescribeConfigs
	opAlterConfigs    = kmsg.ACLOperationAlterConfigs
	opIdempotentWrite = kmsg.ACLOperationIdempotentWrite
	opTwoPhaseCommit  = kmsg.ACLOperation(15) // package kmsg does not define this operation (KIP-939)

	topicType       = kmsg.ACLResourceTypeTopic
	groupType       = kmsg.ACLResourceTypeGroup
	transactionType = kmsg.ACLResourceTypeTransactionalId
)

// permission checks one request before its handler runs. If the whole request is refused, the function
// returns the response. If not, the function removes the elements that the client may not access, and
// adds their errors to the response with Call.EditReply. The result is then nil.
type permission func(*authorization) kmsg.Response

// authorization is a request that is being checked.
type authorization struct {
	access
	call   *conn.Call
	req    kmsg.Request
	image  func() *image.Image
	groups Groups
}

// permissions defines which permissions each request needs. The rules and their order are those of
// Kafka's KafkaApis.
//
// Three values mark requests that are not checked by a function of this table. byHandler: the handler
// checks the permissions, because the check is part of a loop over topics or partitions. byController:
// the controller checks the permissions of the client that the Envelope names. public: the request
// needs no permission.
var permissions = map[apikey.Key]permission{
	apikey.Produce:              byHandler, // WRITE on topics, WRITE on the transactional id
	apikey.Fetch:                byHandler, // READ on topics; followers need CLUSTER_ACTION
	apikey.ListOffsets:          listOffsetsPermission,
	apikey.Metadata:             byHandler, // DESCRIBE on topics, CREATE to create them
	apikey.OffsetCommit:         offsetCommitPermission,
	apikey.OffsetFetch:          offsetFetchPermission,
	apikey.FindCoordinator:      byHandler, // DESCRIBE on the group or transactional id; CLUSTER_ACTION for share groups
	apikey.JoinGroup:            requireOperation(opRead, groupType, func(r *kmsg.JoinGroupRequest) string { return r.Group }),
	apikey.Heartbeat:            requireOperation(opRead, groupType, func(r *kmsg.HeartbeatRequest) string { return r.Group }),
	apikey.LeaveGroup:           requireOperation(opRead, groupType, func(r *kmsg.LeaveGroupRequest) string { return r.Group }),
	apikey.SyncGroup:            syncGroupPermission,
	apikey.DescribeGroups:       describeGroupsPermission,
	apikey.ListGroups:           listGroupsPermission,
	apikey.SaslHandshake:        public,
	apikey.ApiVersions:          public,
	apikey.CreateTopics:         byController,
	apikey.DeleteTopics:         byController,
	apikey.DeleteRecords:        deleteRecordsPermission,
	apikey.InitProducerId:       initProducerIDPermission,
	apikey.OffsetForLeaderEpoch: offsetForLeaderEpochPermission,
	apikey.AddPartitionsToTxn:   byHandler, // WRITE on the transactional id and the topics; brokers need CLUSTER_ACTION
	apikey.AddOffsetsToTxn: allOf(requireOperation(opWrite, transactionType, func(r *kmsg.AddOffsetsToTxnRequest) string { return r.TransactionalID }),
		requireOperation(opRead, groupType, func(r *kmsg.AddOffsetsToTxnRequest) string { return r.Group })),
	apikey.EndTxn:          requireOperation(opWrite, transactionType, func(r *kmsg.EndTxnRequest) string { return r.TransactionalID }),
	apikey.WriteTxnMarkers: writeTxnMarkersPermission,
	apikey.TxnOffsetCommit: allOf(requireOperation(opWrite, transactionType, func(r *kmsg.TxnOffsetCommitRequest) string { return r.TransactionalID }),
		requireOperation(opRead, groupType, func(r *kmsg.TxnOffsetCommitRequest) string { return r.Group }), txnOffsetCommitPermission),
	apikey.DescribeAcls:                 onCluster(opDescribe),
	apikey.CreateAcls:                   byController,
	apikey.DeleteAcls:                   byController,
	apikey.DescribeConfigs:              describeConfigsPermission,
	apikey.AlterConfigs:                 byHandler, // ALTER_CONFIGS on the cluster for this broker's configuration; the controller checks the rest
	apikey.AlterReplicaLogDirs:          onCluster(opAlter),
	apikey.DescribeLogDirs:              describeLogDirsPermission,
	apikey.SaslAuthenticate:             public,
	apikey.CreatePartitions:             byController,
	apikey.CreateDelegationToken:        byHandler, // CREATE_TOKENS if the owner is another user
	apikey.RenewDelegationToken:         byController,
	apikey.ExpireDelegationToken:        byController,
	apikey.DescribeDelegationToken:      byHandler, // DESCRIBE on tokens, DESCRIBE_TOKENS on their owners
	apikey.DeleteGroups:                 deleteGroupsPermission,
	apikey.ElectLeaders:                 byController,
	apikey.IncrementalAlterConfigs:      byHandler, // ALTER_CONFIGS on the cluster for this broker's configuration and log levels; the controller checks the rest
	apikey.AlterPartitionReassignments:  byController,
	apikey.ListPartitionReassignments:   byController,
	apikey.OffsetDelete:                 allOf(requireOperation(opDelete, groupType, func(r *kmsg.OffsetDeleteRequest) string { return r.Group }), offsetDeletePermission),
	apikey.DescribeClientQuotas:         onCluster(opDescribeConfigs),
	apikey.AlterClientQuotas:            byController,
	apikey.DescribeUserScramCredentials: describeScramPermission,
	apikey.AlterUserScramCredentials:    byController,
	apikey.DescribeQuorum:               byController,
	apikey.UpdateFeatures:               byController,
	apikey.DescribeCluster:              byHandler, // DESCRIBE on the cluster, but only to get the authorized operations
	apikey.DescribeProducers:            describeProducersPermission,
	apikey.UnregisterBroker:             byController,
	apikey.DescribeTransactions:         describeTransactionsPermission,
	apikey.ListTransactions:             listTransactionsPermission,
	apikey.ConsumerGroupHeartbeat:       consumerGroupHeartbeatPermission,
	apikey.ConsumerGroupDescribe:        consumerGroupDescribePermission,
	apikey.ListConfigResources:          onCluster(opDescribeConfigs),
	apikey.GetTelemetrySubscriptions:    public,
	apikey.PushTelemetry:                public,
	apikey.DescribeTopicPartitions:      byHandler, // DESCRIBE on topics
	apikey.ShareGroupHeartbeat:          shareGroupHeartbeatPermission,
	apikey.ShareGroupDescribe:           shareGroupDescribePermission,
	apikey.ShareFetch:                   byHandler, // READ on the group and the topics
	apikey.ShareAcknowledge:             byHandler, // READ on the group and the topics
	apikey.AddRaftVoter:                 byController,
	apikey.RemoveRaftVoter:              byController,
	apikey.UnregisterController:         byController,
	apikey.InitializeShareGroupState:    byHandler, // CLUSTER_ACTION; this applies to all five requests for share group state
	apikey.ReadShareGroupState:          byHandler,
	apikey.WriteShareGroupState:         byHandler,
	apikey.DeleteShareGroupState:        byHandler,
	apikey.ReadShareGroupStateSummary:   byHandler,
	apikey.DescribeShareGroupOffsets:    describeShareGroupOffsetsPermission,
	apikey.AlterShareGroupOffsets: allOf(requireOperation(opRead, groupType, func(r *kmsg.AlterShareGroupOffsetsRequest) string { return r.GroupID }),
		alterShareGroupOffsetsPermission),
	apikey.DeleteShareGroupOffsets: allOf(requireOperation(opDelete, groupType, func(r *kmsg.DeleteShareGroupOffsetsRequest) string { return r.GroupID }),
		deleteShareGroupOffsetsPermission),
	apikey.StreamsGroupHeartbeat: byHandler, // READ on the group, DESCRIBE on the topology's topics, CREATE to create its internal topics
	apikey.StreamsGroupDescribe:  allOf(requireStreams, streamsGroupDescribePermission),
	apikey.StreamsGroupTopologyDescriptionUpdate: allOf(requireStreams,
		requireOperation(opRead, groupType, func(r *kmsg.StreamsGroupTopologyDescriptionUpdateRequest) string { return r.Group })),
}

func public(*authorization) kmsg.Response       { return nil }
func byHandler(*authorization) kmsg.Response    { return nil }
func byController(*authorization) kmsg.Response { return nil }

// authorize checks a request. It returns false if it has refused the request and sent the response. If
// granted is not nil, it gets the operations that the request needs.
func (s *Server) authorize(c *conn.Call, granted *[]authz.Grant) bool {
	req, err := c.Request()
	if err != nil {
		c.Close(err)
		return false
	}
	z := &authorization{access: s.authorizer.of(c), call: c, req: req, image: s.image, groups: s.groups}
	z.granted = granted
	if refusal := permissions[c.Header.Key](z); refusal != nil {
		c.Reply(refusal)
		return false
	}
	return true
}

// requireOperation returns the check for requests that need the operation op on one resource. Without this
// permission the whole request is refused. name() returns the name of the resource.
func requireOperation[R kmsg.Request](op kmsg.ACLOperation, t kmsg.ACLResourceType, name func(R) string) permission {
	return func(z *authorization) kmsg.Response {
		if z.allows(op, t, name(z.req.(R))) {
			return nil
		}
		return refused(z.req, deniedBy(t))
	}
}

// onCluster returns a permission that refuses the whole request unless the client may perform the
// operation op on the cluster.
func onCluster(op kmsg.ACLOperation) permission {
	return func(z *authorization) kmsg.Response {
		if z.cluster(op) {
			return nil
		}
		return refused(z.req, kerr.ClusterAuthorizationFailed)
	}
}

// allOf combines several permissions into one, which checks them in the given order.
func allOf(list ...permission) permission {
	return func(z *authorization) kmsg.Response {
		for _, p := range list {
			if refusal := p(z); refusal != nil {
				return refusal
			}
		}
		return nil
	}
}

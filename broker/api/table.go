package api

import (
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/broker/fetchsession"
	"github.com/gregorbroker/gregor/broker/forward"
	"github.com/gregorbroker/gregor/broker/liveconfig"
	"github.com/gregorbroker/gregor/broker/quota"
	"github.com/gregorbroker/gregor/broker/registry"
	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/broker/telemetry"
	"github.com/gregorbroker/gregor/broker/tier"
	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/groupcoord/claims"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/loglevels"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup"
)

// Parts are the dependencies of all handlers. routes() passes to each constructor only the
// dependencies that the constructor needs. A part is required unless its comment says what nil means.
type Parts struct {
	Node             ids.NodeID
	Logger           *zap.Logger // nil: silent
	UnstableVersions bool        // unstable.api.versions.enable
	Replicas         *replica.Manager
	Tier             *tier.Manager   // nil without tiered storage
	Schemas          *registry.Store // validates the schemas of records
	Sessions         *fetchsession.Cache
	Fetch            FetchConfig
	ProducerIDs      ProducerIDs
	Cluster          *Cluster                // the metadata, for responses to clients
	Config           *liveconfig.Config      // this broker's current configuration
	Forward          *forward.Client         // sends requests to the active controller
	ForwardElections *forward.Client         // the same for requests that may wait for a leadership transfer
	Topics           *forward.TopicCreator   // creates topics automatically
	InternalTopics   *forward.InternalTopics // creates the internal topics of streams groups
	Loggers          *loglevels.Levels
	Groups           Groups              // the group coordinator
	Transactions     Transactions        // the transaction coordinator
	Authorizer       *Authorizer         // nil: clients may do everything
	Quotas           *quota.Service      // nil: clients have no limits
	Producers        *fair.Table         // nil: clients may have any number of producers
	Telemetry        *telemetry.Service  // the metrics of clients
	ShareStates      ShareStates         // the share-state coordinator
	ShareGroups      *sharegroup.Service // the share groups that read from this broker
	Claims           claims.Send         // handles the requests of other brokers about claims
	Holds            Holds
	Auditor          RequestAuditor // records administrative requests; it may be nil
	Calls            *Calls         // gets the broker's calls; nil if the node adds none of its own
	// CheckConfig returns an error if a changed configuration has listeners, certificates or logins that cannot be used.
	CheckConfig func(*configs.Values) error

	record    recordRequest    // set by New
	deferred  *deferredAppends // set by New
	referrals *referrals       // set by New
}

// missing returns the names of the required parts that are nil. An interface that holds a nil pointer counts as nil.
func (p Parts) missing() (names []string) {
	for _, part := range []struct {
		name  string
		value any
	}{
		{"Replicas", p.Replicas},
		{"Schemas", p.Schemas},
		{"Sessions", p.Sessions},
		{"ProducerIDs", p.ProducerIDs},
		{"Cluster", p.Cluster},
		{"Config", p.Config},
		{"CheckConfig", p.CheckConfig},
		{"Forward", p.Forward},
		{"ForwardElections", p.ForwardElections},
		{"Topics", p.Topics},
		{"InternalTopics", p.InternalTopics},
		{"Loggers", p.Loggers},
		{"Groups", p.Groups},
		{"Transactions", p.Transactions},
		{"Telemetry", p.Telemetry},
		{"ShareStates", p.ShareStates},
		{"ShareGroups", p.ShareGroups},
		{"Claims", p.Claims},
		{"Holds", p.Holds},
	} {
		if v := reflect.ValueOf(part.value); !v.IsValid() || (v.Kind() == reflect.Pointer || v.Kind() == reflect.Func) && v.IsNil() {
			names = append(names, part.name)
		}
	}
	return names
}

// recordRequest adds a request and the old values to the audit log. If it returns an error, the request
// must be refused.
type recordRequest func(c *conn.Call, old any, req kmsg.Request, granted []authz.Grant) error

// route is one row of the table.
type route struct {
	key    apikey.Key
	handle Handle
}

// routes lists the handlers of all keys that brokers support: first the keys of share groups and streams
// groups, then all other keys in ascending order.
func routes(p Parts) []route {
	return slices.Concat(shareRoutes(p), streamsRoutes(p), []route{
		{apikey.Produce, Typed(newProduce(p).handle)},
		{apikey.Fetch, newFetch(p)},
		{apikey.ListOffsets, newListOffsets(p)},
		{apikey.Metadata, metadataHandler(p)},
		{apikey.OffsetCommit, newOffsetCommit(p.Groups)},
		{apikey.OffsetFetch, inTurns(newOffsetFetch(p.Groups))},
		{apikey.FindCoordinator, findCoordinatorHandler(p)},
		{apikey.JoinGroup, newJoinGroup(p.Groups)},
		{apikey.Heartbeat, newHeartbeat(p.Groups)},
		{apikey.LeaveGroup, newLeaveGroup(p.Groups)},
		{apikey.SyncGroup, newSyncGroup(p.Groups)},
		{apikey.DescribeGroups, inTurns(newDescribeGroups(p.Groups))},
		{apikey.ListGroups, newListGroups(p.Groups)},
		{apikey.SaslHandshake, saslHandshakeHandler()},
		{apikey.ApiVersions, apiVersionsHandler(p.Cluster, p.Node, p.UnstableVersions, p.Telemetry)},
		{apikey.CreateTopics, createTopicsHandler(p.Forward)},
		{apikey.DeleteTopics, deleteTopicsHandler(p.Forward)},
		{apikey.DeleteRecords, newDeleteRecords(p)},
		{apikey.InitProducerId, newInitProducerID(p)},
		{apikey.OffsetForLeaderEpoch, newOffsetForLeaderEpoch(p)},
		{apikey.AddPartitionsToTxn, newAddPartitionsToTxn(p.Transactions, p.Cluster, p.Authorizer)},
		{apikey.AddOffsetsToTxn, newAddOffsetsToTxn(p.Transactions, p.Groups)},
		{apikey.EndTxn, newEndTxn(p.Transactions)},
		{apikey.WriteTxnMarkers, newWriteTxnMarkers(p.Transactions)},
		{apikey.TxnOffsetCommit, newTxnOffsetCommit(p.Transactions)},
		{apikey.DescribeAcls, describeACLsHandler(p.Cluster, p.Authorizer)},
		{apikey.CreateAcls, createACLsHandler(p.Forward, p.Config)},
		{apikey.DeleteAcls, deleteACLsHandler(p.Forward)},
		{apikey.DescribeConfigs, inTurns(describeConfigsHandler(p.Cluster, p.Config, p.Node, p.Loggers))},
		{apikey.AlterConfigs, alterConfigsHandler(p)},
		{apikey.AlterReplicaLogDirs, newAlterReplicaLogDirs(p)},
		{apikey.DescribeLogDirs, newDescribeLogDirs(p)},
		{apikey.SaslAuthenticate, saslAuthenticateHandler()},
		{apikey.CreatePartitions, createPartitionsHandler(p.Forward)},
		{apikey.ElectLeaders, electLeadersHandler(p.ForwardElections)},
		{apikey.IncrementalAlterConfigs, incrementalAlterConfigsHandler(p)},
		{apikey.CreateDelegationToken, createDelegationTokenHandler(p.Forward, p.Authorizer)},
		{apikey.RenewDelegationToken, renewDelegationTokenHandler(p.Forward)},
		{apikey.ExpireDelegationToken, expireDelegationTokenHandler(p.Forward)},
		{apikey.DescribeDelegationToken, describeDelegationTokenHandler(p.Cluster, p.Config, p.Authorizer)},
		{apikey.DeleteGroups, newDeleteGroups(p.Groups)},
		{apikey.AlterPartitionReassignments, alterPartitionReassignmentsHandler(p.ForwardElections)},
		{apikey.ListPartitionReassignments, listPartitionReassignmentsHandler(p.Forward)},
		{apikey.OffsetDelete, newOffsetDelete(p.Groups)},
		{apikey.DescribeClientQuotas, describeClientQuotasHandler(p.Cluster)},
		{apikey.AlterClientQuotas, alterClientQuotasHandler(p.Forward)},
		{apikey.DescribeUserScramCredentials, describeUserScramCredentialsHandler(p)},
		{apikey.AlterUserScramCredentials, alterUserScramCredentialsHandler(p.Forward)},
		{apikey.DescribeQuorum, describeQuorumHandler(p.Forward)},
		{apikey.UpdateFeatures, updateFeaturesHandler(p.Forward)},
		{apikey.DescribeCluster, describeClusterHandler(p.Cluster, p.Authorizer)},
		{apikey.DescribeProducers, inTurns(newDescribeProducers(p))},
		{apikey.UnregisterBroker, unregisterBrokerHandler(p.Forward)},
		{apikey.DescribeTransactions, inTurns(newDescribeTransactions(p.Transactions))},
		{apikey.ListTransactions, newListTransactions(p.Transactions)},
		{apikey.ConsumerGroupHeartbeat, newConsumerGroupHeartbeat(p.Groups, p.Authorizer)},
		{apikey.ConsumerGroupDescribe, inTurns(newConsumerGroupDescribe(p.Groups))},
		{apikey.GetTelemetrySubscriptions, getTelemetrySubscriptionsHandler(p.Telemetry)},
		{apikey.PushTelemetry, pushTelemetryHandler(p.Telemetry)},
		{apikey.ListConfigResources, listConfigResourcesHandler(p.Cluster)},
		{apikey.DescribeTopicPartitions, describeTopicPartitionsHandler(p.Cluster, p.Config, p.Authorizer)},
		{apikey.AddRaftVoter, addRaftVoterHandler(p.Forward)},
		{apikey.RemoveRaftVoter, removeRaftVoterHandler(p.Forward)},
		{apikey.UnregisterController, unregisterControllerHandler(p.Forward)},
	})
}

// shareRoutes lists the handlers of the keys of share groups.
func shareRoutes(p Parts) []route {
	return []route{
		{apikey.ShareGroupHeartbeat, newShareGroupHeartbeat(p.Groups, p.ShareGroups)},
		{apikey.ShareGroupDescribe, inTurns(newShareGroupDescribe(p.Groups))},
		{apikey.ShareFetch, newShareFetch(p)},
		{apikey.ShareAcknowledge, newShareAcknowledge(p)},
		{apikey.InitializeShareGroupState, newInitializeShareGroupState(p.ShareStates, p.Authorizer)},
		{apikey.ReadShareGroupState, newReadShareGroupState(p.ShareStates, p.Authorizer)},
		{apikey.WriteShareGroupState, newWriteShareGroupState(p.ShareStates, p.Authorizer)},
		{apikey.DeleteShareGroupState, newDeleteShareGroupState(p.ShareStates, p.Authorizer)},
		{apikey.ReadShareGroupStateSummary, newReadShareGroupStateSummary(p)},
		{apikey.DescribeShareGroupOffsets, inTurns(newDescribeShareGroupOffsets(p))},
		{apikey.AlterShareGroupOffsets, newAlterShareGroupOffsets(p)},
		{apikey.DeleteShareGroupOffsets, newDeleteShareGroupOffsets(p.Groups)},
	}
}

// streamsRoutes lists the handlers of the keys of streams groups.
func streamsRoutes(p Parts) []route {
	return []route{
		{apikey.StreamsGroupHeartbeat, newStreamsGroupHeartbeat(p.Groups, p.Cluster, p.Config, p.InternalTopics, p.Authorizer)},
		{apikey.StreamsGroupDescribe, inTurns(newStreamsGroupDescribe(p.Groups))},
		{apikey.StreamsGroupTopologyDescriptionUpdate, newStreamsGroupTopologyDescriptionUpdate(p.Groups)},
	}
}

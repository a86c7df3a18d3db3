package api

import (
	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/protocol/apikey"
)

type route struct {
	key    apikey.Key
	handle handle
}

// routes lists the handler of each key, in the order of the keys.
func (s *Server) routes() []route {
	a := s.parts.Active
	return []route{
		{apikey.Fetch, s.fetch()},
		{apikey.SaslHandshake, s.saslHandshake()},
		{apikey.ApiVersions, s.apiVersions()},
		{apikey.CreateTopics, mutating(s, decide.CreateTopics)},
		{apikey.DeleteTopics, mutating(s, decide.DeleteTopics)},
		{apikey.DescribeAcls, s.describeACLs()},
		{apikey.CreateAcls, s.createACLs()},
		{apikey.DeleteAcls, s.deleteACLs()},
		{apikey.DescribeConfigs, s.describeConfigs()},
		{apikey.AlterConfigs, command(a, decide.AlterConfigs)},
		{apikey.SaslAuthenticate, s.saslAuthenticate()},
		{apikey.CreatePartitions, mutating(s, decide.CreatePartitions)},
		{apikey.CreateDelegationToken, s.createDelegationToken()},
		{apikey.RenewDelegationToken, s.renewDelegationToken()},
		{apikey.ExpireDelegationToken, s.expireDelegationToken()},
		{apikey.ElectLeaders, command(a, decide.ElectLeaders)},
		{apikey.IncrementalAlterConfigs, s.incrementalAlterConfigs()},
		{apikey.AlterPartitionReassignments, command(a, decide.AlterPartitionReassignments)},
		{apikey.ListPartitionReassignments, command(a, decide.ListPartitionReassignments)},
		{apikey.AlterClientQuotas, s.alterClientQuotas()},
		{apikey.AlterUserScramCredentials, s.alterUserSCRAMCredentials()},
		{apikey.Vote, s.raft()},
		{apikey.BeginQuorumEpoch, s.raft()},
		{apikey.EndQuorumEpoch, s.raft()},
		{apikey.DescribeQuorum, s.describeQuorum()},
		{apikey.AlterPartition, command(a, decide.AlterPartition)},
		{apikey.UpdateFeatures, command(a, decide.UpdateFeatures)},
		{apikey.Envelope, s.envelope()},
		{apikey.FetchSnapshot, s.raft()},
		{apikey.DescribeCluster, s.describeCluster()},
		{apikey.BrokerRegistration, s.registerBroker},
		{apikey.BrokerHeartbeat, s.brokerHeartbeat()},
		{apikey.UnregisterBroker, command(a, decide.UnregisterBroker)},
		{apikey.AllocateProducerIds, command(a, decide.AllocateProducerIDs)},
		{apikey.AssignReplicasToDirs, command(a, decide.AssignReplicasToDirs)},
		{apikey.ControllerRegistration, s.registerController},
		{apikey.AddRaftVoter, s.changeVoters()},
		{apikey.RemoveRaftVoter, s.removeVoter()},
		{apikey.UpdateRaftVoter, s.raft()},
		{apikey.UnregisterController, command(a, decide.UnregisterController)},
	}
}

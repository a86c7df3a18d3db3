package raftio

import (
	"fmt"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Requests that change the voter set, and DescribeQuorum.

func (o *Options) wrongCluster(id *string) *string {
	text := fmt.Sprintf("the cluster id %q is not that of this cluster, %q", *id, o.ClusterID)
	return &text
}

// text returns the error message of a response, or nil if there is no error.
func text(v *raft.VoterReply) *string {
	switch {
	case v.Err == raft.None:
		return nil
	case v.Text != "":
		return &v.Text
	}
	s := fmt.Sprintf("error %d; the leader of epoch %d is %d", v.Err, v.Epoch, v.Leader)
	return &s
}

func decodeAdd(r *kmsg.AddRaftVoterRequest, o *Options) (raft.Body, respond, kmsg.Response) {
	resp := r.ResponseKind().(*kmsg.AddRaftVoterResponse)
	if !o.sameCluster(r.ClusterID) {
		resp.ErrorCode, resp.ErrorMessage = int16(raft.InconsistentCluster), o.wrongCluster(r.ClusterID)
		return nil, nil, resp
	}
	body := raft.AddVoterRequest{
		Voter: raft.ReplicaKey{ID: ids.NodeID(r.VoterID), Directory: r.VoterDirectoryID}, Timeout: int64(r.TimeoutMillis),
		AckWhenCommitted: r.AckWhenCommitted || r.Version < 1,
	}
	for _, l := range r.Listeners {
		body.Endpoints = append(body.Endpoints, raft.Endpoint{Name: l.Name, Host: l.Host, Port: l.Port})
	}
	if !o.hasListener(body.Endpoints) {
		body.Endpoints = nil // without endpoints, the core answers with an error
	}
	return body, func(b raft.Body) kmsg.Response {
		v := replyOrClosed(b, raft.VoterReply{LeaderInfo: closedLeaderInfo})
		resp.ErrorCode, resp.ErrorMessage = int16(v.Err), text(&v)
		return resp
	}, nil
}

// hasListener reports whether the endpoints es contain the quorum's listener.
func (o *Options) hasListener(es []raft.Endpoint) bool {
	for _, e := range es {
		if e.Name == o.ListenerName {
			return true
		}
	}
	return o.ListenerName == "" && len(es) > 0
}

func decodeRemove(r *kmsg.RemoveRaftVoterRequest, o *Options) (raft.Body, respond, kmsg.Response) {
	resp := r.ResponseKind().(*kmsg.RemoveRaftVoterResponse)
	if !o.sameCluster(r.ClusterID) {
		resp.ErrorCode, resp.ErrorMessage = int16(raft.InconsistentCluster), o.wrongCluster(r.ClusterID)
		return nil, nil, resp
	}
	body := raft.RemoveVoterRequest{Voter: raft.ReplicaKey{ID: ids.NodeID(r.VoterID), Directory: r.VoterDirectoryID}}
	return body, func(b raft.Body) kmsg.Response {
		v := replyOrClosed(b, raft.VoterReply{LeaderInfo: closedLeaderInfo})
		resp.ErrorCode, resp.ErrorMessage = int16(v.Err), text(&v)
		return resp
	}, nil
}

func decodeUpdate(r *kmsg.UpdateRaftVoterRequest, o *Options) (raft.Body, respond, kmsg.Response) {
	resp := r.ResponseKind().(*kmsg.UpdateRaftVoterResponse)
	if !o.sameCluster(r.ClusterID) {
		resp.ErrorCode = int16(raft.InconsistentCluster)
		return nil, nil, resp
	}
	body := raft.UpdateVoterRequest{Epoch: ids.LeaderEpoch(r.CurrentLeaderEpoch), Voter: raft.Voter{
		Key:      raft.ReplicaKey{ID: ids.NodeID(r.VoterID), Directory: r.VoterDirectoryID},
		MinKRaft: r.KRaftVersionFeature.MinSupportedVersion, MaxKRaft: r.KRaftVersionFeature.MaxSupportedVersion,
	}}
	for _, l := range r.Listeners {
		body.Voter.Endpoints = append(body.Voter.Endpoints, raft.Endpoint{Name: l.Name, Host: l.Host, Port: l.Port})
	}
	if !o.hasListener(body.Voter.Endpoints) {
		body.Voter.Endpoints = nil // without endpoints, the core answers with an error
	}
	return body, func(b raft.Body) kmsg.Response {
		v := replyOrClosed(b, raft.VoterReply{LeaderInfo: closedLeaderInfo})
		resp.ErrorCode = int16(v.Err)
		resp.CurrentLeader.LeaderID, resp.CurrentLeader.LeaderEpoch = int32(v.Leader), int32(v.Epoch)
		if e, ok := o.leaderAt(&v.LeaderInfo); ok {
			resp.CurrentLeader.Host, resp.CurrentLeader.Port = e.Host, int32(e.Port)
		}
		return resp
	}, nil
}

// describe answers DescribeQuorum. If this node is the leader, the response has the state of all
// replicas.
func (n *Node) describe(r *kmsg.DescribeQuorumRequest, reply func(kmsg.Response)) {
	resp := r.ResponseKind().(*kmsg.DescribeQuorumResponse)
	resp.ErrorMessage = new(string) // Kafka sends an empty text, not null, for no error
	if len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 || !isMetadata(r.Topics[0].Topic, r.Topics[0].Partitions[0].Partition) {
		for _, t := range r.Topics {
			out := kmsg.NewDescribeQuorumResponseTopic()
			out.Topic = t.Topic
			for _, p := range t.Partitions {
				bad := quorumError(p.Partition, unknownTopicOrPartition)
				bad.ErrorMessage = kmsg.StringPtr(unknownText)
				out.Partitions = append(out.Partitions, bad)
			}
			resp.Topics = append(resp.Topics, out)
		}
		reply(resp)
		return
	}
	p := quorumError(0, raft.NotLeaderOrFollower)
	n.mu.Lock()
	if n.started && !n.done {
		p = n.quorum(n.driver.core, n.now(), resp)
		n.describeConflicts(r, resp)
	}
	n.mu.Unlock()
	n.describeClocks(r, resp)
	resp.Topics = []kmsg.DescribeQuorumResponseTopic{{Topic: metadataPartition.Topic, Partitions: []kmsg.DescribeQuorumResponseTopicPartition{p}}}
	reply(resp) // called without the lock mu, because it may write to the connection
}

// quorum returns what the leader knows about the voters and observers. If this node is not the leader,
// it returns the error NOT_LEADER_OR_FOLLOWER. Callers hold mu.
func (n *Node) quorum(c *raft.Core, now int64, resp *kmsg.DescribeQuorumResponse) kmsg.DescribeQuorumResponseTopicPartition {
	voters, observers, leads := c.Describe(now)
	if !leads || n.hasAbandoned() {
		return quorumError(0, raft.NotLeaderOrFollower)
	}
	shift := n.wall() - now // difference between the core's clock and ms since 1970
	la := c.LeaderAndEpoch()
	out := kmsg.NewDescribeQuorumResponseTopicPartition()
	out.LeaderID, out.LeaderEpoch, out.HighWatermark = int32(la.Leader), int32(la.Epoch), int64(c.HighWatermark())
	out.CurrentVoters, out.Observers = replicaStates(voters, shift), replicaStates(observers, shift)
	set, _ := c.Voters()
	resp.Nodes = quorumNodes(set)
	return out
}

func quorumError(partition int32, code raft.Code) kmsg.DescribeQuorumResponseTopicPartition {
	p := kmsg.NewDescribeQuorumResponseTopicPartition()
	p.Partition, p.ErrorCode = partition, int16(code)
	return p
}

func replicaStates(rs []raft.ReplicaStatus, shift int64) []kmsg.DescribeQuorumResponseTopicPartitionReplicaState {
	wall := func(t int64) int64 {
		if t < 0 {
			return -1
		}
		return t + shift
	}
	out := make([]kmsg.DescribeQuorumResponseTopicPartitionReplicaState, 0, len(rs))
	for _, r := range rs {
		s := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
		s.ReplicaID, s.ReplicaDirectoryID, s.LogEndOffset = int32(r.Key.ID), r.Key.Directory, int64(r.End)
		s.LastFetchTimestamp, s.LastCaughtUpTimestamp = wall(r.LastFetch), wall(r.LastCaughtUp)
		out = append(out, s)
	}
	return out
}

func quorumNodes(set raft.VoterSet) []kmsg.DescribeQuorumResponseNode {
	var out []kmsg.DescribeQuorumResponseNode
	for _, v := range set.Voters() {
		node := kmsg.NewDescribeQuorumResponseNode()
		node.NodeID = int32(v.Key.ID)
		for _, e := range v.Endpoints {
			node.Listeners = append(node.Listeners, kmsg.DescribeQuorumResponseNodeListener{Name: e.Name, Host: e.Host, Port: e.Port})
		}
		out = append(out, node)
	}
	return out
}

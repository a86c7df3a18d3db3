package api

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// runningVoterMs is the time after its last fetch for which a voter counts as running. An idle voter fetches twice per second.
const runningVoterMs = 3000

// removeVoter returns the handler of RemoveRaftVoter.
//
// A controller with auto-join assumes that a voter with its own id is its former disk, and removes it. If that voter
// still runs, two processes share one id, and would remove each other indefinitely. So the running voter keeps its vote.
func (s *Server) removeVoter() handle {
	change := s.changeVoters()
	return func(r *request) {
		req := r.body.(*kmsg.RemoveRaftVoterRequest)
		isAutoJoin := r.header.ClientID == fmt.Sprint("raft-client-", req.VoterID) // also in Apache Kafka
		if !isAutoJoin {
			change(r)
			return
		}
		describe := kmsg.NewPtrDescribeQuorumRequest()
		describe.Version = 2
		describe.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: ids.MetadataTopic, Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
		s.parts.Quorum.Handle(describe, r.listener, func(quorum kmsg.Response) {
			if !isRunning(quorum.(*kmsg.DescribeQuorumResponse).Topics[0].Partitions[0], req) {
				change(r)
				return
			}
			resp := req.ResponseKind().(*kmsg.RemoveRaftVoterResponse)
			resp.ErrorCode = kerr.RequestTimedOut.Code // as for the other changes that may succeed later
			resp.ErrorMessage = new(fmt.Sprintf("voter %d still runs with another disk: give each controller its own node.id", req.VoterID))
			r.reply(resp)
		})
	}
}

func isRunning(quorum kmsg.DescribeQuorumResponseTopicPartition, req *kmsg.RemoveRaftVoterRequest) bool {
	var now int64 // the leader reports its clock as its own last fetch
	for _, v := range quorum.CurrentVoters {
		now = max(now, v.LastFetchTimestamp)
	}
	return slices.ContainsFunc(quorum.CurrentVoters, func(v kmsg.DescribeQuorumResponseTopicPartitionReplicaState) bool {
		isNamed := v.ReplicaID == req.VoterID && v.ReplicaDirectoryID == req.VoterDirectoryID
		return isNamed && now-v.LastFetchTimestamp < runningVoterMs
	})
}

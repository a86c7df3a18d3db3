package node

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
)

// Quorum is the answer of a controller to DescribeQuorum.
type Quorum struct {
	Leader        int
	Epoch         int32
	HighWatermark int64
	// Voters and Observers map node ids to log end offsets.
	Voters, Observers map[int]int64
	// Directories maps voter ids to directory ids.
	Directories map[int][16]byte
	// Listed contains the ids of voters and observers in the order of the response. If the response
	// repeats an id, Listed repeats it too.
	Listed []int
}

// DescribeQuorum asks this node's controller. It fails if another controller is active.
func (s *Server) DescribeQuorum(ctx context.Context) (Quorum, error) {
	return describeQuorum(ctx, s.Controller())
}

// DescribeQuorumOfBroker asks this node's broker, which forwards the request to the active controller.
func (s *Server) DescribeQuorumOfBroker(ctx context.Context) (Quorum, error) {
	return describeQuorum(ctx, s.Addr())
}

func describeQuorum(ctx context.Context, addr string) (Quorum, error) {
	var q Quorum
	cl, err := loopback.NewClient(kgo.SeedBrokers(addr), kgo.RequestRetries(0), kgo.RequestTimeoutOverhead(time.Minute)) // a broker waits for a leader before it answers
	if err != nil {
		return q, err
	}
	defer cl.Close()
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: ids.MetadataTopic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	r, err := cl.SeedBrokers()[0].Request(ctx, req)
	if err != nil {
		return q, err
	}
	resp := r.(*kmsg.DescribeQuorumResponse)
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return q, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return q, fmt.Errorf("the answer lacks the partition: %+v", resp)
	}
	p := resp.Topics[0].Partitions[0]
	if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
		return q, err
	}
	q = Quorum{Leader: int(p.LeaderID), Epoch: p.LeaderEpoch, HighWatermark: p.HighWatermark,
		Voters: map[int]int64{}, Observers: map[int]int64{}, Directories: map[int][16]byte{}}
	for _, v := range p.CurrentVoters {
		q.Voters[int(v.ReplicaID)], q.Directories[int(v.ReplicaID)] = v.LogEndOffset, v.ReplicaDirectoryID
		q.Listed = append(q.Listed, int(v.ReplicaID))
	}
	for _, o := range p.Observers {
		q.Observers[int(o.ReplicaID)] = o.LogEndOffset
		q.Listed = append(q.Listed, int(o.ReplicaID))
	}
	return q, nil
}

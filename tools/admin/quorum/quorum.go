// Package quorum shows how much of the metadata log each node has replicated, and changes the voters.
package quorum

import (
	"context"
	"errors"
	"net"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
)

// Replica is a controller or broker that has the metadata log. Its JSON names must not change, because scripts use them.
type Replica struct {
	Node      int32  `json:"node"`
	Directory string `json:"directory"` // id of its metadata directory
	Role      string `json:"role"`      // leader, follower (a voter) or observer
	Listener  string `json:"listener"`  // the name of its controller listener; empty for observers
	Address   string `json:"address"`   // address of the controller listener
	Epoch     int32  `json:"leaderEpoch"`
	End       int64  `json:"logEndOffset"`
	Lag       int64  `json:"lag"`
	// LastFetch and LastCaughtUp are times of the leader's clock, in ms since 1970. They are -1 if they
	// are not known.
	LastFetch    int64 `json:"lastFetchTimestamp"`
	LastCaughtUp int64 `json:"lastCaughtUpTimestamp"`
}

// State is the state of the quorum.
type State struct {
	Leader        int32
	Epoch         int32
	HighWatermark int64
	Replicas      []Replica // voters first

	// controllers has the listeners of the registered controllers. It is nil unless the request has asked for them, and
	// the active controller knows the tag.
	controllers map[ids.NodeID][]extensions.Listener
}

// LeaderClock returns the time at which the leader has described the replicas, in ms since 1970. The leader reports
// its clock as its own last fetch.
func LeaderClock(replicas []Replica) (clock int64) {
	for _, r := range replicas {
		clock = max(clock, r.LastFetch)
	}
	return clock
}

// Request returns the DescribeQuorum for the metadata log.
func Request() *kmsg.DescribeQuorumRequest {
	log := kmsg.DescribeQuorumRequestTopic{Topic: ids.MetadataTopic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}
	return &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{log}}
}

// Ask requests the state of the quorum from the active controller.
func Ask(ctx context.Context, cl kmsg.Requestor) (*State, error) {
	return ask(ctx, cl, Request())
}

func ask(ctx context.Context, cl kmsg.Requestor, req *kmsg.DescribeQuorumRequest) (*State, error) {
	resp, err := req.RequestWith(ctx, cl)
	if err == nil {
		err = admin.NewError(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, errors.New("the response does not describe the metadata log")
	}
	p := &resp.Topics[0].Partitions[0]
	if err := admin.NewError(p.ErrorCode, p.ErrorMessage); err != nil {
		return nil, err
	}
	s := &State{Leader: p.LeaderID, Epoch: p.LeaderEpoch, HighWatermark: p.HighWatermark}
	s.controllers, _ = extensions.ControllersTag.Get(&resp.UnknownTags)
	end := int64(0)
	for _, v := range p.CurrentVoters {
		if v.ReplicaID == p.LeaderID {
			end = v.LogEndOffset
		}
	}
	add := func(role string, v *kmsg.DescribeQuorumResponseTopicPartitionReplicaState) {
		r := Replica{Node: v.ReplicaID, Directory: ids.UUID(v.ReplicaDirectoryID).String(), Role: role, Epoch: p.LeaderEpoch, End: v.LogEndOffset, Lag: end - v.LogEndOffset,
			LastFetch: v.LastFetchTimestamp, LastCaughtUp: v.LastCaughtUpTimestamp}
		for _, n := range resp.Nodes {
			if n.NodeID == v.ReplicaID && len(n.Listeners) > 0 && role != "observer" {
				r.Listener = n.Listeners[0].Name
				r.Address = net.JoinHostPort(n.Listeners[0].Host, strconv.Itoa(int(n.Listeners[0].Port)))
			}
		}
		s.Replicas = append(s.Replicas, r)
	}
	for i := range p.CurrentVoters {
		role := "follower"
		if p.CurrentVoters[i].ReplicaID == p.LeaderID {
			role = "leader"
		}
		add(role, &p.CurrentVoters[i])
	}
	for i := range p.Observers {
		add("observer", &p.Observers[i])
	}
	return s, nil
}

// AddVoter makes a controller a voter (KIP-853).
func AddVoter(ctx context.Context, to kmsg.Requestor, id int32, directory ids.UUID, listeners []kmsg.AddRaftVoterRequestListener) error {
	req := kmsg.NewPtrAddRaftVoterRequest()
	req.VoterID, req.VoterDirectoryID, req.Listeners = id, directory, listeners
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return err
	}
	return admin.NewError(resp.ErrorCode, resp.ErrorMessage)
}

// RemoveVoter makes a voter an observer.
func RemoveVoter(ctx context.Context, to kmsg.Requestor, id int32, directory ids.UUID) error {
	req := kmsg.NewPtrRemoveRaftVoterRequest()
	req.VoterID, req.VoterDirectoryID = id, directory
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return err
	}
	return admin.NewError(resp.ErrorCode, resp.ErrorMessage)
}

package raftio

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/conn/failure"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// quietFailureTime is the time for which failures other than refusals are not logged, because each restart causes them.
const quietFailureTime = 10 * time.Second

// failures remembers why the requests of this node fail. The core only learns that they do, and repeats them.
type failures struct {
	log     *zap.Logger
	cluster string
	joining failure.Last // the requests with which this node asks to become a voter
	refused conn.LogLimit

	mu        sync.Mutex
	byAddress map[string]*failure.Last
}

func (f *failures) at(address string) *failure.Last {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byAddress[address] == nil {
		f.byAddress[address] = new(failure.Last)
	}
	return f.byAddress[address]
}

// record stores the result of a request to a controller.
func (f *failures) record(address string, err error) {
	if err != nil {
		err = fmt.Errorf("the controller at %s: %w", address, err)
	}
	last := f.at(address)
	last.Record(err)
	if cause := last.ToLog(quietFailureTime); cause != nil {
		f.log.Warn("Requests to a controller fail", zap.String("address", address), zap.Error(cause),
			zap.String("cluster_of_this_node", f.cluster))
	}
}

// recordResponse stores whether a controller has accepted a request.
func (f *failures) recordResponse(address string, resp kmsg.Response) {
	err := responseError(resp)
	switch resp.(type) {
	case *kmsg.AddRaftVoterResponse, *kmsg.RemoveRaftVoterResponse:
		if err != nil {
			err = fmt.Errorf("the controller at %s does not add this node to the voters: %w", address, err)
		}
		f.joining.Record(err)
		if cause := f.joining.ToLog(quietFailureTime); cause != nil {
			f.log.Warn("This controller cannot join the quorum", zap.Error(cause))
		}
	default:
		if !failure.IsRefusal(err) {
			err = nil // the other codes are part of an election
		}
		f.record(address, err)
	}
}

// logOwnRefusal logs that this node has refused a request of another cluster.
func (f *failures) logOwnRefusal(req kmsg.Request, resp kmsg.Response) {
	if !errors.Is(responseError(resp), kerr.InconsistentClusterID) {
		return
	}
	request := kmsg.NameForKey(req.Key())
	if r, ok := req.(*kmsg.FetchRequest); ok && r.ClusterID != nil {
		request = fmt.Sprintf("Fetch of node %d in cluster %.40s", max(r.ReplicaID, r.ReplicaState.ID), *r.ClusterID)
	}
	if f.refused.Due(request, time.Now()) {
		f.log.Warn("Refused a node of another cluster: correct its cluster id, or the addresses of its controllers",
			zap.String("request", request), zap.String("cluster_of_this_node", f.cluster))
	}
}

// withoutLeader returns the best explanation of why this node knows no leader.
func (f *failures) withoutLeader() (found failure.Series) {
	f.mu.Lock()
	addresses := slices.Sorted(maps.Keys(f.byAddress))
	f.mu.Unlock()
	answering := ""
	for _, address := range addresses {
		switch s := f.at(address).Series(); {
		case s.Err == nil:
			answering = address
		case failure.IsRefusal(s.Err):
			return s
		case found.Err == nil || failure.IsAnswer(s.Err):
			found = s
		}
	}
	switch {
	case found.Err == nil || failure.IsAnswer(found.Err):
	case answering != "":
		found.Err = fmt.Errorf("%w; the one at %s answers: start a majority of the controllers, and check their addresses",
			found.Err, answering)
	default:
		found.Err = fmt.Errorf("%w; no other controller answers: start them, and check controller.quorum.bootstrap.servers "+
			"and the firewalls. If most controllers are lost for good, see gregor help quorum recover", found.Err)
	}
	return found
}

// Failure returns why this node does not reach the leader, or is refused by it, or cannot join the voters.
func (n *Node) Failure() failure.Series {
	v, f := n.view.Load(), &n.net.failures
	switch {
	case v.role == raft.Leader:
		return failure.Series{}
	case v.leader.Leader == ids.NoNode || len(v.endpoints) == 0:
		return f.withoutLeader()
	}
	s := f.at(n.o.address(v.endpoints)).Series()
	if s.Err == nil && !n.IsVoter() {
		return f.joining.Series()
	}
	return s
}

// IsVoter reports whether the latest voter set contains this node with its present disk.
func (n *Node) IsVoter() bool {
	own, ok := n.view.Load().voters.Get(n.o.NodeID)
	return ok && (own.Key.Directory.IsZero() || own.Key.Directory == n.o.DirectoryID)
}

// responseError returns the top-level error of a response.
func responseError(resp kmsg.Response) error {
	var code int16
	var message *string
	switch r := resp.(type) {
	case *kmsg.FetchResponse:
		code = r.ErrorCode
	case *kmsg.FetchSnapshotResponse:
		code = r.ErrorCode
	case *kmsg.VoteResponse:
		code = r.ErrorCode
	case *kmsg.BeginQuorumEpochResponse:
		code = r.ErrorCode
	case *kmsg.EndQuorumEpochResponse:
		code = r.ErrorCode
	case *kmsg.UpdateRaftVoterResponse:
		code = r.ErrorCode
	case *kmsg.AddRaftVoterResponse:
		code, message = r.ErrorCode, r.ErrorMessage
	case *kmsg.RemoveRaftVoterResponse:
		code, message = r.ErrorCode, r.ErrorMessage
	}
	if code != 0 && message != nil {
		return fmt.Errorf("%w (%s)", kerr.ErrorForCode(code), *message)
	}
	return kerr.ErrorForCode(code)
}

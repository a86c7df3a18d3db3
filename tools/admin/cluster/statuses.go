package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/gregorbroker/gregor/tools/admin/quorum"
	"github.com/gregorbroker/gregor/tools/human"
)

// runningObserverMs is the time after its last fetch for which an observer counts as running.
const runningObserverMs = 3000

// status is what one node says about itself.
type status struct {
	extensions.NodeStatus
	role string // broker or controller
}

func (s status) name() string { return fmt.Sprint(s.role, " ", s.Node) }

func (s status) isKnown() bool { return s.Unanswered == "" && s.Unknown == "" }

func askStatus(ctx context.Context, broker kmsg.Requestor, wanted extensions.StatusRequest) (extensions.Services, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	answer, _, err := extensions.GetStatus.Send(ctx, broker.Request, wanted)
	if errors.Is(err, context.DeadlineExceeded) {
		err = errors.New("timed out") // it also appears in lines of progress
	}
	return answer, err
}

// brokerStatuses returns a status for each live broker.
func brokerStatuses(ctx context.Context, s *moves.Session) (all []status) {
	byID, _ := moves.EachBroker(s, s.Live(), func(id int32, broker kmsg.Requestor) (extensions.NodeStatus, error) {
		answer, err := askStatus(ctx, broker, extensions.StatusRequest{})
		if errors.Is(err, kerr.ClusterAuthorizationFailed) {
			return extensions.NodeStatus{Node: ids.NodeID(id), Unknown: "this needs the permission DESCRIBE on the cluster"}, nil
		}
		if err != nil {
			return extensions.NodeStatus{Node: ids.NodeID(id), Unanswered: err.Error()}, nil
		}
		return answer.OwnStatus(ids.NodeID(id)), nil
	})
	for _, id := range s.Live() {
		all = append(all, status{byID[id], "broker"})
	}
	return all
}

// controllerStatuses returns a status for each voter and each other running controller that is not among the brokers.
// A broker relays the request, because the controllers' port is often closed to administrators.
func controllerStatuses(ctx context.Context, s *moves.Session, q *quorum.State, brokers []status) (all []status) {
	var wanted extensions.StatusRequest
	byID, clock := map[ids.NodeID]extensions.NodeStatus{}, quorum.LeaderClock(q.Replicas)
	for _, r := range q.Replicas {
		switch id := ids.NodeID(r.Node); {
		case slices.ContainsFunc(brokers, func(b status) bool { return b.Node == id }):
		case r.Role != "observer":
			byID[id] = extensions.NodeStatus{Node: id, Unknown: "no broker can relay the request"}
			wanted.Relay = append(wanted.Relay, id)
		case clock-r.LastFetch < runningObserverMs:
			wanted.Relay = append(wanted.Relay, id)
		}
	}
	if i := slices.IndexFunc(brokers, status.isKnown); i >= 0 && len(wanted.Relay) > 0 {
		via := int32(brokers[i].Node)
		answers, err := moves.EachBroker(s, []int32{via}, func(_ int32, broker kmsg.Requestor) (extensions.Services, error) {
			return askStatus(ctx, broker, wanted)
		})
		if err != nil {
			for _, id := range wanted.Relay {
				byID[id] = extensions.NodeStatus{Node: id, Unanswered: "no answer through " + err.Error()}
			}
		}
		for _, relayed := range answers[via].Statuses {
			byID[relayed.Node] = relayed
		}
	}
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		all = append(all, status{byID[id], "controller"})
	}
	return all
}

// checkSharedIDs returns an error if two processes with different disks fetch the metadata log with one id.
func checkSharedIDs(q *quorum.State) error {
	clock, directories := quorum.LeaderClock(q.Replicas), map[int32]string{}
	for _, r := range q.Replicas {
		if clock-r.LastFetch >= runningObserverMs {
			continue
		}
		if other, ok := directories[r.Node]; ok {
			return fmt.Errorf("node %d has just fetched with two directory ids, %s and %s; if this lasts, two processes use its node.id",
				r.Node, other, r.Directory)
		}
		directories[r.Node] = r.Directory
	}
	return nil
}

// checkStatuses returns a line for each reason why nodes of one role do not answer or are not in sync.
func checkStatuses(role string, nodes []status) error {
	var all []complaint
	for _, n := range nodes {
		c := complaint{node: int32(n.Node), reason: n.Unanswered + n.NotInSync}
		if c.reason == "" {
			continue
		}
		// Only the other side knows why it cannot connect.
		if i := slices.IndexFunc(nodes, func(other status) bool { return other.Unreached[n.Node] != "" }); i >= 0 {
			c.detail = fmt.Sprintf(" (%s says: %s)", nodes[i].name(), nodes[i].Unreached[n.Node])
		} else if len(n.Unreached) > 0 {
			first := slices.Min(slices.Collect(maps.Keys(n.Unreached)))
			c.detail = fmt.Sprintf(" (it cannot connect to broker %d: %s)", first, n.Unreached[first])
		}
		all = append(all, c)
	}
	return byCause(role, all)
}

// unchecked returns a line for each reason why nodes have given no status. The format gets the names and the reason.
func unchecked(nodes []status, format string) (lines []string) {
	names := map[string][]string{}
	for _, n := range nodes {
		if reason := n.Unanswered + n.Unknown; reason != "" {
			names[reason] = append(names[reason], n.name())
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(names)) {
		lines = append(lines, fmt.Sprintf(format, human.Some(names[reason]), reason))
	}
	return lines
}

package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/human"
)

// longJobWarnings names the brokers with running long jobs. A busy queue always has some, so Wait does not wait for them.
// It also names the groups that the client may not describe. It ignores other errors.
func longJobWarnings(ctx context.Context, s *moves.Session) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	byCoordinator, _ := moves.EachBroker(s, s.Live(), func(_ int32, broker kmsg.Requestor) (map[string]string, error) {
		return group.OfType(ctx, broker, "share")
	})
	var queues []string
	for _, states := range byCoordinator {
		queues = slices.AppendSeq(queues, maps.Keys(states))
	}
	if len(queues) == 0 {
		return nil
	}
	running, _ := moves.EachBroker(s, s.Live(), func(_ int32, broker kmsg.Requestor) (jobs int, _ error) {
		partitions, err := share.AskStats(ctx, broker, queues)
		for _, p := range partitions {
			jobs += p.LongJobs
		}
		return jobs, err
	})
	denied, _ := moves.EachBroker(s, s.Live(), func(id int32, broker kmsg.Requestor) ([]string, error) {
		return deniedGroups(ctx, broker, slices.Collect(maps.Keys(byCoordinator[id])))
	})
	if hidden := slices.Concat(slices.Collect(maps.Values(denied))...); len(hidden) > 0 {
		slices.Sort(hidden)
		warnings = append(warnings, "not checked whether long jobs run in "+human.Some(hidden)+
			"; that needs DESCRIBE on these share groups and their topics")
	}
	for _, id := range s.Live() {
		if running[id] > 0 {
			warnings = append(warnings, fmt.Sprintf("broker %d has %s; a job runs again if it ends while its broker is down, "+
				"or if its worker uses franz-go; to avoid that, stop the workers first",
				id, human.Count(running[id], "running long job", "running long jobs")))
		}
	}
	return warnings
}

// deniedGroups returns the share groups of a coordinator that the client may not describe, or that read such a topic.
func deniedGroups(ctx context.Context, coordinator kmsg.Requestor, names []string) (denied []string, _ error) {
	req := kmsg.NewPtrShareGroupDescribeRequest()
	req.GroupIDs = names
	resp, err := req.RequestWith(ctx, coordinator)
	if err != nil {
		return nil, err
	}
	for _, g := range resp.Groups {
		if g.ErrorCode == kerr.GroupAuthorizationFailed.Code || g.ErrorCode == kerr.TopicAuthorizationFailed.Code {
			denied = append(denied, g.GroupID)
		}
	}
	return denied, nil
}

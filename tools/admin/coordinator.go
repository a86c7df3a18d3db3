package admin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/staterecords"
	"github.com/gregorbroker/gregor/tools/human"
)

// coordinatorLimit is the time for which Coordinator waits until a group has a coordinator.
const coordinatorLimit, shortestLimit = 10 * time.Second, time.Second

// Coordinator returns the node id of the broker that coordinates a group. The first question for a
// group makes a new cluster create the topic __consumer_offsets, and there are no coordinators until
// this topic exists and the coordinator has loaded its partition. So Coordinator asks again for up to
// 10 s, but not for longer than the client repeats requests.
func Coordinator(ctx context.Context, cl *kgo.Client, group string) (int32, error) {
	limit := coordinatorLimit
	if retry, ok := cl.OptValue(kgo.RetryTimeoutFn).(func(int16) time.Duration); ok {
		limit = min(limit, max(retry(kmsg.FindCoordinator.Int16()), shortestLimit))
	}
	for end := time.Now().Add(limit); ; {
		found := kadm.NewClient(cl).FindGroupCoordinators(ctx, group)[group]
		err := found.Err
		if err == nil {
			err = loaded(ctx, cl.Broker(int(found.NodeID)), group)
		}
		switch {
		case err == nil:
			return found.NodeID, nil
		case !kerr.IsRetriable(err) || time.Now().After(end):
			return 0, fmt.Errorf("coordinator of group %s: %w", human.Text(group), withPartition(ctx, cl, group, err))
		}
		if !sleep.For(ctx, 50*time.Millisecond) {
			return 0, ctx.Err()
		}
	}
}

// withPartition replaces COORDINATOR_NOT_AVAILABLE by the error of the group's partition of __consumer_offsets, if that
// partition has no leader.
func withPartition(ctx context.Context, cl *kgo.Client, group string, err error) error {
	if !errors.Is(err, kerr.CoordinatorNotAvailable) {
		return err
	}
	topics, _ := DescribeTopics(ctx, cl, []string{ids.OffsetsTopic}) // an error only costs the hint
	if all := topics.Partitions(ids.OffsetsTopic); len(all) > 0 {
		tp := all[staterecords.PartitionFor(group, int32(len(all)))]
		if cause := topics.CheckLeader(tp); cause != nil {
			return PartitionError(tp, cause)
		}
	}
	return err
}

// loaded returns a retriable error while the coordinator loads the state of its groups.
func loaded(ctx context.Context, coordinator *kgo.Broker, group string) error {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = []string{group}
	resp, err := req.RequestWith(ctx, coordinator)
	if err != nil {
		return err
	}
	for _, g := range resp.Groups {
		if err := kerr.ErrorForCode(g.ErrorCode); kerr.IsRetriable(err) {
			return err
		}
	}
	return nil // all other errors are for the caller's own request
}

// CheckCoordinators returns an error if a partition of a coordinator's topic has no leader. The lists of groups and
// transactions then lack the entries of that partition, and no broker reports it. The result is nil if the topic
// does not exist, or if the client may not describe it.
func CheckCoordinators(ctx context.Context, cl *kgo.Client, topic string) error {
	access, _ := OwnAccess(ctx, cl, extensions.AccessRequest{Type: kmsg.ACLResourceTypeTopic, Names: []string{topic}})
	if access != nil && !access.Named[0].Has(kmsg.ACLOperationDescribe) { // the denial would be an entry in the audit log
		return nil
	}
	ts, err := DescribeTopics(ctx, cl, []string{topic})
	if err != nil {
		return err
	}
	for _, tp := range ts.Partitions(topic) {
		if err := ts.CheckLeader(tp); err != nil {
			return fmt.Errorf("the list is incomplete: %w", PartitionError(tp, err))
		}
	}
	return nil
}

package share

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/human"
)

// RetriedJobs is the result of gregor share retry --all. Its JSON names must not change, because scripts use them.
type RetriedJobs struct {
	Group string `json:"group"`
	extensions.DelayedJobs
	IsPaused         bool             `json:"paused"`
	FailedPartitions int              `json:"failedPartitions"`       // their jobs are not counted
	Consequences     consequence.List `json:"consequences,omitempty"` // only in a dry run
}

var errOldLeader = errors.New("its leader runs an older release of gregor; finish the upgrade, or retry single jobs")

// RetryAll makes the delayed jobs of all partitions due. If only some partitions fail, it returns the result of the
// others and the errors.
func RetryAll(ctx context.Context, cl *kgo.Client, g *Group, dryRun bool) (RetriedJobs, error) {
	out := RetriedJobs{Group: g.name}
	partitions, err := g.partitionsToRetry(ctx, cl)
	if err != nil {
		return out, err
	}
	if out.IsPaused, err = g.isPaused(ctx); err != nil {
		return out, err
	}
	log := newLogReader(cl)
	var failed []error
	for _, tp := range partitions {
		jobs, err := retryPartition(ctx, log, g.name, tp, dryRun)
		out.Add(jobs)
		if err != nil {
			failed = append(failed, fmt.Errorf("%v: %w", tp, err))
		}
	}
	if out.FailedPartitions = len(failed); len(failed) == len(partitions) {
		return out, errors.Join(failed...)
	}
	if dryRun {
		out.Consequences = out.consequences()
	}
	return out, admin.Partial(errors.Join(failed...))
}

// partitionsToRetry returns the group's partitions, sorted, including those without a leader.
func (g *Group) partitionsToRetry(ctx context.Context, cl *kgo.Client) (partitions []topicPartition, _ error) {
	if !g.exists {
		return nil, errNoGroup
	}
	topics, err := g.describeOffsets(ctx)
	if err != nil {
		return nil, fmt.Errorf("offsets: %w", err)
	}
	var names []string
	for _, t := range topics {
		names = append(names, t.Topic)
		for _, p := range t.Partitions {
			partitions = append(partitions, topicPartition{t.Topic, p.Partition})
		}
	}
	if len(partitions) == 0 {
		return nil, errors.New("it reads no topic that you may describe")
	}
	if err := admin.CheckGroupRights(ctx, cl, g.name, kmsg.ACLOperationRead); err != nil {
		return nil, err
	}
	slices.SortFunc(partitions, topicPartition.compare)
	return partitions, admin.CheckMayRead(ctx, cl, names)
}

// retryPartition first asks for jobs, which finds a leader that knows the request.
func retryPartition(ctx context.Context, log *logReader, group string, tp topicPartition, dryRun bool) (extensions.DelayedJobs, error) {
	list, leader, err := askJobs(ctx, log, group, tp, 0)
	switch {
	case err != nil:
		return extensions.DelayedJobs{}, err
	case list.Delayed == nil:
		return extensions.DelayedJobs{}, errOldLeader
	case dryRun || list.Delayed.Total() == 0:
		return *list.Delayed, nil
	}
	change := extensions.JobChange{Topic: tp.topic, Partition: tp.partition, Offset: ids.NoOffset, Action: extensions.RetryAllJobs}
	answer, _, err := extensions.ChangeJob.Send(ctx, leader.Request, extensions.GroupJobChange{Group: group, JobChange: change})
	if answer.ErrorCode != 0 {
		err = admin.NewError(answer.ErrorCode, answer.ErrorMessage)
	}
	return answer.Retried, err
}

func (r *RetriedJobs) consequences() consequence.List {
	count := func(n int64) string { return human.Count(int(n), "job", "jobs") }
	text := "The delay ends for " + count(r.Delayed) + ". Each failure uses up a delivery, so fix the cause first."
	if r.Stopped > 0 {
		text += " The queue delivers " + count(r.Stopped) + " at the delivery limit once more."
	}
	if r.Inherited > 0 {
		text += " No delay follows the locks that an earlier leader has given for " + count(r.Inherited) + "."
	}
	return consequence.List{consequence.Noted(r.Group, "%s", text)}
}

package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

var errHasMembers = logread.Permanent(errors.New("it has members; stop them first"))

// offsetsByGroup returns the saved offsets. It clamps them to the log's range, because a consumer whose offset is out of range
// may reset to the log end and skip records.
func (t *Copied) offsetsByGroup() map[string][]archive.Offset {
	byGroup, ranges := map[string][]archive.Offset{}, t.Partitions
	if t.existingRanges != nil {
		ranges = t.existingRanges
	}
	for _, o := range t.source.Offsets {
		if o.Partition >= 0 && int(o.Partition) < min(len(t.source.Partitions), len(ranges)) {
			o.Offset = max(min(o.Offset, t.source.Partitions[o.Partition].End), ranges[o.Partition].Start)
			byGroup[o.Group] = append(byGroup[o.Group], o)
		}
	}
	return byGroup
}

// startOf returns the start of a queue. Its state ends with the saved records, because other jobs may have the later offsets.
func (t *Copied) startOf(o archive.Offset) share.Start {
	start := share.Start{Topic: t.Topic, Partition: o.Partition, Start: o.Offset}
	if o.State != nil {
		end := max(t.source.Partitions[o.Partition].End, o.Offset)
		start.Copied = extensions.CopiedState{End: ids.Offset(end), State: o.State}
	}
	return start
}

// groupStep works on the saved offsets of one group in one topic.
type groupStep func(group string, saved []archive.Offset) error

// eachGroup runs a step for each group in t.Groups, until one fails.
func (r *restorer) eachGroup(ctx context.Context, t *Copied, step groupStep) error {
	byGroup := t.offsetsByGroup()
	for _, name := range t.Groups {
		if err := r.runGroupStep(ctx, name, byGroup[name], step); err != nil {
			return err
		}
	}
	return nil
}

func (r *restorer) runGroupStep(ctx context.Context, group string, saved []archive.Offset, step groupStep) error {
	_, err := admin.Coordinator(ctx, r.cl, group)
	if err == nil && saved != nil {
		err = step(group, saved)
	}
	if errors.Is(err, kerr.UnknownMemberID) {
		err = errHasMembers
	}
	if err != nil {
		return r.groupError(group, err)
	}
	return nil
}

func (r *restorer) groupError(group string, err error) error {
	if !r.OffsetsOnly {
		err = fmt.Errorf("%w; or add --no-groups", err)
	}
	return fmt.Errorf("group %s: %w", human.Text(group), err)
}

// commitOffsets gives groups and queues their offsets in a new topic.
func (r *restorer) commitOffsets(ctx context.Context, t *Copied) error {
	return r.eachGroup(ctx, t, func(group string, saved []archive.Offset) error { return r.commit(ctx, t, group, saved) })
}

// commitMissingOffsets gives groups and queues the offsets that they lack in a topic that exists.
func (r *restorer) commitMissingOffsets(ctx context.Context, t *Copied) error {
	if t.Saved.IsZero() {
		return nil
	}
	lacking := 0
	err := r.eachGroup(ctx, t, func(group string, saved []archive.Offset) error {
		present, err := r.presentOffsets(ctx, t.Topic, saved[0])
		saved = slices.DeleteFunc(saved, func(o archive.Offset) bool { _, has := present[o.Partition]; return has })
		if err != nil || len(saved) == 0 {
			return err
		}
		lacking++
		return r.commit(ctx, t, group, saved)
	})
	if err == nil && lacking > 0 {
		r.note("%s exists, and gets the missing offsets of %s.", t.Topic, human.Count(lacking, "group", "groups"))
	}
	return err
}

// presentOffsets returns the offsets that saved.Group has committed in a topic of the cluster, by partition.
func (r *restorer) presentOffsets(ctx context.Context, topic string, saved archive.Offset) (map[int32]archive.Offset, error) {
	found, err := transfer.ReadOffsets(ctx, r.cl, saved.Group, saved.Queue)
	present := map[int32]archive.Offset{}
	for _, o := range found.ByTopic[topic] {
		present[o.Partition] = o
	}
	return present, cmp.Or(err, found.Errs[topic])
}

// commit sets a group's offsets in a topic, or only plans that. A queue gets no offsets unless it has got its settings.
func (r *restorer) commit(ctx context.Context, t *Copied, group string, list []archive.Offset) error {
	if list[0].Queue {
		if err := r.restoreQueueSettings(ctx, group); err != nil {
			return err
		}
		r.noteRepeatedJobs(ctx, t, group, list)
	}
	if !r.Execute {
		return nil
	}
	present, err := admin.DescribeTopics(ctx, r.cl, []string{t.Topic})
	if err != nil {
		return err
	}
	var commits kadm.Offsets
	var starts []share.Start
	for _, o := range list {
		if o.Queue {
			starts = append(starts, t.startOf(o))
		} else {
			epoch := present.LeaderEpoch(ids.TopicPartition{Topic: t.Topic, Partition: o.Partition})
			commits.Add(kadm.Offset{Topic: t.Topic, Partition: o.Partition, At: o.Offset, LeaderEpoch: epoch, Metadata: o.Metadata})
		}
	}
	if starts != nil {
		return share.SetStarts(ctx, r.cl, group, starts)
	}
	resp, err := kadm.NewClient(r.cl).CommitOffsets(ctx, group, commits)
	return cmp.Or(err, resp.Error())
}

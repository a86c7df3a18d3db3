package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/human"
)

// RemovedTopic is the result of gregor group remove-topic and gregor share remove-topic. Its JSON names must not change,
// because scripts use them.
type RemovedTopic struct {
	Group        string           `json:"group"`
	Topic        string           `json:"topic"`
	Result       string           `json:"result"`
	Consequences consequence.List `json:"consequences,omitempty"` // only in a dry run
}

var errSubscribed = errors.New("a member subscribes to the topic; stop it or change its subscription first ('gregor group describe' shows the members)")

// RemoveTopic deletes the committed offsets of a group in one topic. Members may go on reading the other topics.
func RemoveTopic(ctx context.Context, cl *kgo.Client, name, topic string, dryRun bool) (RemovedTopic, error) {
	out := RemovedTopic{Group: name, Topic: topic, Result: human.Result(dryRun, "removed")}
	offsets, err := removableOffsets(ctx, cl, name, topic)
	if err == nil && dryRun {
		out.Consequences, err = previewRemoval(ctx, cl, name, topic, offsets)
	} else if err == nil {
		err = deleteOffsetsOf(ctx, cl, name, topic, offsets)
	}
	return out, failed(name, err)
}

// removableOffsets returns at least one offset, or an error.
func removableOffsets(ctx context.Context, cl *kgo.Client, name, topic string) (map[ids.TopicPartition]admin.Offset, error) {
	switch _, owners, err := describeMembers(ctx, cl, name); {
	case errors.Is(err, kerr.GroupIDNotFound):
		return nil, errors.New("there is no such group; 'gregor group list' shows them, and a queue needs 'gregor share remove-topic'")
	case err != nil:
		return nil, err
	case len(owners[topic]) > 0:
		return nil, errSubscribed
	}
	if err := cmp.Or(admin.CheckGroupRights(ctx, cl, name, kmsg.ACLOperationDelete), admin.CheckMayRead(ctx, cl, []string{topic})); err != nil {
		return nil, err
	}
	committed := fetchCommitted(ctx, cl, name)[name]
	if committed.err != nil {
		return nil, fmt.Errorf("committed offsets: %w", committed.err)
	}
	maps.DeleteFunc(committed.offsets, func(tp ids.TopicPartition, _ admin.Offset) bool { return tp.Topic != topic })
	if len(committed.offsets) == 0 {
		return nil, fmt.Errorf("it has no committed offsets in topic %s; 'gregor group describe' shows its topics", human.Text(topic))
	}
	return committed.offsets, nil
}

func previewRemoval(ctx context.Context, cl *kgo.Client, name, topic string, offsets map[ids.TopicPartition]admin.Offset) (consequence.List, error) {
	partitions, err := new(Target).NewOffsets(ctx, cl, offsets)
	if err != nil {
		return nil, err
	}
	deleted, unread := (&Reset{Group: name, Partitions: partitions}).AsDeletion()
	deleted.Text = fmt.Sprintf("The group %s loses its %s in topic %s. This cannot be undone. The topic and the group's other offsets remain.",
		name, deleted.Amount("committed offset", "committed offsets"), topic)
	if unread.Count == 0 {
		return consequence.List{deleted}, nil
	}
	unread.Text = fmt.Sprintf("A member that subscribes to the topic again begins at its auto.offset.reset. With latest, it skips %s that the group has not read.",
		unread.Amount("record", "records"))
	return consequence.List{deleted, unread}, nil
}

// AsDeletion takes the plan of a reset to the end, which skips what the group has not read. It returns the consequences
// of deleting the offsets instead, without their texts.
func (r *Reset) AsDeletion() (offsets, unread consequence.Consequence) {
	offsets = consequence.Consequence{Kind: consequence.Deletes, Subject: r.Group, Of: "offsets", IsFinal: true}
	unread = consequence.Consequence{Kind: consequence.Skips, Subject: r.Group, Of: "records", Grows: true}
	var progress uint64
	for _, partition := range r.Partitions {
		offsets.Count++
		progress += Fingerprint(partition.Topic, partition.Partition, partition.Previous)
		if unread.Count == consequence.Unknown || partition.Err != nil {
			unread.Count = consequence.Unknown
		} else {
			unread.Count += partition.Skipped
		}
	}
	offsets.Basis = fmt.Sprint(progress)
	return offsets, unread
}

func deleteOffsetsOf(ctx context.Context, cl *kgo.Client, name, topic string, offsets map[ids.TopicPartition]admin.Offset) error {
	partitions := kadm.TopicsSet{}
	for tp := range offsets {
		partitions.Add(topic, tp.Partition)
	}
	results, err := DeleteOffsets(ctx, cl, name, partitions)
	if err != nil {
		return err
	}
	var errs []error
	for _, partition := range partitions.Sorted()[0].Partitions {
		err := admin.ResultOf(results[topic], partition)
		if errors.Is(err, kerr.GroupSubscribedToTopic) {
			return errSubscribed
		}
		errs = append(errs, admin.PartitionError(ids.TopicPartition{Topic: topic, Partition: partition}, err))
	}
	return errors.Join(errs...)
}

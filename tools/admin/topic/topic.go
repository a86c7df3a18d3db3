// Package topic lists, describes, creates, changes, empties, deletes and undeletes topics.
package topic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/moves"
)

// ParseConfigs parses pairs such as retention.ms=7d.
func ParseConfigs(pairs []string) (map[string]*string, error) {
	set := map[string]*string{}
	for _, c := range pairs {
		key, value, err := config.ParsePair(c)
		if err != nil {
			return nil, err
		}
		set[key] = &value
	}
	return set, nil
}

// ResultCreated, ResultExists and ResultDeleted are results of changes, as JSON shows them.
const ResultCreated, ResultExists, ResultDeleted = "created", "exists", "deleted"

// Topic is a topic as gregor topic shows it. Its JSON names must not change, because scripts use them.
type Topic struct {
	Topic           string            `json:"topic"`
	ID              string            `json:"id"`
	Internal        bool              `json:"internal"`
	Replicas        int               `json:"replicas"`        // number of replicas of partition 0, after its move if it is moving
	UnderReplicated int               `json:"underReplicated"` // partitions with replicas that are not in sync, other than those that a move is adding
	Leaderless      int               `json:"leaderless"`
	Configs         map[string]string `json:"configs,omitempty"` // configurations that were set for the topic itself
	Partitions      []Partition       `json:"partitions"`
}

// OtherReplicas counts the partitions whose number of replicas, after their move, is not t.Replicas.
// Surplus replicas count only if all are in sync, because a user without DESCRIBE on the cluster sees no moves.
func (t Topic) OtherReplicas() (partitions int) {
	for _, p := range t.Partitions {
		replicas := len(moves.Without(p.Replicas, p.Removing))
		hasSurplus := replicas > t.Replicas && len(p.InSync) == len(p.Replicas)
		if replicas < t.Replicas || hasSurplus {
			partitions++
		}
	}
	return partitions
}

// Partition is a partition of a topic. Start and End are -1 if they are not known.
type Partition struct {
	Partition int32   `json:"partition"`
	Leader    int32   `json:"leader"` // -1 = none
	Epoch     int32   `json:"leaderEpoch"`
	Replicas  []int32 `json:"replicas"`
	InSync    []int32 `json:"inSync"`
	Adding    []int32 `json:"adding,omitempty"` // among Replicas, while the partition moves
	Removing  []int32 `json:"removing,omitempty"`
	Start     int64   `json:"start"`
	End       int64   `json:"end"`
	Tiers     *Tiers  `json:"tiers,omitempty"` // only of a tiered topic
}

// Read returns the named topics, or all if names is nil, with the errors of the others. They lack configurations and offsets.
func Read(ctx context.Context, cl *kgo.Client, names []string) (found admin.Topics, list []Topic, err error) {
	if found, err = admin.DescribeTopics(ctx, cl, names); err != nil {
		return nil, nil, err
	}
	if names == nil {
		names = slices.Collect(maps.Keys(found))
	}
	var errs []error
	var moving map[moves.Key]moves.Reassignment
	if admin.MayDescribeCluster(ctx, cl) {
		moving, err = moves.List(ctx, cl, nil)
	}
	// Users who may only describe topics see no moves, and Kafka before 2.4 shows none.
	if err != nil && !errors.Is(err, kerr.ClusterAuthorizationFailed) && !admin.LacksRequest(ctx, cl, kmsg.ListPartitionReassignments) {
		errs = append(errs, err)
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if err := found.Err(name); err != nil {
			errs = append(errs, fmt.Errorf("topic %s: %w", name, err))
			continue
		}
		list = append(list, convert(name, found[name], moving))
		for _, p := range found[name].Partitions {
			if p.ErrorCode != kerr.LeaderNotAvailable.Code { // the result shows that
				errs = append(errs, admin.PartitionError(ids.TopicPartition{Topic: name, Partition: p.Partition}, kerr.ErrorForCode(p.ErrorCode)))
			}
		}
	}
	return found, list, errors.Join(errs...)
}

// Describe returns the named topics with their configurations and offsets, and the errors of what it could not read.
func Describe(ctx context.Context, cl *kgo.Client, names ...string) ([]Topic, error) {
	found, list, err := Read(ctx, cl, names)
	if len(list) == 0 {
		return nil, err
	}
	errs := []error{err, addConfigs(ctx, cl, list)}
	var all []ids.TopicPartition
	for _, t := range list {
		all = append(all, found.Partitions(t.Topic)...)
	}
	starts, ends := found.ListOffsets(ctx, cl, all, admin.LogStart), found.ListOffsets(ctx, cl, all, admin.LogEnd)
	for _, t := range list {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			tp := ids.TopicPartition{Topic: t.Topic, Partition: p.Partition}
			p.Start, p.End = starts[tp].Offset, ends[tp].Offset
			errs = append(errs, admin.PartitionError(tp, cmp.Or(starts[tp].Err, ends[tp].Err)))
		}
	}
	return list, errors.Join(append(errs, addTiers(ctx, cl, found, list))...)
}

func convert(name string, d *kmsg.MetadataResponseTopic, moving map[moves.Key]moves.Reassignment) Topic {
	t := Topic{Topic: name, ID: ids.UUID(d.TopicID).String(), Internal: d.IsInternal, Partitions: []Partition{}}
	for i, p := range d.Partitions {
		move, isMoving := moving[moves.Key{Topic: name, Partition: p.Partition}]
		if isMoving { // the broker's metadata may be older than the reassignment
			p.Replicas = move.Replicas
		}
		t.Partitions = append(t.Partitions, Partition{Partition: p.Partition, Leader: p.Leader, Epoch: p.LeaderEpoch, Replicas: p.Replicas, InSync: p.ISR,
			Adding: move.Adding, Removing: move.Removing, Start: -1, End: -1})
		if len(p.ISR) < len(moves.Without(p.Replicas, move.Adding)) { // KIP-352
			t.UnderReplicated++
		}
		if p.Leader < 0 {
			t.Leaderless++
		}
		if i == 0 {
			t.Replicas = len(moves.Without(p.Replicas, move.Removing))
		}
	}
	return t
}

// addConfigs adds the configurations that were set for the topics themselves.
func addConfigs(ctx context.Context, cl *kgo.Client, list []Topic) error {
	byName := map[string]map[string]string{}
	for i := range list {
		list[i].Configs = map[string]string{}
		byName[list[i].Topic] = list[i].Configs
	}
	resources, err := config.Ask(ctx, cl, kmsg.ConfigResourceTypeTopic, slices.Sorted(maps.Keys(byName)))
	if err != nil {
		return fmt.Errorf("read the configurations: %w", err)
	}
	var errs []error
	for _, r := range resources {
		if err := admin.NewError(r.ErrorCode, r.ErrorMessage); err != nil {
			errs = append(errs, fmt.Errorf("configuration of topic %s: %w", r.ResourceName, err))
			continue
		}
		for _, c := range r.Configs {
			if into := byName[r.ResourceName]; into != nil && c.Source == kmsg.ConfigSourceDynamicTopicConfig && c.Value != nil {
				into[c.Name] = *c.Value
			}
		}
	}
	return errors.Join(errs...)
}

// MaxNamesPerPage is the largest number of topics in a DescribeTopicPartitions request. It is the default number of
// partitions in a response.
const MaxNamesPerPage = 2000

// DescribePartitions returns topics with all their partitions. The names must be sorted. A response has a limited
// size, so a request names only the next topics: with all names in each request, the time would grow quadratically.
func DescribePartitions(ctx context.Context, cl *kgo.Client, names []string, limit int32) ([]kmsg.DescribeTopicPartitionsResponseTopic, error) {
	nameOf := func(t kmsg.DescribeTopicPartitionsResponseTopic) string { return *cmp.Or(t.Topic, new("")) }
	var out []kmsg.DescribeTopicPartitionsResponseTopic
	var cursor *kmsg.DescribeTopicPartitionsRequestCursor
	for len(names) > 0 {
		req := kmsg.NewPtrDescribeTopicPartitionsRequest()
		req.ResponsePartitionLimit, req.Cursor = limit, cursor
		page := names[:min(len(names), MaxNamesPerPage, max(1, int(limit)))]
		for _, name := range page {
			req.Topics = append(req.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: name})
		}
		resp, err := req.RequestWith(ctx, cl)
		if err != nil {
			return nil, err
		}
		for _, t := range resp.Topics {
			switch last := len(out) - 1; {
			case resp.NextCursor != nil && nameOf(t) > resp.NextCursor.Topic: // not authorized; the next page has it again
			case last >= 0 && nameOf(out[last]) == nameOf(t):
				out[last].Partitions, out[last].ErrorCode = append(out[last].Partitions, t.Partitions...), cmp.Or(out[last].ErrorCode, t.ErrorCode)
			default:
				out = append(out, t)
			}
		}
		next := len(page)
		cursor = nil
		if resp.NextCursor != nil {
			cursor = &kmsg.DescribeTopicPartitionsRequestCursor{Topic: resp.NextCursor.Topic, Partition: resp.NextCursor.Partition}
			next, _ = slices.BinarySearch(names, cursor.Topic)
		}
		names = names[next:]
	}
	return out, nil
}

// Package topic implements gregor topic: list, describe, create, change and delete topics.
package topic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/client/config"
	"github.com/gregorbroker/gregor/cmd/gregor/client/moves"
	"github.com/gregorbroker/gregor/cmd/gregor/client/offsets"
	"github.com/gregorbroker/gregor/protocol/ids"
)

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

// List returns all topics, without configurations and offsets. They are returned with the errors of single topics.
func List(ctx context.Context, cl *kgo.Client) ([]Topic, error) {
	_, list, err := Read(ctx, cl, nil)
	return list, err
}

// Read returns the named topics, or all if names is nil, with the errors of the others. They lack configurations and offsets.
func Read(ctx context.Context, cl *kgo.Client, names []string) (found offsets.Topics, list []Topic, err error) {
	if found, err = offsets.Describe(ctx, cl, names); err != nil {
		return nil, nil, err
	}
	if names == nil {
		names = slices.Collect(maps.Keys(found))
	}
	var errs []error
	moving, err := moves.List(ctx, cl, nil)
	if err != nil && !errors.Is(err, kerr.ClusterAuthorizationFailed) { // users who may only describe topics see no moves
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
				errs = append(errs, offsets.Failed(ids.TopicPartition{Topic: name, Partition: p.Partition}, kerr.ErrorForCode(p.ErrorCode)))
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
	starts, ends := found.List(ctx, cl, all, offsets.Start), found.List(ctx, cl, all, offsets.End)
	for _, t := range list {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			tp := ids.TopicPartition{Topic: t.Topic, Partition: p.Partition}
			p.Start, p.End = starts[tp].Offset, ends[tp].Offset
			errs = append(errs, offsets.Failed(tp, cmp.Or(starts[tp].Err, ends[tp].Err)))
		}
	}
	return list, errors.Join(append(errs, addTiers(ctx, cl, found, list))...)
}

func convert(name string, d *kmsg.MetadataResponseTopic, moving map[moves.Key]moves.Reassignment) Topic {
	t := Topic{Topic: name, ID: ids.UUID(d.TopicID).String(), Internal: d.IsInternal, Partitions: []Partition{}}
	for i, p := range d.Partitions {
		move := moving[moves.Key{Topic: name, Partition: p.Partition}]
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
	req, byName := kmsg.NewPtrDescribeConfigsRequest(), map[string]map[string]string{}
	for i := range list {
		list[i].Configs = map[string]string{}
		byName[list[i].Topic] = list[i].Configs
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: list[i].Topic})
	}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return fmt.Errorf("read the configurations: %w", err)
	}
	var errs []error
	for _, r := range resp.Resources {
		if err := config.NewError(r.ErrorCode, r.ErrorMessage); err != nil {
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

// Failed returns err with the broker's message added to its text.
func Failed(err error, message string) error {
	if err != nil && !strings.HasSuffix(err.Error(), message) {
		return fmt.Errorf("%w %s", err, message)
	}
	return err
}

package share

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"maps"
	"slices"
	"strings"
)

// topicPartition identifies a partition.
type topicPartition struct {
	topic     string
	partition int32
}

func (p topicPartition) String() string {
	return fmt.Sprintf("%s-%d", human.Text(p.topic), p.partition)
}

func (p topicPartition) compare(q topicPartition) int {
	return cmp.Or(cmp.Compare(p.topic, q.topic), cmp.Compare(p.partition, q.partition))
}

// Group is a group id that no group of another type uses.
type Group struct {
	name        string
	coordinator *kgo.Broker
	node        int32 // id of the coordinator
	exists      bool
	hasMembers  bool
}

var errNoGroup = errors.New("there is no such group; 'gregor share list' shows them")

// lookUp finds the coordinator of a share group, which need not exist.
func lookUp(ctx context.Context, cl *kgo.Client, name string) (*Group, error) {
	node, err := admin.Coordinator(ctx, cl, name)
	if err != nil {
		return nil, err
	}
	g := &Group{name: name, coordinator: cl.Broker(int(node)), node: node}
	var resp *kmsg.ListGroupsResponse
	refused := logread.Retry(ctx, retryTimeout, func() error { // the broker may still be loading the groups of other partitions
		if resp, err = kmsg.NewPtrListGroupsRequest().RequestWith(ctx, g.coordinator); err == nil && resp.ErrorCode == kerr.CoordinatorLoadInProgress.Code {
			return kerr.CoordinatorLoadInProgress
		}
		return nil
	})
	if err = cmp.Or(refused, err); err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	for _, listed := range resp.Groups {
		if listed.Group != name {
			continue
		}
		if !strings.EqualFold(listed.GroupType, "share") {
			return nil, fmt.Errorf("the name belongs to a %s group; check it with 'gregor group list'", human.Text(listed.GroupType))
		}
		g.exists, g.hasMembers = true, listed.GroupState != "Empty"
	}
	return g, nil
}

func (g *Group) resource() config.Resource {
	return config.Resource{Kind: kmsg.ConfigResourceTypeGroupConfig, Name: g.name}
}

// settings returns the values that were set for the group.
func (g *Group) settings(ctx context.Context) (map[string]string, error) {
	values, err := config.Get(ctx, g.coordinator, g.resource(), false)
	if err != nil {
		return nil, fmt.Errorf("settings: %w", err)
	}
	return values, nil
}

// describeOffsets returns the partitions for which the group has a state. Each of them may have an error.
func (g *Group) describeOffsets(ctx context.Context) ([]kmsg.DescribeShareGroupOffsetsResponseGroupTopic, error) {
	resp, err := offsetsRequest(g.name).RequestWith(ctx, g.coordinator)
	if err != nil {
		return nil, err
	}
	only, err := admin.Only(resp.Groups)
	if err != nil {
		return nil, err
	}
	return only.Topics, kerr.ErrorForCode(only.ErrorCode)
}

// starts returns the start offsets of the group. An offset is -1 if no member has fetched a record yet.
func (g *Group) starts(ctx context.Context) (map[topicPartition]int64, error) {
	topics, err := g.describeOffsets(ctx)
	if err != nil {
		return nil, fmt.Errorf("offsets: %w", err)
	}
	out := map[topicPartition]int64{}
	for _, t := range topics {
		for _, p := range t.Partitions {
			tp := topicPartition{t.Topic, p.Partition}
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, fmt.Errorf("offset of %v: %w", tp, err)
			}
			out[tp] = p.StartOffset
		}
	}
	return out, nil
}

var errHasMembers = errors.New("it has members; stop them first ('gregor share describe' shows them)")

// SetStarts sets the start offsets of a group without members.
func SetStarts(ctx context.Context, cl *kgo.Client, name string, starts []Start) error {
	g, err := lookUp(ctx, cl, name)
	if err != nil {
		return err
	}
	if g.hasMembers {
		return logread.Permanent(errHasMembers)
	}
	return g.setStarts(ctx, starts)
}

// setStarts sets start offsets, and creates the group if necessary. If some partitions fail, the others are changed.
func (g *Group) setStarts(ctx context.Context, starts []Start) error {
	results, err := SendStarts(ctx, g.coordinator, CopyRequests(g.name, starts)...)
	switch {
	case results == nil:
		return fmt.Errorf("set the offsets: %w; check that there are share.coordinator.state.topic.replication.factor brokers, and repeat the command", err)
	case errors.Is(err, kerr.NonEmptyGroup):
		return errHasMembers
	case err != nil:
		return err
	}
	set, cause := 0, errors.New("the broker did not answer for all")
	for _, tp := range slices.SortedFunc(maps.Keys(results), ids.TopicPartition.Compare) {
		if err := results[tp]; err != nil {
			cause = admin.PartitionError(tp, admin.WithoutMessage(err))
		} else {
			set++
		}
	}
	if set < len(starts) {
		return fmt.Errorf("only %d of %d offsets were set (%w); remove the cause and repeat the command", set, len(starts), cause)
	}
	return nil
}

// logRange is the offsets of a partition, and the offset of a position in it.
type logRange struct {
	topicPartition
	start, end, at int64
}

// resolve returns a position in all partitions of the topics, in order. An offset before the log start becomes that start.
func resolve(ctx context.Context, cl *kgo.Client, p admin.Position, topics ...string) ([]logRange, error) {
	described, err := admin.DescribeTopics(ctx, cl, topics)
	if err != nil {
		return nil, err
	}
	var partitions []ids.TopicPartition
	var failed []error
	for _, name := range slices.Sorted(slices.Values(topics)) {
		if err := described.Err(name); errors.Is(err, kerr.UnknownTopicOrPartition) {
			failed = append(failed, fmt.Errorf("there is no topic %s; create it with 'gregor topic create'", human.Text(name)))
		} else if err != nil {
			failed = append(failed, fmt.Errorf("topic %s: %w", human.Text(name), err))
		}
		partitions = append(partitions, described.Partitions(name)...)
	}
	var out []logRange
	logs := p.Resolve(ctx, cl, described, partitions)
	for _, tp := range partitions {
		l := logs[tp]
		out, failed = append(out, logRange{topicPartition{tp.Topic, tp.Partition}, l.Start, l.End, max(l.At, l.Start)}), append(failed, admin.PartitionError(tp, l.Err))
	}
	if err := errors.Join(failed...); err != nil {
		return nil, err
	}
	return out, nil
}

// checkOffset refuses a position after the log end, because the group would skip records that are not written yet.
func (r logRange) checkOffset(p admin.Position) error {
	if p.Offset != nil && *p.Offset > r.end {
		return fmt.Errorf("%v ends at offset %d; name an offset up to that", r.topicPartition, r.end)
	}
	return nil
}

// Named returns a function that calls do for the group with a name, and adds the name to errors.
func Named[T any](do func(context.Context, *kgo.Client, *Group) (T, error)) func(context.Context, *kgo.Client, string) (T, error) {
	return func(ctx context.Context, cl *kgo.Client, name string) (result T, err error) {
		g, err := lookUp(ctx, cl, name)
		if err == nil {
			result, err = do(ctx, cl, g)
		}
		if err != nil {
			err = fmt.Errorf("share group %s: %w", human.Text(name), err)
		}
		return result, err
	}
}

package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"slices"
)

// owners maps a topic and a partition to the member that owns the partition.
type owners map[string]map[int32]string

func (o owners) add(topic string, partitions []int32, member string) {
	if o[topic] == nil {
		o[topic] = map[int32]string{}
	}
	for _, p := range partitions {
		o[topic][p] = member
	}
}

// Describe returns the state of a group. If only some partitions have errors, it returns the report and the errors.
func Describe(ctx context.Context, cl *kgo.Client, name string) (*Report, error) {
	r, own, err := describeMembers(ctx, cl, name)
	if err != nil {
		return nil, failed(name, err)
	}
	if r.described != nil {
		counts, _, err := r.described.CountPartitions(ctx, cl)
		if err != nil {
			return nil, failed(name, err)
		}
		r.addTasks(counts, own)
	}
	committed := fetchCommitted(ctx, cl, name)[name]
	if committed.err != nil {
		return nil, failed(name, fmt.Errorf("committed offsets: %w", committed.err))
	}
	for topic, owned := range own {
		for p := range owned {
			committed.addUncommitted(ids.TopicPartition{Topic: topic, Partition: p})
		}
	}
	logs, err := readLogs(ctx, cl, committed)
	if err != nil {
		return nil, failed(name, err)
	}
	progress, _ := committed.progress(logs) // its error is among those of the partitions
	r.Lag, r.Uncommitted = progress.Lag, progress.Uncommitted
	var all []error
	unknown := map[ids.TopicPartition]bool{}
	for _, p := range progress.Partitions {
		tp := ids.TopicPartition{Topic: p.Topic, Partition: p.Partition}
		p.Member = own[p.Topic][p.Partition]
		if isUnused := p.Committed < 0 && p.Lag == 0 && p.Member == ""; !isUnused {
			r.Partitions = append(r.Partitions, p)
		}
		if err := cmp.Or(committed.offsets[tp].Err, logs[tp].err); err != nil {
			all, unknown[tp] = append(all, failed(name, admin.PartitionError(tp, err))), true
		}
	}
	if r.Streams != nil {
		r.addTaskLags(unknown)
	}
	return r, admin.Partial(errors.Join(all...))
}

// failed returns an error that names the group, or nil if err is nil.
func failed(name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("group %s: %w", human.Text(name), err)
}

// describeMembers returns the report of a group without its partitions.
func describeMembers(ctx context.Context, cl *kgo.Client, name string) (*Report, owners, error) {
	r := &Report{Group: name, Epoch: -1, Partitions: []Partition{}, Members: []Member{}, Rebalances: []extensions.Rebalance{}}
	own := owners{}
	node, err := admin.Coordinator(ctx, cl, name)
	if err != nil {
		return nil, nil, err
	}
	r.Coordinator = node
	coordinator := cl.Broker(int(node)) // send to the broker directly: cl.Request would lose the tagged field of the response
	err = r.consumer(ctx, coordinator, own)
	if errors.Is(err, kerr.GroupIDNotFound) || errors.Is(err, kerr.UnsupportedVersion) || errors.Is(err, errUnsupported) {
		err = r.classic(ctx, coordinator, own)
	}
	if errors.Is(err, kerr.GroupIDNotFound) {
		switch g, other := askStreams(ctx, cl, node, name, false); {
		case other == nil:
			err = r.streams(g)
		case !errors.Is(other, kerr.GroupIDNotFound) && !errors.Is(other, kerr.UnsupportedVersion):
			err = other
		}
	}
	slices.SortFunc(r.Members, func(a, b Member) int { return cmp.Or(cmp.Compare(a.Client, b.Client), cmp.Compare(a.ID, b.ID)) })
	return r, own, err
}

// errUnsupported means that the broker does not support the request.
var errUnsupported = errors.New("the broker does not describe consumer groups")

// consumer adds the state of a group that uses the consumer protocol (KIP-848) to the report.
func (r *Report) consumer(ctx context.Context, at *kgo.Broker, own owners) error {
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Groups = []string{r.Group}
	extensions.RebalancesTag.Ask(&req.UnknownTags)
	resp, err := req.RequestWith(ctx, at)
	switch {
	case err != nil && ctx.Err() == nil:
		return fmt.Errorf("%w: %w", errUnsupported, err)
	case err != nil:
		return err
	}
	g, err := admin.Only(resp.Groups)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(g.ErrorCode); err != nil {
		return err
	}
	r.Type, r.State, r.Epoch, r.Assignor = "consumer", g.State, g.Epoch, g.AssignorName
	for _, m := range g.Members {
		out := Member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost, Epoch: m.MemberEpoch}
		if m.InstanceID != nil {
			out.Instance = *m.InstanceID
		}
		for _, t := range m.Assignment.TopicPartitions {
			own.add(t.Topic, t.Partitions, m.MemberID)
			out.Partitions += len(t.Partitions)
		}
		for _, t := range m.TargetAssignment.TopicPartitions {
			for _, p := range t.Partitions {
				if own[t.Topic][p] != m.MemberID {
					out.Pending++
				}
			}
		}
		r.Members = append(r.Members, out)
	}
	return r.history(&g.UnknownTags)
}

// classic adds the state of a group that uses the classic protocol to the report.
func (r *Report) classic(ctx context.Context, at *kgo.Broker, own owners) error {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = []string{r.Group}
	extensions.RebalancesTag.Ask(&req.UnknownTags)
	resp, err := req.RequestWith(ctx, at)
	if err != nil {
		return err
	}
	g, err := admin.Only(resp.Groups)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(g.ErrorCode); err != nil {
		return err
	}
	if g.State == "Dead" {
		return kerr.GroupIDNotFound
	}
	r.Type, r.State, r.Assignor, r.Protocol = "classic", g.State, g.Protocol, g.ProtocolType
	for _, m := range g.Members {
		out := Member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost, Epoch: -1}
		if m.InstanceID != nil {
			out.Instance = *m.InstanceID
		}
		for _, t := range assignedTopics(g.ProtocolType, m.MemberAssignment) {
			own.add(t.Topic, t.Partitions, m.MemberID)
			out.Partitions += len(t.Partitions)
		}
		r.Members = append(r.Members, out)
	}
	return r.history(&g.UnknownTags)
}

// history reads the list of rebalances from a tagged field of the response. gregor adds this field if
// the request asks for it.
func (r *Report) history(tags *kmsg.Tags) error {
	list, found, err := extensions.RebalancesTag.Read(tags)
	if found {
		r.KeepsRebalances, r.Rebalances = true, list
	}
	return err
}

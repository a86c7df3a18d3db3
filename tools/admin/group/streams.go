package group

import (
	"context"
	"errors"
	"fmt"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"net"
	"slices"
	"strconv"
)

// StreamsGroup is a streams group (KIP-1071) as its coordinator describes it.
type StreamsGroup struct {
	*kmsg.StreamsGroupDescribeResponseGroup
	Coordinator int32
}

type subtopology = kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology

// DescribeStreams asks the coordinator of a streams group. The error is kerr.GroupIDNotFound if the group has another
// type. withDescription also asks for the nodes of the topology (KIP-1331).
func DescribeStreams(ctx context.Context, cl *kgo.Client, name string, withDescription bool) (*StreamsGroup, error) {
	node, err := admin.Coordinator(ctx, cl, name)
	if err != nil {
		return nil, err
	}
	return askStreams(ctx, cl, node, name, withDescription)
}

func askStreams(ctx context.Context, cl *kgo.Client, node int32, name string, withDescription bool) (*StreamsGroup, error) {
	req, at := kmsg.NewPtrStreamsGroupDescribeRequest(), cl.Broker(int(node))
	req.Groups, req.IncludeTopologyDescription = []string{name}, withDescription
	extensions.RebalancesTag.Ask(&req.UnknownTags)
	resp, err := req.RequestWith(ctx, at)
	if err != nil && admin.LacksRequest(ctx, at, kmsg.StreamsGroupDescribe) {
		return nil, &admin.Error{Err: kerr.UnsupportedVersion, Message: "The broker has no streams groups."}
	} else if err != nil {
		return nil, err
	}
	g, err := admin.Only(resp.Groups)
	if err != nil {
		return nil, err
	}
	if err := admin.NewError(g.ErrorCode, g.ErrorMessage); err != nil {
		return nil, err
	}
	if g.State == "Dead" {
		return nil, kerr.GroupIDNotFound
	}
	return &StreamsGroup{g, node}, nil
}

// Subtopologies returns the parts of the topology. Each has one task for each partition of its largest input.
func (g *StreamsGroup) Subtopologies() []subtopology {
	if g.Topology == nil {
		return nil
	}
	return g.Topology.Subtopologies
}

// SourceTopics returns the topics that the application reads and does not create.
func (g *StreamsGroup) SourceTopics() map[string]bool {
	out := map[string]bool{}
	for _, s := range g.Subtopologies() {
		for _, topic := range s.SourceTopics {
			out[topic] = true
		}
	}
	return out
}

// Inputs returns the source topics and the repartition topics that each subtopology reads, by its id.
func (g *StreamsGroup) Inputs() map[string][]string {
	out := map[string][]string{}
	for _, s := range g.Subtopologies() {
		out[s.SubtopologyID] = slices.Concat(s.SourceTopics, topicNames(s.RepartitionSourceTopics))
	}
	return out
}

// internalTopics returns the repartition topics and changelogs, sorted. A source topic can be a changelog, and is left out.
func (g *StreamsGroup) internalTopics() (out []string) {
	for _, s := range g.Subtopologies() {
		out = append(append(out, topicNames(s.RepartitionSourceTopics)...), topicNames(s.StateChangelogTopics)...)
	}
	sources := g.SourceTopics()
	slices.Sort(out)
	return slices.DeleteFunc(slices.Compact(out), func(topic string) bool { return sources[topic] })
}

func topicNames(topics []kmsg.TopicInfo) (out []string) {
	for _, t := range topics {
		out = append(out, t.Topic)
	}
	return out
}

// PartitionCounts has the number of partitions of each topic that exists.
type PartitionCounts map[string]int32

// CountPartitions returns the partition counts of the topology's topics, and their metadata.
func (g *StreamsGroup) CountPartitions(ctx context.Context, cl *kgo.Client) (PartitionCounts, admin.Topics, error) {
	names := append([]string{}, g.internalTopics()...) // nil would ask for all topics
	for topic := range g.SourceTopics() {
		names = append(names, topic)
	}
	topics, err := admin.DescribeTopics(ctx, cl, names)
	if err != nil {
		return nil, nil, err
	}
	counts := PartitionCounts{}
	for _, name := range slices.Sorted(slices.Values(names)) {
		switch err := topics.Err(name); {
		case err == nil:
			counts[name] = int32(len(topics[name].Partitions))
		case !isDeleted(err) && !errors.Is(err, kerr.InvalidTopicException):
			return nil, nil, fmt.Errorf("topic %s: %w", name, err)
		}
	}
	return counts, topics, nil
}

// largest returns the highest count of the topics, and whether they all exist.
func (c PartitionCounts) largest(topics []string) (n int32, complete bool) {
	complete = true
	for _, topic := range topics {
		n, complete = max(n, c[topic]), complete && c[topic] > 0
	}
	return n, complete
}

// streams adds the state and the members of a streams group to the report.
func (r *Report) streams(g *StreamsGroup) error {
	r.Type, r.State, r.Epoch, r.described = "streams", g.State, g.Epoch, g
	if g.AssignorName != nil {
		r.Assignor = *g.AssignorName
	}
	for _, m := range g.Members {
		s := &StreamsMember{Process: m.ProcessID, Tags: map[string]string{},
			Active: countTasks(m.Assignment.ActiveTasks), Standby: countTasks(m.Assignment.StandbyTasks), Warmup: countTasks(m.Assignment.WarmupTasks)}
		if e := m.UserEndpoint; e != nil {
			s.Endpoint = net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port)))
		}
		for _, tag := range m.ClientTags {
			s.Tags[tag.Key] = tag.Value
		}
		out := Member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost, Epoch: m.MemberEpoch, StreamsMember: s}
		if m.InstanceID != nil {
			out.Instance = *m.InstanceID
		}
		r.Members = append(r.Members, out)
	}
	return r.history(&g.UnknownTags)
}

func countTasks(list []kmsg.TaskIDs) (n int) {
	for _, t := range list {
		n += len(t.Partitions)
	}
	return n
}

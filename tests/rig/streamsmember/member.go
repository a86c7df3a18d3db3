// Package streamsmember is a member of a streams group (KIP-1071), for tests of commands. It sends heartbeats and accepts
// each assignment at once. It processes no records.
package streamsmember

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// pause is the time between two heartbeats, and between two attempts.
	pause = 30 * time.Millisecond
	// limit is the longest time for which a function waits for the cluster.
	limit = time.Minute
)

// Member describes a member. Its process id is its id with the prefix "process-".
type Member struct {
	Group, ID string
	Topology  *kmsg.StreamsGroupHeartbeatRequestTopology
	Zone      string // the value of the tag zone, and the host of the endpoint; empty for neither
	Behind    int64  // the end offset that it reports for its standbys and warm-ups, which stay at offset 0
}

// Counter returns the topology of an application that counts by a new key. Subtopology 0 reads the sources and writes
// GROUP-keys-repartition. Subtopology 1 reads that, and has a store with GROUP-counts-changelog.
func Counter(group string, sources ...string) *kmsg.StreamsGroupHeartbeatRequestTopology {
	repartition := group + "-keys-repartition"
	return &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
		{SubtopologyID: "0", SourceTopics: sources, RepartitionSinkTopics: []string{repartition}},
		{SubtopologyID: "1", RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: repartition}}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: group + "-counts-changelog"}}},
	}}
}

// Start joins the group, and sends heartbeats until leave is called. leave returns when the member has left, and may
// be called again.
func (m Member) Start(address string, options ...kgo.Opt) (leave func() error, _ error) {
	cl, err := kgo.NewClient(append(options, kgo.SeedBrokers(address), kgo.ClientID("client-"+m.ID))...)
	if err != nil {
		return nil, err
	}
	s := &session{Member: m, cl: cl}
	if err := retry(s.heartbeat); err != nil {
		cl.Close()
		return nil, fmt.Errorf("member %s cannot join: %w", m.ID, err)
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer cl.Close()
		for ; ctx.Err() == nil; time.Sleep(pause) {
			_ = s.heartbeat(ctx) // the next heartbeat is the retry
		}
		s.epoch = -1
		err = retry(s.heartbeat)
	}()
	return func() error { stop(); <-ended; return err }, nil
}

// Await waits until the description of a group satisfies a condition.
func Await(cl *kgo.Client, group string, condition func(*kmsg.StreamsGroupDescribeResponseGroup) bool) error {
	return retry(func(ctx context.Context) error {
		req := kmsg.NewPtrStreamsGroupDescribeRequest()
		req.Groups, req.IncludeTopologyDescription = []string{group}, true
		resp, err := send(ctx, cl, group, req)
		if err != nil {
			return err
		}
		if g := &resp.(*kmsg.StreamsGroupDescribeResponse).Groups[0]; g.ErrorCode != 0 || !condition(g) {
			return fmt.Errorf("the group is %+v", *g)
		}
		return nil
	})
}

// Runs returns the condition that a group is stable with this number of members, and that each of them has tasks.
func Runs(members int) func(*kmsg.StreamsGroupDescribeResponseGroup) bool {
	return func(g *kmsg.StreamsGroupDescribeResponseGroup) bool {
		for _, m := range g.Members {
			if len(m.Assignment.ActiveTasks) == 0 {
				return false
			}
		}
		return g.State == "Stable" && len(g.Members) == members
	}
}

func retry(try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	for err := try(ctx); err != nil; time.Sleep(pause) {
		next := try(ctx)
		if next != nil && ctx.Err() != nil {
			return err
		}
		err = next
	}
	return nil
}

// send sends a request to the group's coordinator. kgo does not route the requests of streams groups.
func send(ctx context.Context, cl *kgo.Client, group string, req kmsg.Request) (kmsg.Response, error) {
	found := kadm.NewClient(cl).FindGroupCoordinators(ctx, group)[group]
	if found.Err != nil {
		return nil, found.Err
	}
	return cl.Broker(int(found.NodeID)).Request(ctx, req)
}

// session is the state of a member.
type session struct {
	Member
	cl    *kgo.Client
	epoch int32
	tasks kmsg.StreamsAssignment
}

func (s *session) heartbeat(ctx context.Context) error {
	answer, err := send(ctx, s.cl, s.Group, s.request())
	if err != nil {
		return err
	}
	resp := answer.(*kmsg.StreamsGroupHeartbeatResponse)
	err = kerr.ErrorForCode(resp.ErrorCode)
	switch lost := errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.FencedMemberEpoch); {
	case s.epoch < 0 && (lost || err == nil):
		return nil
	case lost:
		s.epoch, s.tasks = 0, kmsg.StreamsAssignment{}
		return err
	case err != nil && resp.ErrorMessage != nil:
		return fmt.Errorf("%w %s", err, *resp.ErrorMessage)
	case err != nil:
		return err
	}
	if s.epoch = resp.MemberEpoch; resp.ActiveTasks != nil {
		s.tasks = kmsg.StreamsAssignment{ActiveTasks: resp.ActiveTasks, StandbyTasks: resp.StandbyTasks, WarmupTasks: resp.WarmupTasks}
	}
	if resp.TopologyDescriptionRequired {
		_, err = send(ctx, s.cl, s.Group, &kmsg.StreamsGroupTopologyDescriptionUpdateRequest{Group: s.Group, MemberID: s.ID, TopologyEpoch: s.Topology.Epoch, TopologyDescription: s.description()})
	}
	return err
}

func (s *session) request() *kmsg.StreamsGroupHeartbeatRequest {
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch = s.Group, s.ID, s.epoch
	if s.epoch < 0 {
		return req
	}
	none := []kmsg.TaskIDs{} // null would mean that the list is unchanged
	req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = append(none, s.tasks.ActiveTasks...), append(none, s.tasks.StandbyTasks...), append(none, s.tasks.WarmupTasks...)
	req.TaskOffsets, req.TaskEndOffsets = []kmsg.TaskOffset{}, []kmsg.TaskOffset{}
	for _, t := range append(append(none, s.tasks.StandbyTasks...), s.tasks.WarmupTasks...) {
		for _, p := range t.Partitions {
			req.TaskOffsets = append(req.TaskOffsets, kmsg.TaskOffset{SubtopologyID: t.SubtopologyID, Partition: p})
			req.TaskEndOffsets = append(req.TaskEndOffsets, kmsg.TaskOffset{SubtopologyID: t.SubtopologyID, Partition: p, Offset: s.Behind})
		}
	}
	if s.epoch == 0 {
		req.Topology, req.ProcessID, req.RebalanceTimeoutMillis = s.Topology, new("process-"+s.ID), 300_000
		req.ClientTags = []kmsg.StreamsGroupHeartbeatRequestClientTag{}
	}
	if s.epoch == 0 && s.Zone != "" {
		req.ClientTags = append(req.ClientTags, kmsg.StreamsGroupHeartbeatRequestClientTag{Key: "zone", Value: s.Zone})
	}
	if s.Zone != "" {
		req.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: s.Zone, Port: 8080}
	}
	return req
}

// description returns nodes for the topology (KIP-1331): a source, a processor and a sink for each subtopology, and a
// global store.
func (s *session) description() (d kmsg.TopologyDescription) {
	const source, processor, sink = 1, 2, 3
	for _, t := range s.Topology.Subtopologies {
		id := t.SubtopologyID
		in := kmsg.TopologyDescriptionNode{Name: "in" + id, NodeType: source, SourceTopics: t.SourceTopics, Successors: []string{"work" + id, "out" + id}}
		work := kmsg.TopologyDescriptionNode{Name: "work" + id, NodeType: processor, Successors: []string{"out" + id}}
		out := kmsg.TopologyDescriptionNode{Name: "out" + id, NodeType: sink}
		for _, topic := range t.StateChangelogTopics {
			work.Stores = append(work.Stores, topic.Topic)
		}
		for _, topic := range t.RepartitionSinkTopics {
			out.SinkTopic = &topic
		}
		d.Subtopologies = append(d.Subtopologies, kmsg.TopologyDescriptionSubtopology{SubtopologyID: id, Nodes: []kmsg.TopologyDescriptionNode{in, work, out}})
	}
	d.GlobalStores = []kmsg.TopologyDescriptionGlobalStore{{
		Source:    kmsg.TopologyDescriptionNode{Name: "global", NodeType: source, SourceTopics: []string{"rates"}, Successors: []string{"keep"}},
		Processor: kmsg.TopologyDescriptionNode{Name: "keep", NodeType: processor, Stores: []string{"rates"}},
	}}
	return d
}

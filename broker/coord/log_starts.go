package coord

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/groupcoord"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// logStartTimeout bounds the wait for a disk or a leader that hangs, because the waiting response also concerns healthy partitions.
const logStartTimeout = time.Second

// logStarts knows the first offsets of partitions, so that OffsetFetch need not wait for another broker. It reads them from
// this broker's replicas. For other partitions, it asks the leaders before a member gets its assignment.
type logStarts struct {
	ends *logEnds
	// answers has the last ids.Offset that a leader has sent for each ids.TopicIDPartition, unless that was 0.
	answers sync.Map
}

// known returns the first offsets that this broker has, which may be too low.
func (s *logStarts) known(list []ids.TopicPartition) map[ids.TopicPartition]ids.Offset {
	img, found := s.ends.Image(), map[ids.TopicPartition]ids.Offset{}
	local := make(chan map[ids.TopicPartition]ids.Offset, 1)
	go func() { local <- s.readReplicas(list) }()
	select {
	case found = <-local:
	case <-time.After(logStartTimeout):
	}
	for _, tp := range list {
		if t := img.Topics.ByName(tp.Topic); t != nil && !s.isInSync(t.Partition(tp.Partition)) {
			if start, isKnown := s.answers.Load(ids.TopicIDPartition{Topic: t.ID, Partition: tp.Partition}); isKnown {
				found[tp] = start.(ids.Offset)
			}
		}
	}
	return found
}

func (s *logStarts) isInSync(p *image.Partition) bool {
	return p != nil && slices.Contains(p.ISR, s.ends.Node)
}

func (s *logStarts) readReplicas(list []ids.TopicPartition) map[ids.TopicPartition]ids.Offset {
	found := map[ids.TopicPartition]ids.Offset{}
	options := replica.ListOptions{Isolation: replica.Uncommitted, CurrentEpoch: ids.NoEpoch, AnyReplica: true}
	for _, tp := range list {
		if p, err := s.ends.Replicas.Get(tp); err == nil && !p.Stalled() {
			if at, _, err := p.ListOffsetWithin(context.Background(), replica.Earliest, options); err == nil && at.Offset > 0 {
				found[tp] = at.Offset
			}
		}
	}
	return found
}

// ask returns the first offsets of the partitions whose leaders answer before ctx ends, and remembers them.
func (s *logStarts) ask(ctx context.Context, list []ids.TopicPartition) map[ids.TopicPartition]ids.Offset {
	img := s.ends.Image() // from before the request, so that no answer is stored for a topic that is created again meanwhile
	found := askLeaders(ctx, s.ends, list, func(tp ids.TopicPartition) ids.TopicPartition { return tp },
		func(ctx context.Context, leader ids.NodeID, led []ids.TopicPartition) map[ids.TopicPartition]ids.Offset {
			return s.ends.listOffsets(ctx, leader, led, replica.Earliest)
		})
	for tp, start := range found {
		t := img.Topics.ByName(tp.Topic)
		if t == nil {
			continue
		}
		if key := (ids.TopicIDPartition{Topic: t.ID, Partition: tp.Partition}); start > 0 {
			s.answers.Store(key, start)
		} else {
			s.answers.Delete(key)
		}
	}
	return found
}

// forget removes the answers for a deleted topic.
func (s *logStarts) forget(t *image.Topic) {
	for i := range t.Partitions {
		s.answers.Delete(ids.TopicIDPartition{Topic: t.ID, Partition: int32(i)})
	}
}

// learnStarts asks for the first offsets of a member's partitions that have no replica in sync here, and then calls done.
func (g *Groups) learnStarts(group string, assigned []kmsg.ConsumerMemberAssignmentTopic, done func()) {
	img := g.ends.Image()
	var remote []ids.TopicPartition
	for _, t := range assigned {
		for _, n := range t.Partitions {
			tp := ids.TopicPartition{Topic: t.Topic, Partition: n}
			if p := img.Topics.Partition(tp); p != nil && !g.starts.isInSync(p) {
				remote = append(remote, tp)
			}
		}
	}
	if len(remote) == 0 || g.policy(group).StartsLikeKafka {
		done()
		return
	}
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), logStartTimeout)
		defer cancel()
		g.starts.ask(ForMeasuring(ctx), remote)
		done()
	}()
}

// SyncGroup is the coordinator's SyncGroup, with learnStarts before the reply.
func (g *Groups) SyncGroup(req *kmsg.SyncGroupRequest, reply func(*kmsg.SyncGroupResponse)) {
	g.Service.SyncGroup(req, func(resp *kmsg.SyncGroupResponse) {
		var a kmsg.ConsumerMemberAssignment
		if a.ReadFrom(resp.MemberAssignment) != nil { // the members are not consumers
			a.Topics = nil
		}
		g.learnStarts(req.Group, a.Topics, func() { reply(resp) })
	})
}

// ConsumerGroupHeartbeat is the coordinator's ConsumerGroupHeartbeat, with learnStarts before a reply with an assignment.
func (g *Groups) ConsumerGroupHeartbeat(c groupcoord.Caller, req *kmsg.ConsumerGroupHeartbeatRequest, reply func(*kmsg.ConsumerGroupHeartbeatResponse)) {
	g.Service.ConsumerGroupHeartbeat(c, req, func(resp *kmsg.ConsumerGroupHeartbeatResponse) {
		if resp.Assignment == nil {
			reply(resp)
			return
		}
		var assigned []kmsg.ConsumerMemberAssignmentTopic
		for _, t := range resp.Assignment.Topics {
			name, _ := topics{g.ends.Image}.NameOf(t.TopicID)
			assigned = append(assigned, kmsg.ConsumerMemberAssignmentTopic{Topic: name, Partitions: t.Partitions})
		}
		g.learnStarts(req.Group, assigned, func() { reply(resp) })
	})
}

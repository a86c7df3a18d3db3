package coord

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/groupcoord"
	"github.com/gregorbroker/gregor/protocol/ids"
)

const (
	// logStartTimeout bounds the wait for a disk or a leader that hangs, because the waiting response also concerns healthy partitions.
	logStartTimeout = time.Second
	// silentLeaderPause is how long after a timeout no assignment waits for that leader, unless the leader answers meanwhile.
	silentLeaderPause = 30 * time.Second
)

// logStarts knows the first offsets of partitions, so that OffsetFetch need not wait for another broker. It asks the other
// leaders before a member gets its assignment. It reads no follower, whose retention may have deleted more than the leader's.
type logStarts struct {
	ends *logEnds
	// answers has the last ids.Offset that a leader has sent for each ids.TopicIDPartition, unless that was 0.
	answers sync.Map
	// silentUntil has the time.Time at which the silentLeaderPause of an ids.NodeID ends.
	silentUntil sync.Map
}

// known returns the first offsets that this broker has, which may be too low.
func (s *logStarts) known(list []ids.TopicPartition) map[ids.TopicPartition]ids.Offset {
	img, found := s.ends.Image(), map[ids.TopicPartition]ids.Offset{}
	var led []ids.TopicPartition
	for _, tp := range list {
		switch p := img.Topics.Partition(tp); {
		case p == nil:
		case p.Leader == s.ends.Node:
			led = append(led, tp)
		default:
			if start, isKnown := s.answers.Load(ids.TopicIDPartition{Topic: img.Topics.ByName(tp.Topic).ID, Partition: tp.Partition}); isKnown {
				found[tp] = start.(ids.Offset)
			}
		}
	}
	if len(led) == 0 {
		return found
	}
	local := make(chan map[ids.TopicPartition]ids.Offset, 1)
	go func() { local <- s.ends.listOffsets(context.Background(), s.ends.Node, led, replica.Earliest) }()
	select {
	case starts := <-local:
		maps.Copy(found, starts)
	case <-time.After(logStartTimeout):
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

// learn asks one leader, and records whether it is silent.
func (s *logStarts) learn(leader ids.NodeID, led []ids.TopicPartition) {
	ctx, cancel := context.WithTimeout(context.Background(), logStartTimeout)
	defer cancel()
	if len(s.ask(ForMeasuring(ctx), led)) > 0 {
		s.silentUntil.Delete(leader)
	} else if ctx.Err() != nil {
		s.silentUntil.Store(leader, time.Now().Add(silentLeaderPause))
	}
}

// learnStarts asks for the first offsets of a member's partitions that other brokers lead, and then calls done.
func (g *Groups) learnStarts(group string, assigned []kmsg.ConsumerMemberAssignmentTopic, done func()) {
	img, byLeader := g.ends.Image(), map[ids.NodeID][]ids.TopicPartition{}
	for _, t := range assigned {
		for _, n := range t.Partitions {
			tp := ids.TopicPartition{Topic: t.Topic, Partition: n}
			if p := img.Topics.Partition(tp); p != nil && p.HasLeader() && p.Leader != g.ends.Node {
				byLeader[p.Leader] = append(byLeader[p.Leader], tp)
			}
		}
	}
	if len(byLeader) == 0 || g.policy(group).StartsLikeKafka {
		done()
		return
	}
	var awaited sync.WaitGroup
	for leader, led := range byLeader {
		if until, found := g.starts.silentUntil.Load(leader); found && time.Now().Before(until.(time.Time)) {
			go g.starts.learn(leader, led)
		} else {
			awaited.Go(func() { g.starts.learn(leader, led) })
		}
	}
	go func() {
		awaited.Wait()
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

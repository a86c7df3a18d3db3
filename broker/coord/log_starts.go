package coord

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/ids"
)

const (
	// logStartTimeout bounds the wait for a leader, because the answer to an OffsetFetch also has the offsets of healthy partitions.
	logStartTimeout = 3 * time.Second
	// logStartPause is the delay before a leader is asked again. It may not yet know a partition that was just created.
	logStartPause = 100 * time.Millisecond
)

// logStarts finds the first offsets of partitions that this or another broker leads.
type logStarts struct {
	Broker
	peers *peers
}

type startOffsets map[ids.TopicPartition]ids.Offset

// lookUp returns one offset for each partition. The offset is 0 if no leader has answered within logStartTimeout.
func (l logStarts) lookUp(partitions []ids.TopicPartition) []ids.Offset {
	ctx, cancel := context.WithTimeout(context.Background(), logStartTimeout)
	defer cancel()
	found := startOffsets{}
	isFound := func(tp ids.TopicPartition) bool {
		_, ok := found[tp]
		return ok
	}
	for left := slices.Clone(partitions); ctx.Err() == nil; {
		l.askLeaders(ctx, left, found)
		if left = slices.DeleteFunc(left, isFound); len(left) == 0 {
			break
		}
		time.Sleep(logStartPause)
	}
	out := make([]ids.Offset, len(partitions))
	for i, tp := range partitions {
		out[i] = found[tp]
	}
	return out
}

// askLeaders asks each leader once, and adds the answers that arrive before ctx ends to `found`.
func (l logStarts) askLeaders(ctx context.Context, partitions []ids.TopicPartition, found startOffsets) {
	img, byLeader := l.Image(), map[ids.NodeID][]ids.TopicPartition{}
	for _, tp := range partitions {
		if p := img.Topics.Partition(tp); p != nil && p.HasLeader() {
			byLeader[p.Leader] = append(byLeader[p.Leader], tp)
		}
	}
	answers := make(chan startOffsets, len(byLeader))
	for leader, led := range byLeader {
		if leader == l.Node {
			go func() { answers <- l.readLocal(led) }() // a disk may hang
		} else {
			go func() { answers <- l.request(ctx, leader, led) }()
		}
	}
	for range byLeader {
		select {
		case answer := <-answers:
			maps.Copy(found, answer)
		case <-ctx.Done():
			return
		}
	}
}

func (l logStarts) readLocal(partitions []ids.TopicPartition) startOffsets {
	out := startOffsets{}
	for _, tp := range partitions {
		if p, err := l.Replicas.Get(tp); err != nil || p.Stalled() {
			continue
		}
		if start, ok, err := l.Replicas.ListOffset(tp, replica.Earliest, replica.Uncommitted, ids.NoEpoch); ok && err == nil {
			out[tp] = start.Offset
		}
	}
	return out
}

func (l logStarts) request(ctx context.Context, leader ids.NodeID, partitions []ids.TopicPartition) startOffsets {
	answer, err := l.peers.do(ctx, leader, listOffsetsRequest(partitions, replica.Earliest))
	if err != nil {
		return nil
	}
	out := startOffsets{}
	for _, t := range answer.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 && p.Offset >= 0 {
				out[ids.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = ids.Offset(p.Offset)
			}
		}
	}
	return out
}

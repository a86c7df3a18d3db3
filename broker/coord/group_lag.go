package coord

import (
	"context"
	"maps"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// HighWatermarks asks the leaders of partitions for their high watermarks. The result lacks the partitions whose
// leader has answered with an error, or has not answered when ctx ends.
func (g *Groups) HighWatermarks(ctx context.Context, list []ids.TopicPartition) map[ids.TopicPartition]ids.Offset {
	ask := func(ctx context.Context, leader ids.NodeID, led []ids.TopicPartition) map[ids.TopicPartition]ids.Offset {
		return g.ends.listOffsets(ctx, leader, led, replica.Latest)
	}
	return askLeaders(ForMeasuring(ctx), g.ends, list, func(tp ids.TopicPartition) ids.TopicPartition { return tp }, ask)
}

// LogStarts is like HighWatermarks for the first offsets.
func (g *Groups) LogStarts(ctx context.Context, list []ids.TopicPartition) map[ids.TopicPartition]ids.Offset {
	return g.starts.ask(ForMeasuring(ctx), list)
}

// RecordTimes asks the leaders of partitions for the timestamps at positions, see backlog.RecordTimes. The result lacks
// the positions whose timestamp is not known when ctx ends.
func (g *Groups) RecordTimes(ctx context.Context, list []extensions.Position) map[extensions.Position]int64 {
	partitionOf := func(p extensions.Position) ids.TopicPartition { return p.TopicPartition }
	return askLeaders(ForMeasuring(ctx), g.ends, list, partitionOf, g.ends.recordTimes)
}

// askLeaders calls ask for all leaders at the same time, and merges the results that arrive before ctx ends. It does not
// wait longer for this broker either, whose disk may hang.
func askLeaders[K comparable, V any](ctx context.Context, l *logEnds, keys []K, partitionOf func(K) ids.TopicPartition,
	ask func(context.Context, ids.NodeID, []K) map[K]V) map[K]V {
	img, byLeader := l.Image(), map[ids.NodeID][]K{}
	for _, k := range keys {
		if p := img.Topics.Partition(partitionOf(k)); p != nil && p.HasLeader() {
			byLeader[p.Leader] = append(byLeader[p.Leader], k)
		}
	}
	answers := make(chan map[K]V, len(byLeader))
	for leader, keys := range byLeader {
		go func() { answers <- ask(ctx, leader, keys) }()
	}
	all := make(map[K]V, len(keys))
	for range byLeader {
		select {
		case answer := <-answers:
			maps.Copy(all, answer)
		case <-ctx.Done():
			return all
		}
	}
	return all
}

func (l *logEnds) listOffsets(ctx context.Context, leader ids.NodeID, list []ids.TopicPartition, timestamp int64) map[ids.TopicPartition]ids.Offset {
	found := make(map[ids.TopicPartition]ids.Offset, len(list))
	if leader == l.Node {
		for _, tp := range list {
			if p, err := l.Replicas.Get(tp); err == nil && !p.Stalled() && ctx.Err() == nil {
				if at, _, err := p.ListOffset(timestamp, replica.Uncommitted, ids.NoEpoch); err == nil {
					found[tp] = at.Offset
				}
			}
		}
		return found
	}
	resp, err := l.peers.do(ctx, leader, listOffsetsRequest(list, timestamp))
	if err != nil {
		return nil
	}
	for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 && p.Offset >= 0 {
				found[ids.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = ids.Offset(p.Offset)
			}
		}
	}
	return found
}

func (l *logEnds) recordTimes(ctx context.Context, leader ids.NodeID, list []extensions.Position) map[extensions.Position]int64 {
	var times []int64
	if leader == l.Node {
		times = l.times.Find(list)
	} else {
		times = l.requestTimes(ctx, leader, list)
	}
	found := make(map[extensions.Position]int64, len(times))
	for i, t := range times {
		if t != extensions.Unknown {
			found[list[i]] = t
		}
	}
	return found
}

// requestTimes returns a timestamp for each position, or nil. Apache Kafka answers without the field.
func (l *logEnds) requestTimes(ctx context.Context, leader ids.NodeID, list []extensions.Position) (times []int64) {
	times, _, _ = extensions.FindRecordTimes.Send(ctx, l.peers.transport(leader, listOffsetsVersion), list)
	if len(times) != len(list) {
		return nil
	}
	return times
}

package keyhash

import (
	"context"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin/record"
)

const (
	// sampledPartitions is enough to tell the partitioners apart, even with one key in each.
	sampledPartitions = 32
	sampledOffsets    = 100
)

// Fitting has the partitioners that put all keys of a sample where they are, Murmur2 first. It is empty if the producers
// disagree, use another rule, or wrote before partitions were added. It has all three for a topic without keys.
type Fitting []Partitioner

func allFitting() Fitting { return Fitting{Murmur2, CRC32, FNV1a} }

func (f Fitting) narrowed(key []byte, partition, partitions int32) Fitting {
	if len(key) == 0 { // librdkafka takes an empty key for none
		return f
	}
	return slices.DeleteFunc(f, func(p Partitioner) bool { return p.Partition(key, partitions) != partition })
}

// Sample reads the oldest and the newest records of some partitions. It needs READ on the topic. With an error, nothing fits.
func Sample(ctx context.Context, cl *kgo.Client, topic string) (Fitting, error) {
	s, err := newScanner(ctx, cl, topic)
	if err != nil {
		return nil, err
	}
	if s.partitions == 1 {
		return allFitting(), nil
	}
	all := s.topics.Partitions(topic)
	led := slices.DeleteFunc(slices.Clone(all), func(tp ids.TopicPartition) bool {
		_, _, err := s.leaders.Find(ctx, tp.Partition)
		return err != nil
	})
	if len(led) < len(all) { // the others need not wait for a leader if they show the partitioner
		if fitting, err := s.sample(ctx, led); err != nil || len(fitting) <= 1 {
			return fitting, err
		}
	}
	return s.sample(ctx, all)
}

func (s *scanner) sample(ctx context.Context, partitions []ids.TopicPartition) (Fitting, error) {
	logs, err := s.logsWithRecords(ctx, partitions)
	if err != nil {
		return nil, err
	}
	rand.Shuffle(len(logs), func(i, j int) { logs[i], logs[j] = logs[j], logs[i] })
	var ranges []offsetRange
	for _, l := range logs[:min(len(logs), sampledPartitions)] {
		middle := max(l.from, l.to-sampledOffsets)
		ranges = append(ranges, offsetRange{partition: l.partition, from: l.from, to: middle, maxRecords: sampledOffsets},
			offsetRange{partition: l.partition, from: middle, to: l.to, maxRecords: sampledOffsets})
	}
	fitting := allFitting()
	err = s.scan(ctx, ranges, func(r *record.Record) {
		if r.Value != nil { // a tombstone may have missed its key
			fitting = fitting.narrowed(r.Key, r.Partition, s.partitions)
		}
	})
	if err != nil {
		return nil, err
	}
	return fitting, nil
}

package group

import (
	"context"
	"errors"
	"github.com/gregorbroker/gregor/cmd/gregor/admin"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kgo"
	"maps"
	"slices"
)

// Progress is how far a group has read.
type Progress struct {
	Lag        int64       // as Listed.Lag
	Partitions []Partition // those with a committed offset, in no order, and without their members
}

// ReadProgress returns an entry for each group, also after an error. It counts only one topic, unless that is "".
// It asks each broker once for the committed offsets and once for the log ends.
func ReadProgress(ctx context.Context, cl *kgo.Client, names []string, topic string) (map[string]Progress, error) {
	out := make(map[string]Progress, len(names))
	committed, read := fetchCommitted(ctx, cl, names...), map[ids.TopicPartition]bool{}
	for name, c := range committed {
		out[name] = Progress{Lag: -1}
		maps.DeleteFunc(c.offsets, func(tp ids.TopicPartition, _ admin.Offset) bool { return topic != "" && tp.Topic != topic })
		for tp := range c.offsets {
			read[tp] = true
		}
	}
	partitions := slices.SortedFunc(maps.Keys(read), ids.TopicPartition.Compare)
	topics, err := admin.DescribeTopicsOf(ctx, cl, partitions)
	if err != nil {
		return out, err
	}
	partitions = slices.DeleteFunc(partitions, func(tp ids.TopicPartition) bool { return isDeleted(topics.Err(tp.Topic)) })
	var all []error
	ends := topics.ListOffsets(ctx, cl, partitions, admin.LogEnd)
	for _, tp := range partitions {
		all = append(all, admin.PartitionError(tp, ends[tp].Err))
	}
	for _, name := range names {
		var r Report
		for tp, at := range committed[name].offsets {
			if end, exists := ends[tp]; exists {
				r.add(tp, "", at.Offset, end.Offset)
			}
		}
		lag, err := committed[name].lag(ends)
		out[name], all = Progress{lag, r.Partitions}, append(all, failed(name, err))
	}
	return out, errors.Join(all...)
}

// CountUncommitted returns, for each group, the number of assigned partitions that were written to and have no committed
// offset. Progress.Lag does not include their records. It counts only one topic, unless that is "".
func CountUncommitted(ctx context.Context, cl *kgo.Client, members map[string]Membership, progress map[string]Progress, topic string) (map[string]int, error) {
	readers := map[ids.TopicPartition][]string{}
	for name, m := range members {
		committed := map[ids.TopicPartition]bool{}
		for _, p := range progress[name].Partitions {
			committed[ids.TopicPartition{Topic: p.Topic, Partition: p.Partition}] = true
		}
		for read, assigned := range m.Topics {
			for _, id := range assigned {
				if tp := (ids.TopicPartition{Topic: read, Partition: id}); !committed[tp] && (topic == "" || read == topic) {
					readers[tp] = append(readers[tp], name)
				}
			}
		}
	}
	if len(readers) == 0 {
		return nil, nil
	}
	partitions := slices.SortedFunc(maps.Keys(readers), ids.TopicPartition.Compare)
	topics, err := admin.DescribeTopicsOf(ctx, cl, partitions)
	if err != nil {
		return nil, err
	}
	counts := map[string]int{}
	for tp, end := range topics.ListOffsets(ctx, cl, partitions, admin.LogEnd) {
		if end.Offset > 0 {
			for _, name := range readers[tp] {
				counts[name]++
			}
		}
	}
	return counts, nil
}

package doctor

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
)

// byPartition maps partitions to offsets, timestamps or sizes.
type byPartition = map[ids.TopicPartition]int64

// lookupTimeoutMs limits a broker's search in its object store.
const lookupTimeoutMs = 2000

// listOffsets returns the offset at each timestamp, or -1 if all records are older. It leaves out the partitions with
// an error, such as those that the broker does not lead.
func (r *Report) listOffsets(ctx context.Context, v *visit, check string, timestamps byPartition) byPartition {
	if len(timestamps) == 0 {
		return nil
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.TimeoutMillis = lookupTimeoutMs
	for topic, numbers := range admin.ByTopic(slices.Collect(maps.Keys(timestamps))) {
		t := kmsg.ListOffsetsRequestTopic{Topic: topic}
		for _, number := range numbers {
			t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: number,
				CurrentLeaderEpoch: -1, Timestamp: timestamps[ids.TopicPartition{Topic: topic, Partition: number}]})
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, v)
	if !r.answered(check, err) {
		return nil
	}
	offsets := byPartition{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				offsets[ids.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = p.Offset
			}
		}
	}
	return offsets
}

func allAt(partitions []ids.TopicPartition, timestamp int64) byPartition {
	timestamps := byPartition{}
	for _, tp := range partitions {
		timestamps[tp] = timestamp
	}
	return timestamps
}

// logSizes returns the bytes of some partitions on a broker's disks.
func (r *Report) logSizes(ctx context.Context, v *visit, check string, partitions []ids.TopicPartition) byPartition {
	if len(partitions) == 0 {
		return nil
	}
	resp, err := admin.DescribeLogDirs(ctx, v, partitions, extensions.VisibleSizesTag.Set)
	if !r.answered(check, err) {
		return nil
	}
	sizes := byPartition{}
	for _, d := range resp.Dirs {
		for _, t := range d.Topics {
			for _, p := range t.Partitions {
				if !p.IsFuture {
					sizes[ids.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = p.Size
				}
			}
		}
	}
	return sizes
}

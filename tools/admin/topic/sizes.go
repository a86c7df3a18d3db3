package topic

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/logdir"
)

// sizesTimeout keeps a broker that hangs from delaying the list for long.
const sizesTimeout = 3 * time.Second

// Sized is a topic with the size of its replicas on the brokers' disks. Its JSON names must not change.
type Sized struct {
	Topic
	// Bytes is -1 if no broker of the topic has reported its sizes.
	Bytes int64 `json:"bytes"`
	// IsPartial means that Bytes lacks some replicas.
	IsPartial bool `json:"bytesPartial,omitempty"`
}

// List returns all topics, without configurations and offsets. They are returned with the errors of single topics.
func List(ctx context.Context, cl *kgo.Client) ([]Sized, error) {
	_, list, err := Read(ctx, cl, nil)
	if len(list) == 0 {
		return nil, err
	}
	return ReadSizes(ctx, cl, list, nil), err
}

// ReadSizes asks the brokers for the sizes of topics. `names` has the names in the list, or is nil if that has all topics.
func ReadSizes(ctx context.Context, cl *kgo.Client, list []Topic, names []string) []Sized {
	limited, cancel := context.WithTimeout(ctx, sizesTimeout)
	defer cancel()
	// The result shows which sizes are missing. Apache Kafka tells none without DESCRIBE on the cluster.
	dirs, _ := logdir.DescribeSizes(limited, cl, names)
	return WithSizes(list, dirs)
}

// WithSizes adds to each topic what it stores in the log directories.
func WithSizes(list []Topic, dirs []logdir.Dir) (out []Sized) {
	sizes, isComplete := map[string]int64{}, map[int32]bool{}
	for _, d := range dirs {
		wasComplete, isSeen := isComplete[d.Broker]
		isComplete[d.Broker] = d.Err == nil && (wasComplete || !isSeen)
		for _, replica := range d.Replicas {
			sizes[replica.Topic] += replica.Bytes
		}
	}
	lacksReplica := func(p Partition) bool {
		return slices.ContainsFunc(p.Replicas, func(broker int32) bool { return !isComplete[broker] })
	}
	for _, t := range list {
		bytes, isReported := sizes[t.Topic]
		isPartial := slices.ContainsFunc(t.Partitions, lacksReplica)
		if isPartial && !isReported {
			bytes = -1
		}
		out = append(out, Sized{t, bytes, isPartial})
	}
	return out
}

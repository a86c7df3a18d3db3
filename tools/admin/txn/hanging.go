package txn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"maps"
	"slices"
	"time"
)

// Hanging is a transaction that is open in a partition, although its coordinator will write no marker there (KIP-664).
type Hanging struct {
	ids.TopicPartition
	ID               string // transactional id; empty if no coordinator lists the producer
	ProducerID       int64
	Epoch            int16
	CoordinatorEpoch int32
	StartOffset      int64
	LastTimestampMs  int64 // of the producer's last batch in the partition
}

// maxTimeout is the default of transaction.max.timeout.ms.
const maxTimeout = 15 * time.Minute

// IsCertain reports whether the transaction cannot be a running one. Coordinators do not list the transactional
// ids that the client may not describe, so a producer without an id must have been idle for longer than any timeout.
func (h *Hanging) IsCertain(now time.Time) bool {
	return h.ID != "" || now.Sub(time.UnixMilli(h.LastTimestampMs)) > maxTimeout
}

// FindHanging returns the hanging transactions of any age in the partitions, or in all if they are nil. It asks the
// given broker's replicas, or Leaders. It leaves out partitions that the client may not read, unless they are named.
// The errors of partitions are returned together with the transactions of the others. After an error of a
// coordinator, no transaction is returned.
func FindHanging(ctx context.Context, cl *kgo.Client, partitions []ids.TopicPartition, broker int32) ([]Hanging, error) {
	named := partitions != nil
	topics, partitions, err := searched(ctx, cl, partitions, broker)
	if err != nil {
		return nil, err
	}
	var open []Hanging
	var failed []error
	before := DescribeProducers(ctx, cl, topics, partitions, broker)
	for _, tp := range partitions {
		if err := before[tp].Err; named || !errors.Is(err, kerr.TopicAuthorizationFailed) && !errors.Is(err, kerr.UnknownTopicOrPartition) {
			failed = append(failed, admin.PartitionError(tp, err))
		}
		open = append(open, openIn(tp, before[tp])...)
	}
	if open, err = withoutRunning(ctx, cl, open); err != nil {
		return nil, errors.Join(append(failed, err)...)
	}
	// A transaction may have ended before its coordinator answered. It hangs only if it is still open afterwards.
	partitions = nil
	for _, h := range open {
		partitions = append(partitions, h.TopicPartition)
	}
	after := DescribeProducers(ctx, cl, topics, partitions, broker)
	open = slices.DeleteFunc(open, func(h Hanging) bool {
		failed = append(failed, admin.PartitionError(h.TopicPartition, after[h.TopicPartition].Err))
		return !slices.ContainsFunc(openIn(h.TopicPartition, after[h.TopicPartition]), func(now Hanging) bool {
			return now.ProducerID == h.ProducerID && now.StartOffset == h.StartOffset
		})
	})
	slices.SortFunc(open, func(a, b Hanging) int {
		return cmp.Or(ids.TopicPartition.Compare(a.TopicPartition, b.TopicPartition), cmp.Compare(a.StartOffset, b.StartOffset))
	})
	return open, errors.Join(failed...)
}

// FindCertain searches all partitions, and returns the hanging transactions that are certain.
func FindCertain(ctx context.Context, cl *kgo.Client, now time.Time) ([]Hanging, error) {
	found, err := FindHanging(ctx, cl, nil, Leaders)
	return slices.DeleteFunc(found, func(h Hanging) bool { return !h.IsCertain(now) }), err
}

// searched returns the named partitions, or else all that have a replica on the broker.
func searched(ctx context.Context, cl *kgo.Client, named []ids.TopicPartition, broker int32) (admin.Topics, []ids.TopicPartition, error) {
	if named != nil {
		topics, err := admin.DescribeTopicsOf(ctx, cl, named)
		return topics, named, err
	}
	topics, err := admin.DescribeTopicsWithOperations(ctx, cl, nil)
	var all []ids.TopicPartition
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		for _, p := range topics[name].Partitions {
			if broker == Leaders || slices.Contains(p.Replicas, broker) {
				all = append(all, ids.TopicPartition{Topic: name, Partition: p.Partition})
			}
		}
	}
	return topics, all, err
}

func openIn(tp ids.TopicPartition, producers Producers) (out []Hanging) {
	for _, p := range producers.Active {
		if p.CurrentTxnStartOffset >= 0 {
			out = append(out, Hanging{tp, "", p.ProducerID, int16(p.ProducerEpoch), p.CoordinatorEpoch, p.CurrentTxnStartOffset, p.LastTimestamp})
		}
	}
	return out
}

// withoutRunning removes the transactions whose coordinators know of the partition, and gives the others their ids.
func withoutRunning(ctx context.Context, cl *kgo.Client, open []Hanging) ([]Hanging, error) {
	if len(open) == 0 {
		return nil, nil
	}
	var producers []int64
	for _, h := range open {
		producers = append(producers, h.ProducerID)
	}
	names, err := listIDs(ctx, cl, Filter{Producers: slices.Compact(slices.Sorted(slices.Values(producers)))})
	if err != nil {
		return nil, err
	}
	described, err := describeIDs(ctx, cl, names, true)
	if err != nil {
		return nil, err
	}
	type writer struct {
		ids.TopicPartition
		producer int64
	}
	idOf, running := map[int64]string{}, map[writer]bool{}
	for _, t := range described {
		idOf[t.ProducerID] = t.ID
		for _, p := range t.Partitions {
			running[writer{p.name(), t.ProducerID}] = t.IsOpen()
		}
	}
	var out []Hanging
	for _, h := range open {
		if h.ID = idOf[h.ProducerID]; !running[writer{h.TopicPartition, h.ProducerID}] {
			out = append(out, h)
		}
	}
	return out, nil
}

// AbortHanging writes the marker that aborts a hanging transaction. The client needs ALTER or CLUSTER_ACTION on the
// cluster.
func AbortHanging(ctx context.Context, cl *kgo.Client, h Hanging) error {
	m := kmsg.NewWriteTxnMarkersRequestMarker()
	// The coordinator epoch is -1 before the producer's first marker in the partition.
	m.ProducerID, m.ProducerEpoch, m.CoordinatorEpoch = h.ProducerID, h.Epoch, max(h.CoordinatorEpoch, 0)
	m.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: h.Topic, Partitions: []int32{h.Partition}}}
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	req.Markers = append(req.Markers, m)
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	for _, m := range resp.Markers {
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				return kerr.ErrorForCode(p.ErrorCode)
			}
		}
	}
	return fmt.Errorf("marker: %w", admin.ErrNoAnswer)
}

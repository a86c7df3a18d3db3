package transfer

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

// GroupOffsets has the offsets of one group or queue, and the errors of single topics.
type GroupOffsets struct {
	ByTopic map[string][]archive.Offset
	Errs    map[string]error
}

// PartitionOffset is a coordinator's answer for one partition. A negative offset means that the group has none.
type PartitionOffset struct {
	archive.Offset
	Topic string
	Lag   int64 // of a queue, or -1
	Err   error
}

// GroupAnswer takes the offsets of one group, which are valid during the call, and the error of the whole group.
type GroupAnswer func(group string, offsets []PartitionOffset, err error)

// ReadOffsets returns all offsets of a group or a queue. One that does not exist has none.
func ReadOffsets(ctx context.Context, cl *kgo.Client, group string, isQueue bool) (g GroupOffsets, err error) {
	g = GroupOffsets{map[string][]archive.Offset{}, map[string]error{}}
	ReadGroups(ctx, cl, []string{group}, isQueue, func(_ string, offsets []PartitionOffset, failure error) {
		for _, o := range offsets {
			if o.Err != nil {
				g.Errs[o.Topic] = o.Err
			} else if o.Offset.Offset >= 0 {
				g.ByTopic[o.Topic] = append(g.ByTopic[o.Topic], o.Offset)
			}
		}
		if !errors.Is(failure, kerr.GroupIDNotFound) {
			err = admin.WithoutMessage(failure)
		}
	})
	return g, err
}

// ReadGroups calls `answer` for each name, in their order. It sends one request to each coordinator.
func ReadGroups(ctx context.Context, cl *kgo.Client, names []string, areQueues bool, answer GroupAnswer) {
	switch {
	case len(names) == 0:
	case areQueues:
		readStarts(ctx, cl, names, answer)
	default:
		readCommitted(ctx, cl, names, answer)
	}
}

func readCommitted(ctx context.Context, cl *kgo.Client, names []string, answer GroupAnswer) {
	fetched := kadm.NewClient(cl).FetchManyOffsets(ctx, names...)
	var offsets []PartitionOffset
	for _, name := range names {
		g, isAnswered := fetched[name]
		if !isAnswered {
			g.Err = admin.ErrNoAnswer
		}
		offsets = offsets[:0]
		g.Fetched.Each(func(o kadm.OffsetResponse) {
			at := archive.Offset{Group: name, Partition: o.Partition, Offset: o.At, Metadata: o.Metadata, Epoch: o.LeaderEpoch}
			offsets = append(offsets, PartitionOffset{at, o.Topic, -1, o.Err})
		})
		answer(name, offsets, g.Err)
	}
}

func readStarts(ctx context.Context, cl *kgo.Client, names []string, answer GroupAnswer) {
	fetched := share.AskStates(ctx, cl, names...)
	var offsets []PartitionOffset
	for _, name := range names {
		offsets = offsets[:0]
		for _, t := range fetched[name].Topics {
			for _, p := range t.Partitions {
				at := archive.Offset{Group: name, Queue: true, Partition: p.Partition, Offset: p.StartOffset, State: share.StateOf(&p)}
				// The stored start stays before the jobs that were finished last.
				if outlook, isKnown := extensions.OutlookTag.Get(&p.UnknownTags); isKnown && p.StartOffset >= 0 {
					at.Offset = max(at.Offset, int64(outlook.First))
				}
				offsets = append(offsets, PartitionOffset{at, t.Topic, p.Lag, kerr.ErrorForCode(p.ErrorCode)})
			}
		}
		answer(name, offsets, fetched[name].Err)
	}
}

// TakesStates reports whether all brokers store the finished jobs of a copied queue. It is false after an error.
func TakesStates(ctx context.Context, cl *kgo.Client) bool {
	cluster, err := admin.Brokers(ctx, cl)
	if err != nil {
		return false
	}
	for _, b := range cluster.Brokers {
		versions, err := admin.Versions(ctx, cl.Broker(int(b.NodeID)), extensions.TakesCopiedStates)
		if err != nil || !extensions.Supports(extensions.PeerOf(versions), extensions.TakesCopiedStates) {
			return false
		}
	}
	return true
}

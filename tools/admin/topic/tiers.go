package topic

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
)

// Tiers says where the leader of a tiered partition has its records. A number is -1 if it is not known. Segments that
// are copied and still on the disk count for both sizes.
type Tiers struct {
	LocalStart  int64 `json:"localStart"`
	LocalBytes  int64 `json:"localBytes"`
	RemoteBytes int64 `json:"remoteBytes"` // before the store's compression
}

// addTiers adds the Tiers of the partitions of tiered topics.
func addTiers(ctx context.Context, cl *kgo.Client, found admin.Topics, list []Topic) error {
	partitions, byLeader := map[ids.TopicPartition]*Tiers{}, map[int32][]ids.TopicPartition{}
	for _, t := range list {
		for i := 0; i < len(t.Partitions) && tiered.IsTiered(t.Configs); i++ {
			p := &t.Partitions[i]
			if p.Tiers = (&Tiers{-1, -1, -1}); p.Start >= 0 { // otherwise its error is reported already
				tp := ids.TopicPartition{Topic: t.Topic, Partition: p.Partition}
				partitions[tp], byLeader[p.Leader] = p.Tiers, append(byLeader[p.Leader], tp)
			}
		}
	}
	leaders := slices.Sorted(maps.Keys(byLeader))
	errs := make([]error, len(leaders))
	var asking sync.WaitGroup
	for i, leader := range leaders {
		asking.Go(func() { errs[i] = addSizes(ctx, cl, leader, byLeader[leader], partitions) })
	}
	asking.Wait()
	all := slices.SortedFunc(maps.Keys(partitions), ids.TopicPartition.Compare)
	starts := found.ListOffsets(ctx, cl, all, admin.LocalStart)
	for _, tp := range all {
		partitions[tp].LocalStart, errs = starts[tp].Offset, append(errs, admin.PartitionError(tp, starts[tp].Err))
	}
	return errors.Join(errs...)
}

func addSizes(ctx context.Context, cl *kgo.Client, leader int32, led []ids.TopicPartition, into map[ids.TopicPartition]*Tiers) error {
	replicas, err := tiered.Replicas(ctx, cl.Broker(int(leader)), led)
	if err != nil && !errors.Is(err, kerr.ClusterAuthorizationFailed) { // users who may only describe topics see no sizes
		return fmt.Errorf("the sizes on broker %d: %w", leader, err)
	}
	for _, tp := range led {
		if r, ok := replicas[tp]; ok {
			if into[tp].LocalBytes = r.LocalBytes; r.Remote != nil && r.Remote.Loaded {
				into[tp].RemoteBytes = r.Remote.Bytes
			}
		}
	}
	return nil
}

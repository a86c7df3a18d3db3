package mirror

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
)

// moveStarts deletes the records that the source has deleted.
func (m *Mirror) moveStarts(ctx context.Context, s *state, starts map[*partition]int64) error {
	// The leader deletes at once. Its answer also waits for the followers.
	const followersWait = 2 * time.Second
	requests := map[int32]*kmsg.DeleteRecordsRequest{}
	for name, t := range s.copies {
		for i := 0; i < len(t.partitions) && t.isActive && len(starts) > 0; i++ {
			start, moves := starts[t.partitions[i]]
			if !moves {
				continue
			}
			copy := s.destination.topics[name]
			leader := copy.Partitions[i].Leader
			if requests[leader] == nil {
				requests[leader] = &kmsg.DeleteRecordsRequest{TimeoutMillis: int32(followersWait.Milliseconds())}
			}
			req := requests[leader]
			if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != name {
				req.Topics = append(req.Topics, kmsg.DeleteRecordsRequestTopic{Topic: name})
				extensions.MirrorTag.Set(&req.Topics[n].UnknownTags, copy.closedFor)
			}
			last := &req.Topics[len(req.Topics)-1]
			last.Partitions = append(last.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: int32(i), Offset: start})
		}
	}
	var sending sync.WaitGroup
	leaders := slices.Sorted(maps.Keys(requests))
	errs := make([]error, len(leaders))
	for i, leader := range leaders {
		sending.Go(func() {
			for topics := range slices.Chunk(requests[leader].Topics, perRequest) {
				part := *requests[leader]
				part.Topics = topics
				errs[i] = cmp.Or(errs[i], m.sendStarts(ctx, s, leader, &part, starts))
			}
		})
	}
	sending.Wait()
	return cmp.Or(errs...)
}

// sendStarts asks the leader itself, because kgo would drop the tags when it splits a request.
func (m *Mirror) sendStarts(ctx context.Context, s *state, leader int32, req *kmsg.DeleteRecordsRequest, starts map[*partition]int64) error {
	resp, err := req.RequestWith(ctx, m.Destination.Client.Broker(int(leader)))
	if err != nil {
		return fmt.Errorf("delete the records before the source's log start: %w", err)
	}
	for _, t := range resp.Topics {
		for _, answer := range t.Partitions {
			tp, failure := ids.TopicPartition{Topic: t.Topic, Partition: answer.Partition}, kerr.ErrorForCode(answer.ErrorCode)
			if failure != nil {
				err = cmp.Or(err, fmt.Errorf("delete the records before the source's log start: %w", admin.PartitionError(tp, failure)))
				continue
			}
			shared := s.copies[t.Topic].partitions[answer.Partition]
			shared.update(func(p *progress) { p.copyStart = max(p.copyStart, starts[shared]) })
		}
	}
	return err
}

package follower

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A follower does not copy the records that its leader has only in remote storage (KIP-405). It takes the
// producer state and the leader epochs from the last remote segment, and continues after that segment. The
// download runs beside the fetches, so that a slow store delays no other partition.

const (
	// skipTimeout limits one attempt to continue after remote storage.
	skipTimeout = time.Minute
	// maxSkips is the number of such attempts that run at the same time.
	maxSkips = 16
)

var errSkipping = errors.New("the follower is waiting for remote storage, so that it can skip " +
	"the records that the leader no longer stores locally")

// movedToRemote handles the answer OFFSET_MOVED_TO_TIERED_STORAGE.
func (f *fetcher) movedToRemote(fp *fetchedPartition, leaderStart ids.Offset) {
	if !fp.Partition.Tiered() || fp.skipping.Load() { // the metadata may not have the topic's settings yet
		f.retryLater(fp, fp.skipError())
		return
	}
	fp.leaderStart, f.moved = max(leaderStart, 0), append(f.moved, fp)
}

// skipError says why the follower has not continued after remote storage yet.
func (fp *fetchedPartition) skipError() error {
	if last := fp.skipFailure.Load(); last != nil {
		return fmt.Errorf("%w: %w", errSkipping, *last)
	}
	return errSkipping
}

// resolveMoved asks the leader where each moved partition must continue, and starts the downloads.
func (l *fetchLoop) resolveMoved(ctx context.Context, peer replica.Peer) error {
	list := l.moved
	l.moved = nil
	starts, err := l.localStarts(ctx, peer, list)
	if err != nil {
		return err
	}
	before, err := l.epochsBefore(ctx, peer, list, starts)
	if err != nil {
		return err
	}
	for _, fp := range list {
		start := starts[fp.key]
		if err := errors.Join(start.err, before[fp.key].err); err != nil {
			l.retryLater(fp, err)
			continue
		}
		last := ids.OffsetAndEpoch{Offset: start.offset - 1, Epoch: start.epoch}
		if end := before[fp.key]; end.offset > last.Offset { // the leader's first local record begins its epoch
			last.Epoch = end.epoch
		}
		if l.m.skips.Add(1) <= maxSkips {
			l.startSkip(fp, last)
		} else {
			l.m.skips.Add(-1)
		}
		l.retryLater(fp, fp.skipError())
	}
	return nil
}

// localStarts returns the leader's local start of each partition. With
// follower.fetch.last.tiered.offset.enable, an empty follower starts after all that is copied (KIP-1023).
func (l *fetchLoop) localStarts(ctx context.Context, peer replica.Peer, list []*fetchedPartition) (map[partitionKey]leaderOffset, error) {
	starts, err := l.listOffsets(ctx, peer, list, replica.EarliestLocal)
	if err != nil || !l.m.Config().Bool(prop.FollowerFetchLastTieredOffsetEnable) {
		return starts, err
	}
	pending, err := l.listOffsets(ctx, peer, list, replica.EarliestPending)
	for _, fp := range list {
		if p := pending[fp.key]; err == nil && p.err == nil && p.offset > starts[fp.key].offset && fp.at.Offset == fp.at.LogStart {
			starts[fp.key] = p
		}
	}
	return starts, err
}

// epochsBefore asks the leader for the epoch before that of each start, and for its end offset.
func (l *fetchLoop) epochsBefore(ctx context.Context, peer replica.Peer, list []*fetchedPartition, starts map[partitionKey]leaderOffset) (map[partitionKey]leaderOffset, error) {
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.Version, req.ReplicaID = 4, int32(l.m.Node)
	names, out := map[string]ids.TopicID{}, map[partitionKey]leaderOffset{}
	partitions := map[string][]kmsg.OffsetForLeaderEpochRequestTopicPartition{}
	for _, fp := range list {
		if start := starts[fp.key]; start.err == nil && start.epoch > 0 {
			name := fp.Partition.TP().Topic
			if _, known := names[name]; !known {
				req.Topics = append(req.Topics, kmsg.OffsetForLeaderEpochRequestTopic{Topic: name})
			}
			names[name], out[fp.key] = fp.key.topic, leaderOffset{err: errNotInResponse}
			partitions[name] = append(partitions[name], kmsg.OffsetForLeaderEpochRequestTopicPartition{
				Partition: fp.key.partition, CurrentLeaderEpoch: int32(fp.Epoch), LeaderEpoch: int32(start.epoch) - 1,
			})
		}
	}
	if len(req.Topics) == 0 {
		return out, nil
	}
	for i := range req.Topics {
		req.Topics[i].Partitions = partitions[req.Topics[i].Topic]
	}
	resp, err := peer.Do(ctx, req)
	if err != nil {
		return nil, err
	}
	answer, ok := resp.(*kmsg.OffsetForLeaderEpochResponse)
	if !ok {
		return nil, errors.New("offset for leader epoch: the response has the wrong type")
	}
	for _, t := range answer.Topics {
		for _, p := range t.Partitions {
			out[partitionKey{names[t.Topic], p.Partition}] = leaderOffset{ids.Offset(p.EndOffset), ids.LeaderEpoch(p.LeaderEpoch), kerr.ErrorForCode(p.ErrorCode)}
		}
	}
	return out, nil
}

// startSkip continues the follower's log after the remote segment that has the record `last`.
func (l *fetchLoop) startSkip(fp *fetchedPartition, last ids.OffsetAndEpoch) {
	fp.skipping.Store(true)
	logStart := fp.leaderStart
	l.m.Go(func() {
		defer l.m.skips.Add(-1)
		defer fp.skipping.Store(false)
		ctx, cancel := context.WithTimeout(l.ctx, skipTimeout)
		defer cancel()
		if err := fp.SkipRemote(ctx, logStart, last); err != nil {
			fp.skipFailure.Store(&err)
		}
	})
}

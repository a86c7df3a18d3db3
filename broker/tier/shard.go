package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// shard is a partition of the metadata topic that this broker follows, from the first need until the broker ends.
type shard struct {
	*env
	metadata *metadata
	topic    ids.TopicID
	tp       ids.TopicPartition
	catalog  *catalog.Catalog
	leader   ids.LeaderAndEpoch
	tasks    map[*task]struct{}
	changed  chan struct{} // closed and replaced when the catalog or `reached` changes
	dropped  bool          // the topic was deleted

	// A barrier is passed when the catalog has reached an end that the leader has named after the barrier was asked for.
	// Barriers are numbered: reached ≤ answered ≤ asked.
	asked, answered, reached int64
	end                      ids.Offset // the answer to barrier `answered`
	asking                   bool

	failures     int // of fetches, in a row
	retryAt      time.Time
	failingSince time.Time // of fetches
	waitingSince time.Time // for a barrier
	lastErr      error
	outcome      outcome
}

func (s *shard) setLeader(p *image.Partition) {
	if now := (ids.LeaderAndEpoch{Leader: p.Leader, Epoch: p.LeaderEpoch}); now != s.leader {
		s.leader, s.failures, s.retryAt = now, 0, time.Time{}
		s.metadata.interruptReader(p.Leader)
	}
}

func (s *shard) notify() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// askBarrier returns the number of a new barrier. The caller holds mu.
func (s *shard) askBarrier() int64 {
	if s.asked == s.reached {
		s.waitingSince = time.Now()
	}
	s.asked++
	if !s.asking {
		s.asking = true
		s.spawn(func() { s.answerBarriers() })
	}
	return s.asked
}

func (s *shard) answerBarriers() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for failures := 0; s.answered < s.asked && !s.dropped && s.ctx.Err() == nil; {
		barrier, leader := s.asked, s.leader
		s.mu.Unlock()
		end, err := s.metadata.listOffset(s.tp, leader, logread.End)
		if err != nil {
			failures++
			sleep.For(s.ctx, backoff.Delay(firstPause, longestPause, failures))
		}
		s.mu.Lock()
		if err != nil {
			s.lastErr = err
			continue
		}
		failures, s.answered, s.end = 0, barrier, end
		s.advanced(nil)
	}
	s.asking = false
}

// advanced starts what has waited for a shard. `changed` has the partitions with new records.
func (s *shard) advanced(changed map[ids.TopicIDPartition]bool) {
	before := s.reached
	if s.catalog.Next >= s.end {
		s.reached = s.answered
	}
	for t := range s.tasks {
		passedNow := before < t.role.barrier && t.role.barrier <= s.reached
		if changed[t.id.Key()] || passedNow {
			t.refresh.schedule()
		}
	}
	if before == 0 && s.reached > 0 {
		s.metadata.firstRead()
	}
	s.notify()
}

// await waits until a condition holds, which it checks with mu.
func (s *shard) await(ctx context.Context, holds func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for {
		s.mu.Lock()
		dropped, done, changed, cause := s.dropped, holds(), s.changed, s.lastErr
		s.mu.Unlock()
		switch {
		case dropped:
			return errDropped
		case done:
			return nil
		case ctx.Err() != nil:
			return fmt.Errorf("%w-%d is not read to its end: %w", errMetadata, s.tp.Partition, errors.Join(ctx.Err(), cause))
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// catchUp waits until the shard has all records that were committed before the call.
func (s *shard) catchUp(ctx context.Context) error {
	s.mu.Lock()
	barrier := s.askBarrier()
	s.mu.Unlock()
	return s.await(ctx, func() bool { return s.reached >= barrier })
}

// write appends records, and waits until the shard has them. After an error they may still take effect. A repeated request
// may append them twice, which has no effect.
func (s *shard) write(ctx context.Context, records ...catalog.Record) error {
	witness := &catalog.Witness{Cluster: s.o.ClusterID, Offset: s.o.Image().Provenance.Last.Offset}
	data, err := catalog.Batch(records, s.nowMs(), witness)
	if err != nil {
		return err
	}
	sending, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for failures := 1; ctx.Err() == nil; failures++ {
		base, err := s.produce(sending, data)
		if err == nil {
			return s.await(ctx, func() bool { return s.catalog.Next >= base+ids.Offset(len(records)) })
		}
		var code *kerr.Error
		final := errors.As(err, &code) && !code.Retriable || err == errDropped
		if final || !sleep.For(sending, backoff.Delay(firstPause, longestPause, failures)) {
			return fmt.Errorf("write to %w-%d: %w", errMetadata, s.tp.Partition, err)
		}
	}
	return ctx.Err()
}

func (s *shard) produce(ctx context.Context, data []byte) (ids.Offset, error) {
	s.mu.Lock()
	node, dropped := s.leader.Leader, s.dropped
	s.mu.Unlock()
	if dropped {
		return 0, errDropped
	}
	if node == ids.NoNode {
		return 0, kerr.LeaderNotAvailable
	}
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 9, -1, int32(requestTimeout.Milliseconds())
	partitions := []kmsg.ProduceRequestTopicPartition{{Partition: s.tp.Partition, Records: data}}
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: s.tp.Topic, Partitions: partitions}}
	resp, err := s.metadata.requests.DoWhileLeader(ctx, node, s.tp, requestTimeout, req)
	if err != nil {
		return 0, err
	}
	r, ok := resp.(*kmsg.ProduceResponse)
	if !ok || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
		return 0, logread.ErrNoAnswer
	}
	p := &r.Topics[0].Partitions[0]
	return ids.Offset(p.BaseOffset), kerr.ErrorForCode(p.ErrorCode)
}

func (s *shard) fail(err error) {
	s.failures++
	if s.failures == 1 {
		s.failingSince = time.Now()
	}
	s.lastErr, s.retryAt = err, time.Now().Add(backoff.Delay(firstPause, longestPause, s.failures))
}

func (s *shard) logLoss(what string, more ...zap.Field) {
	s.o.Logger.Error(what+", so some segments in remote storage may be unknown. "+
		"Their objects are kept: find them with gregor check",
		append(more, zap.Stringer("partition", s.tp))...)
}

// markDeleted begins the deletion of segments.
func (s *shard) markDeleted(ctx context.Context, segments []catalog.Entry) error {
	var records []catalog.Record
	for _, e := range segments {
		if e.State != catalog.DeleteStarted {
			records = append(records, catalog.Updated(e.Segment, catalog.DeleteStarted, s.o.Node, s.nowMs()))
		}
	}
	for part := range slices.Chunk(records, deleteBatch) {
		if err := s.write(ctx, part...); err != nil {
			return err
		}
	}
	return nil
}

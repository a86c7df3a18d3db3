package tier

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
)

// reader fetches the shards that one broker leads. It ends when there are none.
type reader struct {
	interrupt context.CancelFunc // ends the present fetch; nil before the first
}

const (
	fetchWait  = 10 * time.Second
	fetchBytes = 1 << 20 // per shard; they are applied with mu
)

// interruptReader makes the reader of a broker notice a new shard. The caller holds mu.
func (md *metadata) interruptReader(node ids.NodeID) {
	switch r := md.readers[node]; {
	case node == ids.NoNode:
	case r == nil:
		r = &reader{}
		md.readers[node] = r
		md.spawn(func() {
			for md.fetchOnce(node, r) {
			}
		})
	case r.interrupt != nil:
		r.interrupt()
	}
}

// position is where a fetch has asked for a shard.
type position struct {
	*shard
	of   ids.LeaderAndEpoch
	from ids.Offset
}

// current reports whether the answer for the position still matters. The caller holds mu.
func (p position) current() bool { return !p.dropped && p.leader == p.of && p.catalog.Next == p.from }

func (md *metadata) fetchOnce(node ids.NodeID, r *reader) (goOn bool) {
	ctx, cancel := conn.WithSilenceTimeout(md.ctx, fetchWait+requestTimeout)
	defer cancel()
	md.mu.Lock()
	r.interrupt = cancel
	asked, positions, wait, leads := md.dueShards(node)
	if !leads {
		delete(md.readers, node)
	}
	md.mu.Unlock()
	if !leads {
		return false
	}
	if len(asked) == 0 {
		sleep.For(ctx, wait)
		return md.ctx.Err() == nil
	}
	send := func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		return md.fetches.Do(ctx, node, req)
	}
	answers, _ := logread.Reader{Send: send, MaxBytes: 16 * fetchBytes, Wait: wait}.Fetch(ctx, positions...)
	for i, a := range answers {
		if a.Err == nil || a.ErrorCode != 0 || !errors.Is(ctx.Err(), context.Canceled) { // an interruption is no failure
			md.takeAnswer(asked[i], &a)
		}
	}
	return md.ctx.Err() == nil
}

// dueShards returns the shards of a leader, except those that pause after a failure. `wait` is no longer than their pause.
func (md *metadata) dueShards(node ids.NodeID) (asked []position, positions []logread.Position, wait time.Duration, leads bool) {
	wait = fetchWait
	for _, s := range md.shards {
		if s == nil || s.leader.Leader != node {
			continue
		}
		leads = true
		if pause := time.Until(s.retryAt); pause > 0 {
			wait = min(wait, pause+time.Millisecond)
			continue
		}
		asked = append(asked, position{s, s.leader, s.catalog.Next})
		positions = append(positions, logread.Position{Topic: s.tp.Topic, TopicID: s.topic, Partition: s.tp.Partition,
			LeaderEpoch: int32(s.leader.Epoch), Offset: int64(s.catalog.Next), MaxBytes: fetchBytes,
			LastEpoch: new(int32(s.catalog.Epoch))})
	}
	return asked, positions, wait, leads
}

func (md *metadata) takeAnswer(p position, a *logread.Answer) {
	next, err := ids.Offset(a.DivergingEpoch.EndOffset), a.Err
	if err == kerr.OffsetOutOfRange {
		next, err = md.listOffset(p.tp, p.of, logread.Start)
	}
	md.mu.Lock()
	defer md.mu.Unlock()
	switch {
	case !p.current():
		return
	case err == nil && next >= 0:
		p.shard.skipTo(next)
	case err == nil && len(a.RecordBatches) > 0:
		err = p.shard.applyBatches(a)
	}
	if err != nil {
		p.fail(err)
	} else {
		p.failures, p.lastErr = 0, nil
	}
}

// skipTo continues at another offset, because the leader has lost records. The segments that are known are kept.
func (s *shard) skipTo(next ids.Offset) {
	c := s.catalog
	s.logLoss("Retention, DeleteRecords or an unclean election has removed records of "+ids.RemoteMetadataTopic,
		zap.Int64("offset", int64(c.Next)), zap.Int64("continues_at", int64(next)))
	c.Next, c.Epoch, c.Incomplete = next, ids.NoEpoch, true
	for t := range s.tasks { // the end of the last barrier may no longer exist, and old records may be applied again
		t.role.end()
		t.reads.readable = false
		t.refresh.schedule()
	}
	s.askBarrier()
	s.advanced(nil)
}

func (s *shard) applyBatches(a *logread.Answer) error {
	changed, before := map[ids.TopicIDPartition]bool{}, s.catalog.Next
	defer func() {
		s.metadata.snapshot.behind += int64(s.catalog.Next - before)
		s.advanced(changed)
	}()
	for v, err := range a.Batches(0) {
		if err != nil {
			return err
		}
		complete := !s.catalog.Incomplete
		err = s.catalog.ApplyBatch(v.View, s.o.ClusterID, func(p ids.TopicIDPartition) { changed[p] = true })
		if complete && s.catalog.Incomplete {
			s.logLoss("A record of "+ids.RemoteMetadataTopic+" is missing or unreadable",
				zap.Int64("offset", int64(v.BaseOffset())), zap.Error(err))
		}
	}
	if s.catalog.Next == before {
		return batch.ErrIncomplete
	}
	return nil
}

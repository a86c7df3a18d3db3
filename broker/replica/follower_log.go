package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/gregorbroker/gregor/broker/wait"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/partlog"
	"go.uber.org/zap"
)

// errNotFollowing: since the fetch request was sent, the replica has become the leader or was removed,
// or its leader epoch or its fetcher has changed.
var errNotFollowing = errors.New("this broker is no longer a follower in this leader epoch")

var errRefilling = errors.New("the replica must copy its missing segments before it fetches again")

// FetchPoint is the position of a follower's next fetch.
type FetchPoint struct {
	Offset    ids.Offset
	LastEpoch ids.LeaderEpoch // leader epoch of the last record before the fetch offset, NoEpoch if there is none
	LogStart  ids.Offset
	// HighWatermark is the follower's high watermark if consumers read from the follower, and NoOffset if
	// not. A fetch request can contain this high watermark. If the leader's high watermark is higher, the
	// leader then answers at once (KIP-1166).
	HighWatermark ids.Offset
}

// consumerActiveMs is a time in ms. If no consumer has read from the follower for this time, the
// follower assumes that no consumer uses it.
const consumerActiveMs = 60_000

// Following is a partition as a follower in one leader epoch. Its methods change the log only while that epoch lasts, and
// until the partition leaves its fetcher. So a late response cannot undo the work of the next fetcher.
type Following struct {
	Partition *Partition
	Epoch     ids.LeaderEpoch
	Removed   atomic.Bool // the partition has left the fetcher
}

// withLog locks the partition and calls change with its log. Then it wakes the waiting requests
// and returns the position of the next fetch. If the partition is no longer a follower in the
// leader epoch, change is not called and the error is errNotFollowing.
func (f *Following) withLog(change func(*partlog.Log) (progress, error)) (FetchPoint, error) {
	p := f.Partition
	p.mu.Lock()
	if f.Removed.Load() || p.retired.Load() || p.core.role.leads || p.core.role.epoch != f.Epoch {
		p.mu.Unlock()
		return FetchPoint{}, errNotFollowing
	}
	log, err := p.openLogLocked()
	var g progress
	if err == nil {
		if g, err = change(log); err != nil {
			err = p.handleLogErrorLocked(err)
		}
	}
	var at FetchPoint
	if err == nil {
		end := log.EndOffsetAndEpoch()
		at = FetchPoint{end.Offset, end.Epoch, log.StartOffset(), ids.NoOffset}
		if p.integrity.load().ReportsFirstStored() {
			at.LogStart = log.Defects().FirstStored(at.LogStart)
		}
		if p.m.opts.Monotonic()-p.readAt.Load() < consumerActiveMs {
			at.HighWatermark = p.core.highWatermark
		}
	}
	p.mu.Unlock()
	p.announce(&g, false)
	return at, err
}

// BeginFollowing returns the position of the first fetch in a leader epoch. A log without
// leader epochs cannot be compared with the leader's log, so its uncommitted records are
// removed (KIP-101).
func (f *Following) BeginFollowing() (FetchPoint, error) {
	p := f.Partition
	return f.withLog(func(log *partlog.Log) (progress, error) {
		if !p.integrity.load().MayFetch(p.integrity.factsLocked(log)) {
			return progress{}, errRefilling
		}
		if _, ok := log.LatestEpoch(); ok || p.core.highWatermark >= log.EndOffset() {
			return progress{}, nil
		}
		return f.truncateLocked(log, p.core.highWatermark)
	})
}

// Replicate appends the records of a fetch response and applies the leader's high watermark
// and log start offset. arrival is the leader's ReadResult.Arrival, or 0.
func (f *Following) Replicate(records []byte, highWatermark, logStart ids.Offset, arrival int64) (FetchPoint, error) {
	p := f.Partition
	return f.withLog(func(log *partlog.Log) (g progress, err error) {
		var info partlog.AppendInfo
		if len(records) > 0 {
			began := p.m.opts.Monotonic()
			info, err = log.AppendAsFollower(records, f.Epoch)
			p.m.Delays.noteAppend(p.m.opts.Monotonic() - began)
		}
		if p.noteFullDisk(err, partlog.Coordinator, len(records)) && !p.holdsBack.Swap(true) {
			p.m.reporter.enqueue(p)
		}
		if err != nil {
			end := log.EndOffset()
			if end < p.core.logEnd { // the log was restarted before its first batch, and the batch was not stored
				return p.publishTruncationLocked(log, end), err
			}
			p.core.logEnd = end // the first batches may have been stored
			if !errors.Is(err, partlog.ErrDiskFull) {
				return g, err
			}
			info.FirstUnstableChanged = true // go on, because only the leader's log start offset can free the disk
		}
		if err == nil && info.Bytes > 0 && info.FirstOffset < highWatermark {
			log.SetArrival(info.FirstOffset, cmp.Or(arrival, info.MaxTimestamp)) // Apache Kafka goes by timestamps
		}
		if info.Bytes > 0 && log.EndOffset() < highWatermark { // the replica catches up, for example during a move
			log.AppendedOld(info.Bytes)
		}
		p.core.onReplicated(log.LocalStartOffset(), log.EndOffset(), highWatermark)
		p.integrity.storeLocked(p.integrity.load().Replicated(log.EndOffset() >= highWatermark))
		p.countReplicated(info.Bytes)
		p.lag.Store(max(int64(highWatermark-log.EndOffset()), 0))
		g = p.progressLocked(log, info.Bytes, info.FirstUnstableChanged)
		if start := min(logStart, p.core.highWatermark); start > log.StartOffset() {
			if _, failed := log.AdvanceStartOffset(start); failed != nil {
				err = failed
			}
			p.core.deletedBefore = start
			if p.publishLocked(log, false) { // the last stable offset is never below the log start
				g.moved |= wait.LastStable
			}
		}
		return g, err
	})
}

// TruncateToLeader truncates the log at the point where it diverges from the leader's log. The
// leader's fetch response (KIP-595) names a leader epoch and the offset at which this epoch ends in
// the leader's log. The leader chooses its latest epoch that is not higher than the epoch in the fetch
// request. If this follower's log does not contain the chosen epoch, the next fetch request names an
// earlier epoch, and the comparison continues (KIP-279).
func (f *Following) TruncateToLeader(leader ids.OffsetAndEpoch) (FetchPoint, error) {
	return f.withLog(func(log *partlog.Log) (progress, error) {
		return f.truncateLocked(log, divergence(log, leader))
	})
}

// divergence returns the offset to which a log must be truncated. The parameter `leader` is an epoch
// in the history of the leader's log, and the offset at which this epoch ends there.
func divergence(log *partlog.Log, leader ids.OffsetAndEpoch) ids.Offset {
	to := min(leader.Offset, log.EndOffset())
	if own := log.EndOffsetForEpoch(leader.Epoch); own.Offset != ids.NoOffset && own.Epoch != ids.NoEpoch {
		if own.Epoch != leader.Epoch {
			to = own.Offset
		}
		to = min(to, own.Offset)
	}
	return to
}

// TruncateToEnd truncates this log to the end of the leader's log. This is necessary if the leader's
// log is shorter, for example after an unclean election.
func (f *Following) TruncateToEnd(end ids.Offset) (FetchPoint, error) {
	return f.withLog(func(log *partlog.Log) (progress, error) { return f.truncateLocked(log, end) })
}

// RestartAt removes all records and continues at the leader's log start offset. This is
// necessary when the leader has deleted records that this follower has not copied.
func (f *Following) RestartAt(start ids.Offset) (FetchPoint, error) {
	p := f.Partition
	return f.withLog(func(log *partlog.Log) (progress, error) {
		first, end := log.StartOffset(), log.EndOffset()
		if err := log.TruncateFullyAndStartAt(start); err != nil {
			return progress{}, err
		}
		if first < end { // a new replica has nothing to lose
			p.m.incidents.add(logRestarted, p.TP(), int64(end-first), zap.Int64("end", int64(end)), zap.Int64("leader_start", int64(start)))
		}
		p.core.highWatermark = start
		return p.publishTruncationLocked(log, start), nil
	})
}

// truncateLocked truncates the log to an offset. If this removes records, it writes a message to the
// server's log. Records that may be committed are set aside, because this may be their last copy, unless the topic allows their loss.
func (f *Following) truncateLocked(log *partlog.Log, to ids.Offset) (progress, error) {
	p := f.Partition
	// A truncation cannot lose the records before the start, or those of a hole.
	start, end, lacks := log.StartOffset(), log.EndOffset(), log.Defects()
	if to < log.LocalStartOffset() && p.Tiered() { // the transactions that are open there are known only to the leader and the store
		to = min(to, start)
	}
	var err error
	first := lacks.FirstStored(max(to, log.LocalStartOffset()))
	removesCommitted := first < max(p.core.highWatermark, p.core.checkpointed)
	// A follower learns of a commit after the producer, and saves its high watermark seconds later. So only a clean
	// election proves that the records above that offset were never committed.
	if epoch, known := log.EpochForOffset(first); known && first < end && epoch < p.core.uncleanEpoch {
		removesCommitted, p.maybeAcknowledged = true, end
	}
	if removesCommitted && !p.topic.settings().Unclean {
		err = p.home.Load().TruncateAside(log, to)
	} else {
		err = log.TruncateTo(to)
	}
	if err != nil {
		return progress{}, fmt.Errorf("truncate to the leader's log: %w", err)
	}
	f.noteTruncationLocked(lacks.FirstStored(max(log.EndOffset(), start)), end)
	p.maybeAcknowledged = min(p.maybeAcknowledged, log.EndOffset())
	return p.publishTruncationLocked(log, log.EndOffset()), nil
}

// publishTruncationLocked publishes the positions of the log after a truncation. They may be lower
// than before the truncation.
func (p *Partition) publishTruncationLocked(log *partlog.Log, end ids.Offset) progress {
	p.core.onTruncate(end)
	p.core.deletedBefore = log.StartOffset() // a truncation can lower or raise the log start offset
	hw := p.core.highWatermark
	p.lastStable.Store(min(p.lastStable.Load(), int64(hw))) // lower the last stable offset first, so that readers never see it above the high watermark
	p.highWatermark.Store(int64(hw))
	p.publishLocked(log, true)
	p.uncommitted.bytes, p.uncommitted.txnChanged = 0, true
	return progress{moved: wait.HighWatermark, highWatermark: hw, wakeAll: true}
}

// noteTruncationLocked records that the offsets from `to` up to `end` were removed.
func (f *Following) noteTruncationLocked(to, end ids.Offset) {
	p := f.Partition
	add := func(kind incident, before ids.Offset) {
		if before = min(before, end); to < before {
			p.m.incidents.add(kind, p.TP(), int64(before-to), zap.Int64("from", int64(to)), zap.Int64("end", int64(before)))
			to = before
		}
	}
	add(committedRemoved, max(p.core.highWatermark, p.core.checkpointed))
	add(acknowledgedRemoved, p.maybeAcknowledged)
	add(unacknowledgedRemoved, end)
}

// DropImpossibleBatch removes the last batch if no other one has an epoch after the leader's. No CRC covers the epoch, so a
// recovery may have kept a damaged one. The leader must have the batch's offsets.
func (f *Following) DropImpossibleBatch() error {
	_, err := f.withLog(func(log *partlog.Log) (progress, error) {
		first, end := log.EndOffsetForEpoch(f.Epoch).Offset, log.EndOffset()
		one, err := log.Read(first, 1, end, true)
		one.Release()
		if err != nil || log.Defects().FirstStored(one.End) != end {
			return progress{}, err
		}
		return f.truncateLocked(log, first)
	})
	return err
}

// SkipRemote continues the log after the remote segment that has the record `last`.
func (f *Following) SkipRemote(ctx context.Context, logStart ids.Offset, last ids.OffsetAndEpoch) error {
	p := f.Partition
	next, producers, checkpoint, err := p.m.remote.StateBefore(ctx, p, last.Offset, last.Epoch)
	if err != nil {
		return err
	}
	history, err := epochs.Parse(checkpoint)
	if err != nil {
		return fmt.Errorf("the leader epochs of the remote segment before offset %d: %w", next, err)
	}
	_, err = f.withLog(func(log *partlog.Log) (progress, error) {
		if log.EndOffset() > last.Offset { // the answer was to a fetch from before an earlier attempt
			return progress{}, nil
		}
		if err := log.RestartAfter(partlog.RemotePart{Start: min(logStart, next), End: next, Epochs: history.Entries(), Producers: producers}); err != nil {
			return progress{}, err
		}
		p.m.log.Debug("A follower continues after remote storage", zap.Stringer("partition", p.TP()), zap.Int64("offset", int64(next)))
		p.core.highWatermark = next
		return p.publishTruncationLocked(log, next), nil
	})
	p.tierChanged()
	return err
}

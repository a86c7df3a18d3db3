package replica

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
)

// noDivergence is the value of ReadResult.Diverging if the reader's log is a prefix of the leader's
// log.
var noDivergence = ids.OffsetAndEpoch{Offset: ids.NoOffset, Epoch: ids.NoEpoch}

// Read reads records of a partition of this broker.
func (m *Manager) Read(tp ids.TopicPartition, o ReadOptions) (ReadResult, error) {
	p, err := m.Get(tp)
	if err != nil {
		return ReadResult{Diverging: noDivergence}, err
	}
	return p.Read(o)
}

// Read does the same as Manager.Read, for this partition. If the error is ErrOffsetOutOfRange, the
// offsets in the result are valid: the reader needs them to reset its position.
//
// A replica that may lack committed records serves those that it has, and then refuses the consumer. An empty result
// would keep the consumer here, and ErrOffsetOutOfRange would make it reset a valid position.
func (p *Partition) Read(o ReadOptions) (ReadResult, error) {
	admitted := p.role.Load()
	log, noLease, err := p.admitRead(&o)
	if err != nil {
		return noRecords, err
	}
	res, err := p.readLog(log, &o)
	if hasRecords := err == nil && res.Diverging == noDivergence && o.From < res.Limit; hasRecords {
		res.WithoutLease = noLease != nil
		return res, nil
	}
	if refusal := cmp.Or(noLease, p.checkHearsLeader(&o)); refusal != nil {
		res.release()
		return noRecords, refusal
	}
	isBeyondEnd := errors.Is(err, partlog.ErrOffsetOutOfRange) && o.From > log.EndOffset()
	if isBeyondEnd && admitted.leads && o.Isolation != LogEnd {
		if refusal := p.May(authority.ReportEnd, o.CurrentEpoch); refusal != nil {
			return noRecords, refusal
		}
	}
	return res, err
}

// noRecords is the result of a read that was refused.
var noRecords = ReadResult{Diverging: noDivergence, HighWatermark: ids.NoOffset, LastStable: ids.NoOffset, LogStart: ids.NoOffset}

// readLog does the work of Read for a reader that may read from this replica.
func (p *Partition) readLog(log *partlog.Log, o *ReadOptions) (res ReadResult, err error) {
	res = noRecords
	res.LastStable = p.LastStable() // must be loaded before the high watermark, see Partition.role
	res.HighWatermark = p.HighWatermark()
	res.LogStart = log.StartOffset()
	if o.LastFetchedEpoch != ids.NoEpoch {
		diverging, err := p.role.Load().divergence(log, *o, res.LogStart)
		if err != nil || diverging != noDivergence {
			res.Diverging = diverging
			return res, err
		}
	}
	res.Limit = limitOf(o.Isolation, log, res.LastStable, res.HighWatermark) // no record is beyond the offsets in the result
	throttled := p.leaderThrottles(o.Follower)
	if throttled {
		res.Wait = p.m.quotas.leader.charge(0)
	}
	cold := false
	if res.Wait == 0 {
		cold, err = p.cold.read(log, o, &res)
	}
	switch {
	case err == nil:
	case err == partlog.ErrRemote && o.Follower != nil:
		return res, ErrMovedToRemote
	case err == partlog.ErrRemote && o.Remote && p.m.remote != nil:
		err = p.remote.read(log, o, &res)
		return res, err
	default:
		return res, p.handleLogError(err)
	}
	if throttled {
		p.m.quotas.leader.charge(res.Slice.Len)
	}
	foundNothing := !cold && res.Slice.Len == 0 && o.Start() < o.end(res.Limit)
	if foundNothing && log.Defects().Has(defects.Damage) { // a damaged header can hide the next batch
		p.requestRepair()
	}
	res.More = max(o.Start(), res.Slice.End) < res.Limit
	if o.Follower != nil && o.Follower.FirstRead {
		if err := p.recordFetch(log, o); err != nil {
			res.release()
			if err == errUnverifiedStart { // the follower has no epoch, so it uses only the offset
				res.Diverging, res.More, err = ids.OffsetAndEpoch{Offset: res.LogStart, Epoch: 0}, false, nil
			}
			return res, err
		}
		res.HighWatermark = p.HighWatermark()
	}
	if o.Follower != nil && res.Slice.Len > 0 && o.Start() < res.HighWatermark { // only while the follower catches up
		res.Arrival = log.ArrivalAt(res.Slice.End - 1)
	}
	if o.Verify {
		err = log.Verify(res.Slice)
	}
	if err == nil && o.Isolation == Committed && res.Slice.Len > 0 {
		err = res.listAborted(log, o.From)
	}
	if err != nil {
		res.release()
		return res, p.handleLogError(err)
	}
	return res, nil
}

// listAborted lists only the aborted transactions in the range that was read: the rest of the log may contain a million.
func (r *ReadResult) listAborted(log *partlog.Log, from ids.Offset) (err error) {
	if t, open := log.OldestTransaction(); open && t.First < r.Slice.End { // a refill has just found it, and publishRebuilt wakes the reader
		r.release()
		r.More = false
		return nil
	}
	r.Aborted, err = log.AbortedTxns(nil, from, r.Slice.End)
	return err
}

func (r *ReadResult) release() {
	r.Slice.Release()
	r.Slice = partlog.Slice{}
}

// errUnverifiedStart means that a follower must continue at this log's start, which is before its own.
var errUnverifiedStart = errors.New("the follower's log may diverge from the leader's at its start offset")

// cannotVerifyStart reports whether a follower's log is empty, and has no leader epoch to compare. Its start may be from
// a history that an unclean election has dropped. As the leader, it would then delete the records that have the earlier
// offsets now. A replica that may be elected has the leader's history, and must keep its end.
func (c *core) cannotVerifyStart(o *ReadOptions) bool {
	if o.LastFetchedEpoch != ids.NoEpoch || o.Follower.LogStart != o.From {
		return false
	}
	id := o.Follower.ID
	return !slices.Contains(c.isr, id) && !slices.Contains(c.elr, id) && !slices.Contains(c.proposed, id)
}

// recordFetch stores the progress of a follower: the follower has all records before the offset
// o.From. If more records are committed as a result, their producers are answered at once. Waiting
// fetches that must be woken are added to the list o.Wakes.
func (p *Partition) recordFetch(log *partlog.Log, o *ReadOptions) error {
	x := p.conditions()
	if !p.lockUnlessStalled() {
		return errDiskHangs
	}
	if err := p.core.role.checkEpoch(o.CurrentEpoch); err != nil { // the logs were compared before an election
		p.mu.Unlock()
		return err
	}
	if p.core.cannotVerifyStart(o) && o.From > log.StartOffset() {
		p.mu.Unlock()
		return errUnverifiedStart
	}
	_, ok := p.core.onFetch(o.Follower, o.From, &x)
	if !ok {
		p.mu.Unlock()
		if o.CurrentEpoch != ids.NoEpoch {
			return ErrUnknownEpoch // as in Kafka: the follower must have newer metadata than this broker
		}
		return ErrNotLeader
	}
	g := p.progressLocked(log, 0, false)
	change := p.core.wantsISRChange(&x)
	var deleted []pendingDeletion
	if len(p.deletions) > 0 {
		deleted = p.takeDeletionsLocked(&x, false)
	}
	p.mu.Unlock()
	for _, d := range deleted {
		d.done(nil)
	}
	if change {
		p.m.reporter.enqueue(p)
	}
	g.completed.complete()
	g.completed = nil
	o.Wakes.add(p, &g)
	return nil
}

// readLimit returns the end offset of the records that a reader may read.
func (p *Partition) readLimit(i Isolation, log *partlog.Log) ids.Offset {
	return limitOf(i, log, p.LastStable(), p.HighWatermark())
}

func limitOf(i Isolation, log *partlog.Log, lastStable, highWatermark ids.Offset) ids.Offset {
	switch i {
	case Committed:
		return max(lastStable, log.StartOffset()) // an open transaction may have begun before the log start
	case LogEnd:
		return log.EndOffset()
	}
	return highWatermark
}

// Moved reports whether a repeated read would return a different result than `res`. This is the case
// if more records are readable, or if this broker no longer serves the read.
func (p *Partition) Moved(o *ReadOptions, res *ReadResult) bool {
	log := p.log.Load()
	if log == nil || p.readLimit(o.Isolation, log) != res.Limit || res.Pending && p.cold.loaded.Load() != res.loaded {
		return true
	}
	op := o.operation()
	if res.WithoutLease {
		op = authority.ReadCommitted
	}
	return p.checkReadable(o, op) != nil
}

// divergence compares the reader's log with this log (KIP-595). It returns the end of their common
// prefix, or noDivergence if the whole log of the reader is a prefix of this log. The reader sends the
// leader epoch of its last record. If this epoch ends in this log at an offset below the reader's
// fetch offset, the logs diverge.
func (r role) divergence(log *partlog.Log, o ReadOptions, start ids.Offset) (ids.OffsetAndEpoch, error) {
	end := r.endOfEpoch(log, o.LastFetchedEpoch)
	if end.Offset == ids.NoOffset || end.Epoch == ids.NoEpoch {
		return noDivergence, fmt.Errorf("%w: epoch %d is unknown", partlog.ErrOffsetOutOfRange, o.LastFetchedEpoch)
	}
	if o.From < start {
		return noDivergence, fmt.Errorf("%w: %d is before the log's start %d", partlog.ErrOffsetOutOfRange, o.From, start)
	}
	if end.Epoch < o.LastFetchedEpoch || end.Offset < o.From {
		return end, nil
	}
	return noDivergence, nil
}

// endOfEpoch returns the latest leader epoch in the log that is not higher than the argument `epoch`.
// It also returns the end offset of this leader epoch. The current leader epoch ends at the log end,
// even if it has no records yet.
func (r role) endOfEpoch(log *partlog.Log, epoch ids.LeaderEpoch) ids.OffsetAndEpoch {
	if r.leads && epoch == r.epoch {
		return ids.OffsetAndEpoch{Offset: log.EndOffset(), Epoch: epoch}
	}
	return log.EndOffsetForEpoch(epoch)
}

// EndOfEpoch returns the result of OffsetForLeaderEpoch.
func (p *Partition) EndOfEpoch(epoch, current ids.LeaderEpoch) (ids.OffsetAndEpoch, error) {
	op := readOfPast(current)
	if epoch > p.Leader().Epoch { // only a successor knows a later epoch
		op = authority.ReportEnd
	}
	if err := cmp.Or(p.May(op, current), p.refusal()); err != nil {
		return noDivergence, err
	}
	log, err := p.integrity.unlessInDoubt(p.opened())
	if err != nil {
		return noDivergence, err
	}
	return p.role.Load().endOfEpoch(log, epoch), nil
}

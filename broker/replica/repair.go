package replica

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/broker/replica/integrity"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/segment"
)

// repairsPerRound is the number of batches after which other partitions get their turn.
const repairsPerRound = 256

var (
	errNotCommitted = errors.New("the missing records are not known to be committed yet")
	errDamagedAgain = errors.New("the batch fails verification again after each repair: if another replica is " +
		"intact and in sync, stop this broker and move the partition's directory away")
)

// repair is one attempt to patch the defects of a log. It carries out what package integrity decides, and holds no lock
// while it reads from other replicas.
type repair struct {
	ctx      context.Context
	p        *Partition
	state    *integrityState
	log      *partlog.Log
	replicas integrity.Replicas
}

// run returns false if a later attempt may succeed.
func (r *repair) run() (done bool) {
	p := r.p
	wasOpen, reg := p.log.Load(), p.m.Image().Topics.Partition(p.TP())
	if reg == nil {
		return true
	}
	r.replicas = integrity.Replicas{Self: p.m.opts.Node, Leader: reg.Leader, All: reg.Replicas, InSync: reg.ISR}
	r.observe()
	done = r.settleLosses()
	r.observe()
	if wasOpen == nil {
		return done
	}
	r.log = wasOpen
	done = r.replaceBatches() && done
	if p.LastStable() < p.HighWatermark() && !p.retired.Load() { // the producer state may have been unreadable, and no append may follow
		if _, err := r.log.ActiveProducers(); err != nil {
			return done && r.log.Defects().Has(defects.Damage) // a full disk may get space again
		}
		p.publishRebuilt(r.log)
	}
	return done
}

// observe looks for holes, because files may also be removed while the broker runs.
func (r *repair) observe() {
	r.p.mu.Lock()
	defer r.p.mu.Unlock()
	if log := r.p.log.Load(); log != nil {
		r.state.observeLocked(log.Defects())
	}
}

func (r *repair) facts() integrity.Replica {
	r.p.mu.Lock()
	defer r.p.mu.Unlock()
	return r.state.factsLocked(r.log)
}

// apply gives the state an event.
func (r *repair) apply(event func(integrity.State, integrity.Replica) integrity.State) {
	r.p.mu.Lock()
	defer r.p.mu.Unlock()
	r.state.storeLocked(event(r.state.load(), r.state.factsLocked(r.log)))
}

func (r *repair) source(need integrity.Need) *copySource {
	peers := r.p.m.newPeerReader(r.p.TopicID(), r.p.TP())
	return &copySource{peerReader: peers, ctx: r.ctx, log: r.log, need: need, replicas: r.replicas}
}

// settleLosses accepts a lost end and fills holes, as far as that is possible now. It returns false if work remains.
func (r *repair) settleLosses() (done bool) {
	p := r.p
	if !r.state.load().HasLacked() || p.retired.Load() || p.m.lacksStoreFor(p.topic.name) {
		return true
	}
	var err error
	if r.log, err = p.opened(); err != nil || p.m.replays() {
		return false
	}
	done = r.acceptLostEnd()
	source := r.source(integrity.MissingSegment)
	defer source.close()
	if err = r.fillHoles(source); err == nil {
		return done
	}
	if r.acceptLostStart() && !r.log.Defects().Has(defects.Hole) {
		return done
	}
	r.holeRemains(err, source.reasons)
	return false
}

// fillHoles copies the segments with holes, as far as other replicas have their records. It returns the first error.
func (r *repair) fillHoles(source *copySource) (first error) {
	facts := r.facts()
	holes := facts.Defects.Of(defects.Hole)
	if len(holes) == 0 {
		return nil
	}
	if !facts.MayCopy(holes[0].To) {
		return errNotCommitted
	}
	if err := r.copyCleanedSegments(source, facts); err != nil {
		return err
	}
	for _, hole := range holes {
		err := errNotCommitted
		facts.HighWatermark = r.p.HighWatermark() // a truncation may lower it
		if facts.MayCopy(hole.To) {
			err = r.log.Refill(hole.Segment, source)
		}
		if err == nil {
			r.p.m.incidents.add(segmentsRefilled, r.p.TP(), int64(hole.To-hole.From))
			r.segmentCopied()
		}
		first = cmp.Or(first, err)
	}
	return first
}

// copyCleanedSegments replaces the segments of a compacted log that integrity.Replica.CopiesWithHoles names.
func (r *repair) copyCleanedSegments(source *copySource, facts integrity.Replica) error {
	disk := r.p.disk()
	if !facts.Compacted || disk == nil {
		return nil
	}
	hasCopy := func(hole defects.Defect) bool {
		_, err := source.Fetch(hole.From)
		return err == nil
	}
	if !slices.ContainsFunc(facts.Defects.Of(defects.Hole), hasCopy) {
		return errNoCopy
	}
	segments, err := r.log.SegmentInfos()
	cleanedEnd := disk.CleanerOffset(r.p.TP())
	for _, s := range slices.Backward(segments) { // each one lowers the cleaner's offset, from which a later attempt continues
		facts.LocalStart, facts.HighWatermark = r.log.LocalStartOffset(), r.p.HighWatermark()
		if s.Active || !facts.CopiesWithHoles(s.Base, s.Next, cleanedEnd) {
			continue
		}
		reasons := source.reasons
		failed := r.log.Refill(s.Base, source)
		nobodyHasIt := errors.Is(failed, errNoCopy) && !source.reasons.Has(integrity.Unreached)
		if failed != nil && !nobodyHasIt {
			return failed
		}
		source.reasons = reasons // they say nothing about the holes
	}
	return err
}

func (r *repair) segmentCopied() {
	r.p.publishRebuilt(r.log)
	r.p.tierChanged()
}

func (r *repair) holeRemains(err error, reasons integrity.NoCopyReasons) {
	failure := integrity.Failure{Cause: causeOf(err), Reasons: reasons, Replicas: r.replicas}
	var effects integrity.Effects
	r.apply(func(s integrity.State, facts integrity.Replica) integrity.State {
		s, effects = s.HoleRemains(facts, failure)
		return s
	})
	if effects.RestartFetcher {
		r.p.m.fetchers.Restart(r.p)
	}
	if effects.ReportNoCopy {
		r.p.m.incidents.add(refillFailed, r.p.TP(), 0, zap.Error(err))
	}
}

func causeOf(err error) integrity.Cause {
	switch {
	case errors.Is(err, errNotCommitted):
		return integrity.NotCommitted
	case errors.Is(err, errNoCopy):
		return integrity.NoCopy
	case errors.Is(err, errDiverged):
		return integrity.Diverged
	case errors.Is(err, segment.ErrCorrupt):
		return integrity.OtherDamage
	}
	return integrity.Failed
}

// acceptLostEnd returns false if it must be called again.
func (r *repair) acceptLostEnd() (done bool) {
	var lost defects.Defect
	var later bool
	r.apply(func(s integrity.State, facts integrity.Replica) integrity.State {
		s, lost, later = s.AcceptLostEnd(facts)
		return s
	})
	if !lost.Empty() {
		r.recordLoss(lost)
	}
	return !later
}

// acceptLostStart reports whether it has moved the log start.
func (r *repair) acceptLostStart() bool {
	p := r.p
	p.mu.Lock()
	lost := r.state.factsLocked(r.log).LostStart()
	moved := !lost.Empty() && p.deleteBeforeLocked(r.log, lost.To) == nil
	p.mu.Unlock()
	if moved {
		r.recordLoss(lost)
		_ = p.m.SaveLogStarts([]ids.TopicPartition{p.TP()}) // an error has taken the directory offline
	}
	return moved
}

// recordLoss logs records that the partition goes on without, and notes them in logdir.LossFile.
func (r *repair) recordLoss(lost defects.Defect) {
	m, tp := r.p.m, r.p.TP()
	m.incidents.add(recordsLost, tp, int64(lost.To-lost.From), zap.Int64("from", int64(lost.From)), zap.Int64("to", int64(lost.To)))
	if d := r.p.disk(); d != nil {
		if err := d.RecordLoss(tp, lost.From, lost.To); err != nil {
			m.log.Error("Cannot save the list of lost records for 'gregor doctor'",
				zap.Stringer("partition", tp), zap.Error(err))
		}
	}
}

// replaceBatches returns false if a later attempt may replace a damaged batch. Each repair may uncover the next one: a bad
// sector has dozens of small batches.
func (r *repair) replaceBatches() (done bool) {
	done = true
	tried := map[ids.Offset]bool{}
	for before := -1; before < len(tried) && len(tried) < repairsPerRound; {
		before = len(tried)
		for _, base := range r.log.DamagedBatches() {
			if tried[base] {
				continue
			}
			tried[base] = true
			err := r.replaceBatch(base)
			r.noteBatch(base, err)
			done = done && (err == nil || r.alone())
		}
	}
	return done
}

func (r *repair) alone() bool { return len(r.replicas.All) < 2 }

// replaceBatch returns nil if the damaged batch at an offset is gone.
func (r *repair) replaceBatch(base ids.Offset) error {
	now := r.p.m.opts.Monotonic
	if !r.state.load().MayReplace(base, now()) {
		return errDamagedAgain
	}
	source := r.source(integrity.DamagedBatch)
	err := source.replaceBatch(base)
	source.close()
	if err == nil {
		r.apply(func(s integrity.State, _ integrity.Replica) integrity.State { return s.BatchCopied(base, now()) })
		r.p.m.log.Warn("A damaged batch was replaced by the copy of another replica",
			zap.Stringer("partition", r.p.TP()), zap.Int64("offset", int64(base)), zap.Int32("broker", int32(source.asked)))
		return nil
	}
	if !slices.Contains(r.log.DamagedBatches(), base) || r.replaceSegment(source.reasons) {
		return nil
	}
	if r.ctx.Err() != nil || !r.facts().GivesUpBatch(base, source.reasons) {
		return err
	}
	r.log.GiveUpRepair(base)
	if r.alone() && r.replaceDeletedAlone(base) {
		return nil
	}
	return err
}

// noteBatch logs only the first failure, because every read begins another attempt.
func (r *repair) noteBatch(base ids.Offset, err error) {
	var firstFailure bool
	r.apply(func(s integrity.State, facts integrity.Replica) integrity.State {
		if err == nil {
			return s.BatchReplaced(facts.Defects)
		}
		s, firstFailure = s.BatchRemains()
		return s
	})
	if firstFailure {
		r.p.m.log.Error("A damaged batch cannot be replaced",
			zap.Stringer("partition", r.p.TP()), zap.Int64("offset", int64(base)), zap.Error(err))
	}
}

// replaceSegment copies the first damaged segment as a whole, if the copy of one batch did not fit. It reports whether it did.
func (r *repair) replaceSegment(reasons integrity.NoCopyReasons) bool {
	base, next := r.log.FirstDamagedSegment()
	if base == next || !r.facts().CopiesDamagedSegment(next, reasons) {
		return false
	}
	source := r.source(integrity.DamagedSegment)
	defer source.close()
	if r.log.Refill(base, source) != nil {
		return false
	}
	r.p.m.log.Warn("A damaged segment was replaced by the copy of another replica",
		zap.Stringer("partition", r.p.TP()), zap.Int64("offset", int64(base)))
	r.segmentCopied()
	r.p.requestRepair() // other segments may be damaged too
	return true
}

// replaceDeletedAlone overwrites a deleted batch of the only replica if its damage hides the producer state. It reports whether it did.
func (r *repair) replaceDeletedAlone(base ids.Offset) bool {
	start := r.log.LocalStartOffset()
	if base >= start {
		return false
	}
	if _, err := r.log.ActiveProducers(); err == nil {
		return false
	}
	// No replica supplies the first batch after the log start. Its offset is enough if an index entry lies between it and the damage.
	return r.log.ReplaceDeleted(base, batch.Empty(start, start+1, ids.NoEpoch, batch.HeaderSize)) == nil
}

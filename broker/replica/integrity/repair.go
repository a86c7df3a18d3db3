package integrity

import (
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
)

// What a replica fetches, by the kind of its defect:
//
//	Damage   the batch. If no copy fits, its whole segment. If nobody has one, readers stop there.
//	Hole     the segment, once it is committed. If nobody has it, a leader moves its log start past a hole at that start,
//	         and readers stop at any other. A tiered log also moves its local start past a hole that remote storage covers,
//	         which needs no decision: see partlog.Log.SetDeletableEnd.
//	LostEnd  nothing: a follower's ordinary fetches bring the records. A leader accepts their loss.

// MayCopy reports whether a segment that ends at an offset may be copied. Only up to the high watermark do all replicas
// have the same history.
func (r Replica) MayCopy(end ids.Offset) bool { return end <= r.HighWatermark }

// CopiesWithHoles reports whether a whole, sealed segment [base, next) is replaced together with the holes, of which there is
// at least one. That holds in a compacted log for the segments that lie before a hole, or were cleaned. One replica may have
// dropped a tombstone whose key is still in the other's segments, so a mixture of both would bring that key back.
func (r Replica) CopiesWithHoles(base, next, cleanedEnd ids.Offset) bool {
	holes := r.Defects.Of(defects.Hole)
	mixes := base < max(holes[len(holes)-1].To, cleanedEnd) && holes.In(base, defects.Hole) == nil
	return r.Compacted && mixes && next > r.LocalStart && r.MayCopy(next)
}

// Cause says why a hole was not filled.
type Cause uint8

const (
	// NotCommitted: see Replica.MayCopy.
	NotCommitted Cause = iota
	// NoCopy: no replica has returned the records. The Reasons say why.
	NoCopy
	// Diverged: see Need.Diverged.
	Diverged
	// OtherDamage: a damaged batch stops the rebuild of the transactions.
	OtherDamage
	// Failed is any other error, such as a full disk or a copy that does not fit into the segment.
	Failed
)

// Failure is the result of an attempt to fill the holes. Another attempt always follows.
type Failure struct {
	Cause    Cause // of the first hole that remains
	Reasons  NoCopyReasons
	Replicas Replicas
}

// Effects are what the caller must do after a Failure.
type Effects struct {
	RestartFetcher bool // MayFetch and ReportsFirstStored have changed
	ReportNoCopy   bool // only the operator can help
}

// HoleRemains is the event of a Failure. It decides who goes on waiting: the follower, and the clients.
func (s State) HoleRemains(r Replica, f Failure) (State, Effects) {
	awaitsRepair := f.Cause == OtherDamage && r.Defects.Has(defects.Damage) && !s.unrepaired
	if f.Cause == NotCommitted || f.Replicas.Leader == ids.NoNode || awaitsRepair {
		return s, Effects{}
	}
	was := s
	// The leader is asked first, so a diverged copy is its own, or shows that it has none.
	leaderHasNoFit := f.Cause == Diverged && !f.Reasons.Has(LeaderUnreached)
	if f.Reasons.Has(LeaderLacks) || leaderHasNoFit {
		s.leaderLacks = true
	}
	awaitsTruncation := f.Cause == Diverged && f.Replicas.Leader != f.Replicas.Self
	awaitsFollowers := f.Cause == NoCopy && !r.Tiered && r.Defects.FirstStored(r.LogStart) > r.LogStart // see LostStart
	if !f.Reasons.Has(Unreached) && !awaitsTruncation && !awaitsFollowers {
		s.noCopy = true
	}
	return s, Effects{RestartFetcher: s.leaderLacks != was.leaderLacks, ReportNoCopy: s.noCopy != was.noCopy}
}

// LostStart returns the records at the start of a leader's log whose loss is accepted: every follower has said that it lacks
// them too. The caller moves the log start past them, so consumers learn of the loss as they do of retention. Remote storage
// may have the records of a tiered topic.
func (r Replica) LostStart() defects.Defect {
	if !r.Leads || r.Tiered {
		return defects.Defect{}
	}
	to := min(r.Defects.FirstStored(r.LogStart), r.HighWatermark)
	for _, f := range r.Followers {
		if !f.Fetched {
			return defects.Defect{}
		}
		to = min(to, f.Start)
	}
	return defects.Defect{Kind: defects.Hole, From: r.LogStart, To: to, Certain: true}
}

// AcceptLostEnd returns the records at the end of the log that are lost, because this replica serves as the leader without
// them. `later` is set if it must be asked again: remote storage may still have them. An election is a new occasion to ask.
func (s State) AcceptLostEnd(r Replica) (_ State, lost defects.Defect, later bool) {
	if s.LostEnd() == 0 || !r.Leads {
		return s, lost, false
	}
	if r.Tiered && !s.MayServe() {
		return s, lost, true
	}
	lost = defects.Defect{Kind: defects.LostEnd, From: max(s.endFrom, r.EpochStart, r.LogStart), To: s.endTo, Certain: true}
	s.endFrom = s.endTo
	return s, lost, false
}

// CopiesDamagedSegment reports whether a sealed segment that ends at an offset is copied as a whole, after no copy of its
// damaged batch was written. A compacted log never is, for the reason in CopiesWithHoles.
func (r Replica) CopiesDamagedSegment(end ids.Offset, reasons NoCopyReasons) bool {
	return reasons.Has(Unfit) && !r.Compacted && r.MayCopy(end)
}

// GivesUpBatch reports whether producers no longer wait for the repair of the batch at an offset: each replica has a
// damaged copy or one that does not fit, or the batch is deleted.
func (r Replica) GivesUpBatch(base ids.Offset, reasons NoCopyReasons) bool {
	return !reasons.Has(Unreached|Lacks) || base < r.LocalStart
}

// replacement describes how often in a row the batch at one offset was replaced.
type replacement struct {
	base  ids.Offset
	times int
	atMs  int64
}

const (
	// promptReplacements is how often in a row one batch is replaced without a pause.
	promptReplacements = 3
	// replacementPauseMs is the least time between its further replacements.
	replacementPauseMs = 60_000
)

// MayReplace reports whether the batch at an offset may be replaced now. If it seems damaged again after each repair, the
// fault is elsewhere, such as in the epochs of its neighbours. Each round would write to the disk and to the server's log.
func (s State) MayReplace(base ids.Offset, nowMs int64) bool {
	last := s.replaced
	return base != last.base || last.times < promptReplacements || nowMs-last.atMs >= replacementPauseMs
}

// BatchCopied is the event that a copy was written over the batch at an offset.
func (s State) BatchCopied(base ids.Offset, nowMs int64) State {
	if base != s.replaced.base {
		s.replaced = replacement{base: base}
	}
	s.replaced.times++
	s.replaced.atMs = nowMs
	return s
}

// BatchReplaced is the event that a damaged batch is gone. The argument has the remaining defects.
func (s State) BatchReplaced(list defects.List) State {
	s.unrepaired = s.unrepaired && list.Has(defects.Damage)
	return s
}

// BatchRemains is the event that a damaged batch was not replaced. It also reports whether this is the first failure in a row.
func (s State) BatchRemains() (_ State, first bool) {
	first = !s.unrepaired
	s.unrepaired = true
	return s, first
}

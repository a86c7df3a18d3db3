package catalog

import (
	"iter"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/hold"
)

// Local is a segment on a replica's disk, with the offsets in [Base, Next).
type Local struct {
	Base, Next ids.Offset
	Size       int64
	Timestamp  int64 // the largest one, in ms; the time of the last write if the records have none
	Arrival    int64 // the time by which the partition had the records, in ms, or a later one
	Undated    bool  // Timestamp was not read, so the segment does not expire by time; see NeededTimestamps
	Incomplete bool  // its file was removed or shortened
}

// isOlder reports whether the segment is known to exceed a time limit. A negative limit means none.
func (s Local) isOlder(limitMs, nowMs int64) bool {
	return limitMs >= 0 && !s.Undated && nowMs-s.Timestamp > limitMs
}

// Replica is the state of a replica that decisions are based on.
type Replica struct {
	Epoch                                 ids.LeaderEpoch // of the present leader
	LogStart, LocalStart, LastStable, End ids.Offset
	Epochs                                []epochs.Entry
	Segments                              []Local // the active one is the last
	LocalMs, LocalBytes                   int64   // the local retention; negative for none
}

// LocallyExpired returns the offset before which local retention would delete all sealed segments, if they were copied. A segment
// with a timestamp in the future counts as expired, because the log goes by its last write. So does everything up to an incomplete
// segment, whose readers need the copy.
func (r *Replica) LocallyExpired(nowMs int64) ids.Offset {
	var size int64
	end := r.LocalStart
	for _, s := range r.Segments {
		if size += s.Size; s.Incomplete {
			end = max(end, s.Next)
		}
	}
	for _, s := range r.Segments[:max(len(r.Segments)-1, 0)] {
		size -= s.Size
		if s.Next > end && (r.LocalBytes < 0 || size < r.LocalBytes) && !r.exceedsLocalMs(s, nowMs) {
			break
		}
		end = max(end, s.Next)
	}
	return end
}

func (r *Replica) exceedsLocalMs(s Local, nowMs int64) bool {
	inFuture := !s.Undated && s.Timestamp > nowMs
	return s.isOlder(r.LocalMs, nowMs) || r.LocalMs >= 0 && inFuture
}

// NeededTimestamps yields the segments whose timestamps the decisions depend on: the oldest ones up to the first that
// has not expired, and the next one to copy. The caller must set each timestamp before it continues. The other segments
// can stay undated, so that a start need not open their files.
func (v *View) NeededTimestamps(r *Replica, copied ids.Offset, p Policy, nowMs int64) iter.Seq[*Local] {
	return func(yield func(*Local) bool) {
		expiredEnd := max(r.LocallyExpired(nowMs), v.Retain(r, p, nowMs))
		backlog := r.Backlog(copied, p, nowMs)
		for i := range r.Segments {
			s := &r.Segments[i]
			mayExpire := i == 0 || s.Base <= expiredEnd
			isNextCopy := backlog.Segments > 0 && s.Base == backlog.Oldest.Base
			if (mayExpire || isNextCopy) && !yield(s) {
				return
			}
			if mayExpire && (r.exceedsLocalMs(*s, nowMs) || s.isOlder(p.RetentionMs, nowMs)) {
				expiredEnd = max(expiredEnd, s.Next)
			}
		}
	}
}

// Without returns a view in which a segment does not count for Copied.
func (v *View) Without(s *Segment) *View {
	return &View{Pieces: v.Pieces, whole: slices.DeleteFunc(slices.Clone(v.whole), func(w *Segment) bool { return w.ID == s.ID })}
}

// Policy has the settings of a topic. A negative limit means none.
type Policy struct {
	RetentionMs, RetentionBytes int64 // over both tiers
	CopyLagMs, CopyLagBytes     int64 // a segment is copied when it reaches either (KIP-1241)
	CopyDisabled                bool
	CountsFromArrival           bool // gregor.retention.from.arrival
	Held                        hold.Set
}

// judge reports whether a part is known to exceed RetentionMs, and whether a hold keeps it nevertheless.
func (p Policy) judge(part Local, nowMs int64) (isTooOld, isHeld bool) {
	nowMs = p.Held.ExpiryTime(nowMs)
	if p.CountsFromArrival {
		part.Timestamp = max(part.Timestamp, part.Arrival)
	}
	isTooOld = part.isOlder(p.RetentionMs, nowMs)
	return isTooOld, isTooOld && p.Held.Keeps(part.Next, nowMs-part.Timestamp)
}

// Copied returns the offset below which the replica's local records are also in finished segments. It is at least the log start.
//
// A segment counts only if all of it belongs to the replica's log. New followers start from the state at the end of a segment,
// which is useless if an unclean election has replaced that end, or can still replace it.
func (v *View) Copied(r *Replica) ids.Offset {
	end := r.LogStart
	for _, s := range v.whole {
		if s.Start > max(end, r.LocalStart) {
			break
		}
		if s.Last < r.End {
			end = max(end, s.Last+1)
		}
	}
	return end
}

// Backlog describes the sealed segments that are not copied yet.
type Backlog struct {
	Segments int
	Bytes    int64
	Oldest   Local // if Segments > 0
	Due      bool  // the policy demands a copy of Oldest
	Stable   bool  // Oldest is below the last stable offset, so it may be copied
}

// Backlog returns what remains to be copied after the offset `copied`. Nothing remains if copying is disabled.
func (r *Replica) Backlog(copied ids.Offset, p Policy, nowMs int64) (b Backlog) {
	if p.CopyDisabled || len(r.Segments) == 0 {
		return b
	}
	active := len(r.Segments) - 1
	for _, s := range r.Segments[:active] {
		if s.Next <= copied || s.Next <= s.Base {
			continue
		}
		if b.Segments == 0 {
			b.Oldest = s
		}
		b.Segments, b.Bytes = b.Segments+1, b.Bytes+s.Size
	}
	if b.Segments > 0 {
		age, after := nowMs-b.Oldest.Timestamp, b.Bytes-b.Oldest.Size+r.Segments[active].Size
		b.Due = p.CopyLagMs >= 0 && (age < 0 || age >= p.CopyLagMs) || p.CopyLagBytes >= 0 && after >= p.CopyLagBytes
		b.Stable = b.Oldest.Next <= r.LastStable
	}
	return b
}

// eachPart calls f for the parts of the log in order, until it returns false. The parts are the pieces below the local start, and
// the local segments, so no offset is in two parts. A piece has the share of its segment's bytes that it has of the offsets.
func (v *View) eachPart(r *Replica, f func(Local) bool) {
	for _, p := range v.From(r.LogStart) {
		part := Local{Base: p.From, Next: min(p.To, r.LocalStart), Size: p.Size, Timestamp: p.MaxTimestamp, Arrival: p.EventTime}
		if part.Next <= max(part.Base, r.LogStart) {
			break
		}
		if has, of := part.Next-part.Base, p.Last+1-p.Start; has < of {
			part.Size = int64(float64(p.Size) * float64(has) / float64(of))
		}
		if part.Timestamp < 0 {
			part.Timestamp = p.EventTime
		}
		if !f(part) {
			return
		}
	}
	for _, s := range r.Segments {
		if s.Next > max(s.Base, r.LogStart) && !f(s) {
			return
		}
	}
}

// Retain returns the log start after the retention by time and size over both tiers. Records that wait for their copy are kept.
func (v *View) Retain(r *Replica, p Policy, nowMs int64) ids.Offset {
	limit := r.LastStable
	if !p.CopyDisabled {
		limit = min(limit, v.Copied(r))
	}
	var size int64
	if p.RetentionBytes >= 0 {
		v.eachPart(r, func(part Local) bool { size += part.Size; return true })
	}
	start := r.LogStart
	v.eachPart(r, func(part Local) bool {
		size -= part.Size
		isTooOld, isHeld := p.judge(part, nowMs)
		expired := isTooOld && !isHeld || p.RetentionBytes >= 0 && size >= p.RetentionBytes
		if !expired || part.Next > limit {
			return false
		}
		start = part.Next
		return true
	})
	return start
}

// HeldBytes returns the size of the parts that exceed the retention by time, and are kept because of Policy.Held.
func (v *View) HeldBytes(r *Replica, p Policy, nowMs int64) (bytes int64) {
	v.eachPart(r, func(part Local) bool {
		isTooOld, isHeld := p.judge(part, nowMs)
		if isHeld {
			bytes += part.Size
		}
		return isTooOld
	})
	return bytes
}

// FirstKept returns the first offset at or after the log start that the replica or a segment of any lineage has. It is
// above the log start if the last leader has deleted segments and ended before its followers learned the new log start.
func (l *Log) FirstKept(r *Replica) ids.Offset {
	first := r.LocalStart
	for _, e := range l.entries() {
		if e.State <= CopyFinished && e.Last >= r.LogStart {
			first = min(first, e.Start)
			break
		}
	}
	return max(first, r.LogStart)
}

// Garbage returns the segments that the leader must delete: those below the log start, those whose deletion has begun, and
// unfinished copies. A segment of another lineage may be the only copy of its records, so it stays until the log start passes it.
//
// An earlier leader may still finish its copy, and replicas then delete their local segments. So an unfinished copy is garbage only if
// finished segments have its records, or if `failed` says that this broker has given it up without trying to finish it.
func (l *Log) Garbage(v *View, r *Replica, failed func(ids.UUID) bool) (out []Entry) {
	copied := v.Copied(r)
	for _, e := range l.entries() {
		garbage := e.State == DeleteStarted || e.State == CopyStarted && failed(e.ID)
		if !garbage && e.LastEpoch() <= r.Epoch { // otherwise a later leader has written it, and this replica's log says nothing about it
			garbage = e.Last < r.LogStart ||
				e.State == CopyStarted && e.Last < copied && e.commonEnd(r.Epochs) > e.Last && v.CoveredUntil(max(e.Start, r.LogStart)) > e.Last
		}
		if garbage {
			out = append(out, *e)
		}
	}
	return out
}

// CoveredUntil returns the first offset at or after `from` that no piece has.
func (v *View) CoveredUntil(from ids.Offset) ids.Offset {
	for _, p := range v.From(from) {
		if p.From > from {
			break
		}
		from = p.To
	}
	return from
}

// EndsBefore reports whether a leader must continue after the newest remote segment, which may be nil. A log with records of
// a later epoch has replaced that segment's lineage, and is kept.
func (r *Replica) EndsBefore(newest *Segment) bool {
	if newest == nil || newest.Last < r.End {
		return false
	}
	return !slices.ContainsFunc(r.Epochs, func(e epochs.Entry) bool { return e.Start < r.End && e.Epoch > newest.LastEpoch() })
}

// Hides reports whether the log has other records than a segment at its offsets, or will get them.
func (r *Replica) Hides(s *Segment) bool {
	if s.Last < r.LogStart || len(s.Epochs) == 0 {
		return false
	}
	return !r.restoredAfter(s.LastEpoch()) && (s.Last >= r.End || s.commonEnd(r.Epochs) <= s.Last)
}

// restoredAfter reports whether the topic was restored after a leader epoch. The restore has then left out unknown segments of that epoch
// on purpose. It shows as one step of the epochs. A larger step is a recovery of the quorum, and may or may not include a restore.
func (r *Replica) restoredAfter(epoch ids.LeaderEpoch) bool {
	for _, e := range append(slices.Clip(r.Epochs), epochs.Entry{Epoch: r.Epoch}) {
		if step := e.Epoch - epoch; step >= RestoreEpochMargin && step < ids.RecoveryEpochGap {
			return true
		}
		epoch = max(epoch, e.Epoch)
	}
	return false
}

// Object describes the objects of a segment that a listing of the store has found.
type Object struct {
	ID       ids.UUID
	Start    ids.Offset
	Next     ids.Offset // the offset after the segment; 0 if that is unknown
	Modified int64      // ms
	Uploaded bool       // the upload has ended, though objects may have been lost since
}

// Recorded reports whether this catalog must have had the records of objects that were written at the given time.
func (c *Catalog) Recorded(modifiedMs int64) bool {
	return !c.Incomplete && c.Next > 0 && modifiedMs > c.Since
}

// Orphan reports whether old objects without a record may be removed. An uploaded segment must end below the log start. Other
// objects may be a segment that has lost its manifest. Their end is unknown, so the log must have all offsets from their start on.
func (c *Catalog) Orphan(p ids.TopicIDPartition, o Object, r *Replica, v *View) bool {
	switch {
	case c.Log(p).State(o.ID) != DeleteFinished || !c.Recorded(o.Modified):
		return false
	case o.Uploaded:
		return o.Next > 0 && o.Next <= r.LogStart
	case o.Start >= r.LogStart && c.Log(p).HasRestored(): // the restored log may have other records at these offsets
		return false
	}
	covered := v.CoveredUntil(max(o.Start, r.LogStart))
	return covered > o.Start && covered >= r.LocalStart
}

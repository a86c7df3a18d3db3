package window

import (
	"math"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// In a group with options, records may wait while later ones are processed. Settings.MaxRecords then limits
// only the acquired and claimed records, and the window may cover any number of finished ones.
//
// Such a window needs less than 8 MiB for its unfinished records.

// maxUnfinished limits the unfinished records of such a window. There can be a finished run after each of them, and
// maxUnmerged more batches in the stored state. A snapshot needs 20 bytes for each, and must fit into a batch of 1 MiB.
const (
	maxUnfinished = 20_000
	maxUnmerged   = 4_000
)

// limits returns the number of records that may still be locked, and the offset up to which records may be acquired.
func (w *Window) limits(s *Settings) (locks, end ids.Offset) {
	locks, room := ids.Offset(s.MaxRecords), ids.Offset(maxUnfinished)
	for i := range w.runs {
		switch n := w.endOf(i) - w.runs[i].first; w.runs[i].state {
		case acquired, claimed:
			if room -= n; w.runs[i].member != unknownMember {
				locks -= n
			}
		case available, delayed:
			room -= n
		case archiving:
			room-- // the run is not split again
		}
	}
	end = w.end + max(0, room)
	if s.Parks() && w.parked != nil {
		end = w.parked.end
	}
	if room < 0 {
		end = min(end, w.innerEnd(end))
	}
	return locks, end
}

// isUntouched reports whether the records are available, and were never delivered.
func (r *record) isUntouched() bool { return r.free() && r.deliveries == 0 }

// weight returns the number of unfinished runs that the window can get, unless untouched records are acquired.
func (w *Window) weight() ids.Offset {
	if w.parked != nil {
		return w.weightBefore(w.parked.end)
	}
	return w.weightBefore(w.end)
}

func (w *Window) weightBefore(end ids.Offset) (n ids.Offset) {
	for i := 0; i < len(w.runs) && w.runs[i].first < end; i++ {
		if r := &w.runs[i]; r.isUntouched() || r.state == archiving {
			n++
		} else if !r.finished() {
			n += w.endOf(i) - r.first
		}
	}
	return n
}

// innerEnd limits a window that contains more than maxUnfinished records, because a redrive may return any number.
// The result is `end`, or the first untouched record for which there is no room.
func (w *Window) innerEnd(end ids.Offset) ids.Offset {
	room, isFirst := maxUnfinished-w.weightBefore(end), true
	for i := 0; i < len(w.runs) && w.runs[i].first < end; i++ {
		r := &w.runs[i]
		if n := w.endOf(i) - r.first; r.isUntouched() && n > 1 {
			if isFirst { // no earlier record would make room
				room = max(room, refillRecords/2)
			}
			if room+1 < n {
				return r.first + max(0, room+1)
			}
			room -= n - 1
		}
		isFirst = isFirst && r.state >= archiving
	}
	return end
}

// nextReady is Next for a group with options.
func (w *Window) nextReady(count int32, round Round, s *Settings) (from, to ids.Offset) {
	locks, end := w.limits(s)
	if locks <= 0 {
		return w.end, w.end
	}
	// A response has all batches between its first and its last record, so they must not be far apart.
	q := selection{
		from: w.Start(), to: end, round: round, left: min(locks, ids.Offset(count)), span: ids.Offset(s.MaxRecords),
		keys: w.keysPerMember(count, s), perKey: s.PerKey,
	}
	ready := w.ready(q, s)
	if len(ready) > 0 {
		return ready[0].First, ready[len(ready)-1].Last + 1
	}
	if s.Order == ByKey && round.includes(FirstRound) {
		w.extend(min(end, w.index.end), record{}) // these records are blocked, and MissingKeys continues after them
	}
	return w.end, w.end
}

// selection collects records that a member may acquire.
type selection struct {
	from, to ids.Offset // only records in [from, to) are collected
	round    Round      // the records of other rounds wait
	left     ids.Offset // number of records that are still wanted
	span     ids.Offset // largest distance from the first collected record
	keys     int        // number of different keys that are still wanted
	// perKey limits the records of one key. A record that was delivered before is then the only one of its key, so that
	// the others do not use up their deliveries with it. 0 turns both rules off.
	perKey int32
	ranges []Range
}

// everything returns a selection of all records in [from, to).
func everything(from, to ids.Offset) selection {
	return selection{from: from, to: to, round: AnyRound, left: math.MaxInt64, span: math.MaxInt64, keys: math.MaxInt}
}

func (q *selection) add(from, to ids.Offset) {
	if len(q.ranges) == 0 && from < to && q.to-from > q.span {
		q.to = from + q.span
	}
	n := min(min(to, q.to)-from, q.left)
	if n <= 0 {
		return
	}
	q.left -= n
	if i := len(q.ranges) - 1; i >= 0 && q.ranges[i].Last+1 == from {
		q.ranges[i].Last += n
		return
	}
	q.ranges = append(q.ranges, Range{from, from + n - 1})
}

func (q *selection) wants(off ids.Offset) bool { return q.left > 0 && off < q.to }

// ready returns the records that a member may acquire now, which may be after the end of the window. The member may
// leave out records only at the end of the result. The result is valid until the next call. With ByKey, the caller has
// called markBusyKeys.
func (w *Window) ready(q selection, s *Settings) []Range {
	q.ranges = w.scratch[:0]
	if s.Order == ByPartition && w.Busy() {
		return nil
	}
	oneKey := s.Order == ByPartition && q.perKey > 0
	if oneKey {
		q.left = min(q.left, ids.Offset(q.perKey))
	}
	var keys []Key
	if s.Order == ByKey {
		q.to, keys = min(q.to, w.index.end), w.index.keys
		if from, to := w.MissingRunningKeys(); from < to {
			return nil
		}
	}
	if !q.round.includes(FirstRound) {
		q.to = min(q.to, w.end)
	}
	for i := 0; i <= len(w.runs); i++ {
		from, to, st, round := w.end, q.to, available, FirstRound
		if i < len(w.runs) {
			from, to, st, round = w.runs[i].first, w.endOf(i), w.runs[i].state, w.runs[i].round(s)
		}
		retry := round != FirstRound
		if !q.wants(from) {
			break
		}
		if st >= archiving {
			continue
		}
		first := to // the records of the run before this offset wait
		if st == available && q.round.includes(round) {
			first = min(max(from, q.from), to)
		}
		if s.Order == ByPartition && first > from || oneKey && retry && len(q.ranges) > 0 {
			break
		}
		if oneKey && retry {
			q.left = 1
		}
		keys = w.index.collect(&q, keys, first, to, retry)
	}
	w.scratch = q.ranges
	return q.ranges
}

// Busy reports whether a member or a transaction has a record.
func (w *Window) Busy() bool {
	for i := range w.runs {
		if w.runs[i].busy() {
			return true
		}
	}
	return false
}

// prepare chooses the records that an acquisition may take from the batches before the offset `to`.
func (a *acquisition) prepare(to ids.Offset) {
	locks, end := a.w.limits(a.s)
	q := everything(a.pos, min(to, end))
	q.round, q.keys, q.perKey = a.Round, a.w.keysPerMember(a.MaxRecords, a.s), a.s.PerKey
	if a.left = min(a.left, locks); a.left > 0 {
		a.ready = a.w.ready(q, a.s)
	}
}

// acquireReady acquires the chosen records up to the end of a record batch, and passes over the others.
func (a *acquisition) acquireReady(to ids.Offset) {
	for len(a.ready) > 0 && a.ready[0].First < to && !a.done {
		g := a.ready[0]
		if end := min(to, g.Last+1); a.pos < end {
			a.pos = max(a.pos, g.First)
			end = min(end, a.pos+a.left)
			a.w.extend(end, record{})
			a.acquire(end)
		}
		if g.Last >= to {
			break
		}
		a.ready = a.ready[1:]
	}
	a.pos, a.done = max(a.pos, to), a.done || len(a.ready) == 0
}

// mergeOvertaken is the part of Merge for the finished records after records that wait. It does nothing while they are
// few, because Count cannot tell afterwards which of them were archived.
func (w *Window) mergeOvertaken(out *changes) {
	if w.unmerged() <= maxUnmerged {
		return
	}
	for i := range w.runs {
		if w.isUnmerged(i) {
			out.add(w.runs[i].first, w.endOf(i), acknowledged, math.MaxInt16)
			w.runs[i].record = record{state: acknowledged, next: acknowledged, merged: true}
		}
	}
	w.settle()
}

func (w *Window) isUnmerged(i int) bool {
	return w.runs[i].finished() && !w.runs[i].merged && w.runs[i].first >= w.front
}

// unmerged counts the finished records that may each have a stored batch.
func (w *Window) unmerged() (n ids.Offset) {
	for i := range w.runs {
		if w.isUnmerged(i) {
			n += w.endOf(i) - w.runs[i].first
		}
	}
	return n
}

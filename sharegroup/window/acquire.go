package window

import (
	"math"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
)

// Batch is a record batch in the log, or a part of one.
type Batch struct {
	First, Last ids.Offset
	Aborted     bool            // the group does not read this batch, because its transaction was aborted or it has no records
	GiveUp      jobformat.Cause // why the records get a dead letter instead of a delivery; Unknown if they do not
	WaitMs      int64           // until the records are due
}

// Request is a member's request for records.
type Request struct {
	Member     string
	MaxRecords int32
	// If Exact is true, at most MaxRecords records are acquired (ShareAcquireMode record_limit, KIP-1206).
	// If Exact is false, the last record batch is acquired completely, even if there are then more than
	// MaxRecords records. In a group with options, every request is exact.
	Exact bool
	// Round selects the records in a group with options.
	Round Round
	// If Peek is true, nothing is locked. The next record that the member could get is in the window afterwards.
	Peek bool
	// BatchSize limits the number of records in one element of type Acquired. When an element has at least
	// BatchSize records, the next record batch begins a new element.
	BatchSize int32
	Now       int64 // ms
}

// Acquired is a range of records that a member has acquired.
type Acquired struct {
	First, Last ids.Offset
	Deliveries  int16
}

// Next returns the range of offsets that a member must read to acquire up to count records. The range
// is empty if no record can be acquired until another record is released or finished.
func (w *Window) Next(count int32, round Round, s *Settings) (from, to ids.Offset) {
	if s.Paused {
		return w.end, w.end
	}
	if s.HasOptions() {
		w.overtaken = true
		return w.nextReady(count, round, s)
	}
	from, to = ids.NoOffset, ids.NoOffset
	left := ids.Offset(count)
	for i := range w.runs {
		if !w.runs[i].free() {
			continue
		}
		if from == ids.NoOffset {
			from = w.runs[i].first
		}
		to = min(w.endOf(i), w.runs[i].first+left)
		if left -= to - w.runs[i].first; left <= 0 {
			return from, to
		}
	}
	if room := w.room(s); room > 0 {
		to = w.end + min(left, room)
	}
	if from == ids.NoOffset {
		from = w.end
	}
	return from, max(from, to)
}

// room returns the number of records that may still be added to the window.
func (w *Window) room(s *Settings) ids.Offset {
	return ids.Offset(s.MaxRecords) - (w.end - w.front)
}

// LockedAt returns the time, in ms, at which the member has last acquired or renewed one of its locked
// records. ok is false if the member has no locked records.
func (w *Window) LockedAt(member string, s *Settings) (ms int64, ok bool) {
	for i := range w.runs {
		if r := &w.runs[i]; r.locked() && r.member == member {
			ms, ok = max(ms, r.deadline-s.LockMs), true
		}
	}
	return ms, ok
}

// MembersSince returns the members that have locked records with this leader from a time on, in ms, and whose answers are not
// stored yet. A member may be listed several times.
func (w *Window) MembersSince(ms int64, s *Settings) (members []string) {
	for i := range w.runs {
		r := &w.runs[i]
		isInherited := r.member == unknownMember || (r.long() && r.unconfirmed)
		if r.state == acquired && !isInherited && r.deadline-s.LockMs >= ms {
			members = append(members, r.member)
		}
	}
	return members
}

// Acquire locks available records for a member. The caller has called Next, and has read the record
// batches in the returned range. The parameter `from` is the start of this range. If no batch contains
// an offset, compaction has removed the record. Acquire archives such records and the records of
// aborted batches. The result `skipped` contains these changes.
func (w *Window) Acquire(r *Request, s *Settings, from ids.Offset, batches []Batch) (got []Acquired, skipped []deliverystate.Batch) {
	a := acquisition{Request: *r, w: w, s: s, pos: max(from, w.Start()), left: ids.Offset(r.MaxRecords)}
	if s.HasOptions() {
		a.Exact = true
		a.prepare(batches[len(batches)-1].Last + 1)
	}
	for _, b := range Exempt(batches, w.retried.Spans) {
		a.skip(b.First, jobformat.Unknown)
		if b.Aborted || b.GiveUp != jobformat.Unknown {
			a.skip(b.Last+1, b.GiveUp)
			continue
		}
		if s.HasOptions() {
			a.acquireReady(b.Last + 1)
		} else {
			a.acquire(b.Last + 1)
		}
		if a.done || a.left <= 0 {
			break
		}
		if n := len(a.got); n > 0 && !a.Exact {
			a.full = a.got[n-1].Last-a.got[n-1].First+1 >= ids.Offset(r.BatchSize)
		}
	}
	for _, g := range a.got {
		if g.Deliveries == 1 {
			runs := w.runsBetween(g.First, g.Last+1)
			for i := range runs {
				runs[i].batch = int32(g.Last - g.First + 1)
			}
		}
	}
	w.retried.prune(&w.runList)
	w.settle()
	return a.got, a.skipped
}

// acquisition is the state of one call of Acquire.
type acquisition struct {
	Request
	w       *Window
	s       *Settings
	pos     ids.Offset // the records before this offset were handled
	left    ids.Offset // number of records that are still wanted
	done    bool       // no more records may be acquired
	group   ids.Offset // if greater than 0, this call may acquire at most this many more records; see acquisition.limit
	got     []Acquired
	full    bool // the last element of the result got has BatchSize records
	skipped changes
	ready   []Range // with options: the records that may still be acquired
}

// skip archives the available records from a.pos up to an offset, which is exclusive. Only records with a cause get a
// dead letter.
func (a *acquisition) skip(to ids.Offset, why jobformat.Cause) {
	if to <= a.pos {
		return
	}
	if a.w.unavailable(a.pos, to) {
		a.pos = to
		return
	}
	a.w.extend(to, record{})
	runs := a.w.runsBetween(a.pos, to)
	for i := range runs {
		if !runs[i].free() {
			continue
		}
		end := to
		if i+1 < len(runs) {
			end = runs[i+1].first
		}
		next := archived
		if why != jobformat.Unknown {
			next = runs[i].giveUp(why, a.s)
		}
		a.skipped.add(runs[i].first, end, next, runs[i].storedCount(next))
		a.w.givenUp.add(&runs[i], end, next)
		runs[i].setState(next)
	}
	a.pos = to
}

// acquire acquires the available records from a.pos up to the end of a record batch.
func (a *acquisition) acquire(to ids.Offset) {
	for a.pos < to && !a.done {
		if a.pos >= a.w.end {
			a.acquireNew(to)
			return
		}
		i := a.w.find(a.pos)
		end := min(to, a.w.endOf(i))
		if r := a.w.runs[i].record; r.free() {
			n, last := a.limit(&r, end-a.pos)
			if end = a.pos + n; n > 0 {
				a.lock(end, r)
			}
			a.done = last || a.Exact && a.left <= 0
		}
		a.pos = end
	}
}

// acquireNew acquires records that are not in the window yet.
func (a *acquisition) acquireNew(to ids.Offset) {
	room := a.w.room(a.s)
	if a.done = room <= 0 || a.group > 0; a.done {
		return
	}
	if a.Exact {
		a.done = to > a.pos+room // the rest of the batch must not be taken for a gap before the next batch
		to = min(to, a.pos+min(a.left, room))
	}
	a.w.extend(to, record{})
	a.lock(to, record{})
	a.pos = to
}

// limit returns how many of n available records may be acquired. All these records have the state r.
// The result `last` is true if no other records may be acquired after them. As in Kafka, a member gets
// fewer records at once if these records were already delivered often. If the delivery limit is at
// least 3, each record is delivered alone in its last delivery. If one record makes its consumers
// fail, the other records can thus be processed before they reach the delivery limit.
func (a *acquisition) limit(r *record, n ids.Offset) (_ ids.Offset, last bool) {
	if a.Exact {
		n = min(n, a.left)
	}
	if a.Peek {
		return 0, true
	}
	if a.s.HasOptions() {
		return n, false // the caller has applied Settings.PollSize
	}
	most := a.s.MaxDeliveries
	slow := max(2, (most+1)/2)
	final := most > 2 && r.deliveries >= most-1
	switch {
	case a.group > 0 && !final: // the limit that was set for the previous records is not reached yet, and also applies to these records
	case r.deliveries < slow:
		return n, false
	case len(a.got) > 0:
		return 0, true
	case final:
		a.group = 1
	default:
		a.group = max(1, ids.Offset(r.batch>>min(r.deliveries-slow+1, 31)))
	}
	n = min(n, a.group)
	a.group -= n
	return n, a.group == 0
}

// lock acquires the records in [a.pos, to), which have the state r.
func (a *acquisition) lock(to ids.Offset, r record) {
	// A record can exceed the delivery limit, and the highest count is reserved for Merge.
	r.deliveries, r.unconfirmed = min(r.counted(), math.MaxInt16-2)+1, a.s.KeepsLocks()
	r.member, r.deadline, r.state, r.next = a.Member, a.Now+a.s.LockMs, acquired, acquired
	runs := a.w.runsBetween(a.pos, to)
	for i := range runs {
		runs[i].record = r
	}
	a.left -= to - a.pos
	if n := len(a.got); n > 0 && !a.full {
		if l := &a.got[n-1]; l.Last+1 == a.pos && l.Deliveries == r.deliveries {
			l.Last = to - 1
			return
		}
	}
	a.got, a.full = append(a.got, Acquired{a.pos, to - 1, r.deliveries}), false
}

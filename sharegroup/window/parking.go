package window

import (
	"math"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// A group with Schedule.ByHeader and without an order reads the time of each record before the record can be acquired.
// A record that must wait is parked: it moves to a timetable, and its offset joins the finished ones around it in an
// implied run. Fetches and acknowledgements therefore do not see it. Parked records return in the order of their times,
// so one mark separates them from all others, and only this mark is stored (checkpoint.go).
//
// Limits:
//   - A new leader reads the log again from the oldest parked record on. New records wait only for the last part of
//     this read, about 24,000 records at most. Records that retention deletes before this read count as one.
//   - One fetch gets records from at most share.partition.max.record.locks neighbouring offsets, so due records that
//     are far apart come in small polls.
//   - If the cluster's time is set back, new records for the repeated time are not parked, and count towards
//     maxUnfinished.

const (
	// MaxParked limits the parked records of a window.
	MaxParked = 2_000_000
	// refillRecords is how many records return at once, and how many new ones become available with them. Members get all of
	// them before the next ones, so that a backlog of either kind does not hold back the other.
	refillRecords = 2000
	// maxExceptions limits parking.exceptions, each of which needs a stored batch. A third of them may be used to pass
	// over finished runs of at least longRun records without reading them.
	maxExceptions = 15_000
	longRun       = 4096
)

// parking is the state of a window that parks records. Each record before `end` whose time is after `mark` is in the
// timetable, in `exceptions` or in `unread`. All records in the timetable are after `mark`.
type parking struct {
	timetable
	end ids.Offset // the times of the records from here on were never read
	reading
	exceptions []exception
	unread     deliverystate.Range // the part of a loaded checkpoint whose times must be read again; `mark` stays until then
	clockMs    int64               // the system time minus the time of locks

	unstored int  // records that were parked since the last checkpoint
	partial  bool // the stored batches may lack finished records
}

// reading says which records before parking.end wait, by their times.
type reading struct {
	mark deliverystate.Due
	// fullFrom is the offset from which all spellings of a time count. It is math.MaxInt64 until a record needs that, so
	// that the checkpoints of other groups keep their short form.
	fullFrom ids.Offset
}

// waits returns the time that counts for a record, and reports whether it is after the mark.
func (r reading) waits(t Time) (deliverystate.Due, bool) {
	if t.Offset < r.fullFrom {
		t.Ms = t.CanonicalMs
	}
	return t.Due, t.After(r.mark)
}

// loadParking returns the state for a checkpoint of a window that begins at an offset.
func loadParking(c deliverystate.Checkpoint, start ids.Offset) *parking {
	p := &parking{end: c.Limit(), reading: reading{c.Mark, math.MaxInt64}, partial: true}
	p.unread = deliverystate.Range{From: start, To: p.end}
	if c.FullEnd > 0 {
		p.fullFrom = c.End
	}
	return p
}

// exception is a range with records that are after the mark but not parked, such as a cancelled job.
type exception struct {
	Range
	latest deliverystate.Due
}

// impliedRecord is the state of the offsets that are finished unless they are parked.
var impliedRecord = record{state: acknowledged, next: acknowledged, merged: true, implied: true}

// Parks reports whether new records that wait for the time in their header are parked. With an order they stay in the
// window, because they hold back their keys.
func (s *Settings) Parks() bool { return s.Schedule.ByHeader && s.Order == Unordered }

// HasParked reports whether records are parked, or may be.
func (w *Window) HasParked() bool { return w.parked.firstOffset() != math.MaxInt64 }

// firstOffset returns the first offset that may be parked, or math.MaxInt64. p may be nil.
func (p *parking) firstOffset() ids.Offset {
	first := ids.Offset(math.MaxInt64)
	if p != nil && p.count > 0 {
		first = p.pages[0].records[0].Offset
	}
	if p != nil && p.loading() {
		first = min(first, p.unread.From)
	}
	return first
}

// size returns the number of records in the timetable. p may be nil.
func (p *parking) size() int64 {
	if p == nil {
		return 0
	}
	return int64(p.count)
}

func (p *parking) loading() bool { return p.unread.From < p.unread.To }

// mayContain reports whether a record in [from, to), which is a part of an implied run, may be parked.
func (p *parking) mayContain(from, to ids.Offset) bool {
	_, found := p.first(from, to)
	return found || max(from, p.unread.From) < min(to, p.unread.To)
}

// Refill is the work of one round, in which the caller gives the times of these ranges to AddTimes. Both may be empty.
type Refill struct {
	Old, New deliverystate.Range
	Returned bool // parked records have become available
}

// Unpark begins a round: it makes the parked records available that are due. The parameter `systemMs` is the time since
// 1970, and `now` is the time of locks. No other round or acquisition may run at the same time.
func (w *Window) Unpark(s *Settings, systemMs, now int64) (r Refill) {
	if w.parked != nil && !w.HasParked() && (!s.Parks() || w.parked.mark.Ms > systemMs) {
		w.endParking() // a mark in the future would keep records from being parked
	}
	if w.parked == nil && !s.Parks() {
		return r
	}
	if w.parked == nil {
		w.parked, w.overtaken = &parking{reading: reading{fullFrom: math.MaxInt64}}, true
	}
	p := w.parked
	p.clockMs, p.end = systemMs-now, p.passFinished(&w.runList, p.end, w.end)
	if p.loading() {
		p.unread.From = p.passFinished(&w.runList, p.unread.From, p.unread.To)
		r.Old = deliverystate.Range{From: p.unread.From, To: min(p.unread.To, p.unread.From+MaxKeys)}
	}
	isLeftOver := func(r run) bool { return r.free() && r.deliveries == 0 && r.first < p.end }
	if s.Order == Unordered && slices.ContainsFunc(w.runs, isLeftOver) {
		return r
	}
	if r.Returned = p.unparkDue(&w.runList, s, systemMs); r.Returned {
		w.ForgetKeys() // the order was set after these records were parked
	}
	if s.Parks() && !w.Full(s) {
		r.New = deliverystate.Range{From: p.end, To: p.end + refillRecords}
	}
	return r
}

// endParking is called when no record is parked, so that all implied runs are finished.
func (w *Window) endParking() {
	for i := range w.runs {
		if r := &w.runs[i]; r.implied {
			r.setState(acknowledged)
		}
	}
	w.parked = nil
	w.settle()
}

// unparkDue makes due records available, moves the mark after them, and reports whether there were any.
func (p *parking) unparkDue(l *runList, s *Settings, systemMs int64) (returned bool) {
	room, _ := p.room(l, s)
	for room = min(room, refillRecords); p.count > 0 && (p.earliest.Ms <= systemMs || !s.Schedule.ByHeader); room-- {
		if room <= 0 || p.loading() && len(p.exceptions) >= maxExceptions {
			return returned
		}
		if !p.loading() {
			p.mark = p.earliest
		}
		p.unpark(l, p.earliest)
		returned = true
	}
	if now := (deliverystate.Due{Ms: systemMs, Offset: math.MaxInt64}); !p.loading() && now.After(p.mark) {
		p.mark = now
	}
	return returned
}

// unpark makes a parked record available.
func (p *parking) unpark(l *runList, d deliverystate.Due) *run {
	if p.remove(d.Offset, d.Offset+1); d.After(p.mark) {
		p.exceptions = append(p.exceptions, exception{Range{d.Offset, d.Offset}, d})
	}
	r := &l.runsBetween(d.Offset, d.Offset+1)[0]
	r.record = record{}
	return r
}

// NextParked returns the time of locks at which the next parked record is due.
func (w *Window) NextParked() (ms int64, ok bool) {
	if w.parked.size() == 0 {
		return 0, false
	}
	return w.parked.earliest.Ms - w.parked.clockMs, true
}

// room returns how many more records may be unfinished in the runs before parking.end, and how many may be parked.
func (p *parking) room(l *runList, s *Settings) (unfinished, parked ids.Offset) {
	unfinished = maxUnfinished
	for i := 0; i < len(l.runs) && l.runs[i].first < p.end; i++ {
		if l.runs[i].state == archiving {
			unfinished--
		} else if !l.runs[i].finished() {
			unfinished -= min(l.endOf(i), p.end) - l.runs[i].first
		}
	}
	if p.loading() { // the finished runs in the unread range also need stored batches
		unfinished = min(unfinished, ids.Offset(maxCheckpointBatches+maxUnmerged-len(l.runs)))
	}
	if s.KafkaBrokers {
		return unfinished, unfinished - ids.Offset(p.count)
	}
	return unfinished, ids.Offset(MaxParked - p.count)
}

// passFinished returns the next offset whose time must be read, which is at most `to`.
func (p *parking) passFinished(l *runList, from, to ids.Offset) ids.Offset {
	if from = max(from, l.Start()); from >= to {
		return to
	}
	i := l.find(from)
	end := min(l.endOf(i), to)
	if r := &l.runs[i]; !r.finished() || r.implied || end-from < longRun || len(p.exceptions) >= maxExceptions/3 {
		return from
	}
	p.exceptions = append(p.exceptions, exception{Range{from, end - 1}, deliverystate.Due{Ms: math.MaxInt64}})
	return end
}

// AddTimes takes the records with a time in [from, to), sorted by offset. The offset `from` begins a range of a Refill,
// and `to` may be before or after its end.
func (w *Window) AddTimes(times []Time, from, to ids.Offset, s *Settings) {
	if p := w.parked; from >= p.unread.To {
		p.addNewTimes(&w.runList, times, to, s)
	} else {
		p.unread.From = min(to, p.unread.To)
		for _, t := range times {
			d, waits := p.waits(t)
			if d.Offset >= p.unread.To || !waits {
				continue
			}
			if r := &w.runs[w.find(d.Offset)]; r.implied {
				p.add(d)
			} else {
				p.except(d, r)
			}
		}
	}
	w.settle()
}

// addNewTimes moves parking.end towards `to`, as far as there is room.
func (p *parking) addNewTimes(l *runList, read []Time, to ids.Offset, s *Settings) {
	room, parkable := p.room(l, s)
	room, p.end = min(room, refillRecords), max(p.end, l.Start())
	times := p.newWaiting(read)
	for p.end < to && room > 0 && parkable > 0 {
		for len(times) > 0 && times[0].Offset < p.end {
			times = times[1:]
		}
		next, timed := to, len(times) > 0 && times[0].Offset == p.end
		if len(times) > 0 {
			next = max(times[0].Offset, p.end+1)
		}
		l.extend(min(next, p.end+room), record{})
		i := l.find(p.end)
		r := &l.runs[i]
		if next = min(next, l.endOf(i)); timed && r.deliveries == 0 && r.state <= delayed {
			p.park(l, times[0], i)
			p.end, parkable = next, parkable-1
			continue
		}
		if timed {
			p.except(times[0], r)
		}
		if !r.finished() {
			next = min(next, p.end+room)
			room -= next - p.end
		}
		p.end = next
	}
}

// newWaiting returns the records from parking.end on that are after the mark. It sets fullFrom if one of them needs that.
func (p *parking) newWaiting(times []Time) (out []deliverystate.Due) {
	for _, t := range times {
		if t.Offset < p.end {
			continue
		}
		if t.Ms != t.CanonicalMs && t.After(p.mark) {
			p.fullFrom = min(p.fullFrom, t.Offset)
		}
		if d, waits := p.waits(t); waits {
			out = append(out, d)
		}
	}
	return out
}

// park parks a record of the i-th run.
func (p *parking) park(l *runList, d deliverystate.Due, i int) {
	p.add(d)
	p.unstored++
	if r := &l.runs[i]; i == 0 || r.first < d.Offset || !l.runs[i-1].implied {
		l.runsBetween(d.Offset, d.Offset+1)[0].record = impliedRecord
	} else if r.first++; r.first == l.endOf(i) {
		l.runs = slices.Delete(l.runs, i, i+1)
	}
}

// except adds a record of the run r to the exceptions.
func (p *parking) except(d deliverystate.Due, r *run) {
	if n := len(p.exceptions); n > 0 && r.finished() {
		if e := &p.exceptions[n-1]; r.first <= e.Last && e.Last < d.Offset {
			if e.Last = d.Offset; d.After(e.latest) {
				e.latest = d
			}
			return
		}
	}
	p.exceptions = append(p.exceptions, exception{Range{d.Offset, d.Offset}, d})
}

// pruneExceptions removes the exceptions that the mark or the start of the window has passed.
func (p *parking) pruneExceptions(l *runList) {
	p.exceptions = slices.DeleteFunc(p.exceptions, func(e exception) bool { return !e.latest.After(p.mark) || e.Last < l.Start() })
}

// truncate is the part of Truncate for parked records. Deleted records that were not read again cannot be counted,
// except the one that has kept the start offset from moving.
func (p *parking) truncate(l *runList, start ids.Offset) (changed bool, lost int64) {
	if p == nil {
		return false, 0
	}
	p.end = max(p.end, start)
	if p.firstOffset() >= start {
		return false, 0
	}
	if lost = int64(p.remove(0, start)); p.loading() && p.unread.From == l.Start() && l.runs[0].implied {
		lost++
	}
	p.unread.From = min(max(p.unread.From, start), p.unread.To)
	return true, lost
}

package window

import (
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/jobformat"
)

// The time of a scheduled record follows from the record and the settings, so it is not stored. A fetch that finds a
// record too early delays it. The fetch after this delay reads the record again, so it is never delivered early.

const (
	// scheduleStepMs rounds times up, so that neighbouring records share a run and a timer.
	scheduleStepMs = 100
)

// Schedule says when records are due. With the zero value they are due at once.
type Schedule struct {
	DelayMs  int32 // gregor.share.delivery.delay.ms
	ByHeader bool  // gregor.share.deliver.at.enable
}

// On reports whether records may have to wait.
func (s Schedule) On() bool { return s != Schedule{} }

// Due returns the time of a record in ms since 1970, or 0 if it has none. `ok` is false if its header cannot be read.
// The last header counts, and replaces the delay.
func (s Schedule) Due(r *batch.Record) (ms int64, ok bool) {
	if s.UsesHeader(r) {
		text, _ := deliverAt(r)
		return jobformat.ParseDue(string(text))
	}
	if s.DelayMs == 0 {
		return 0, true
	}
	return min(r.Timestamp, jobformat.LastDueMs) + int64(s.DelayMs), true
}

// DueWith is like Due for a caller that has the result of HeaderTime. It is negative if the header cannot be read.
func (s Schedule) DueWith(r *batch.Record, t Time) (ms int64) {
	if s.UsesHeader(r) {
		return t.Ms
	}
	ms, _ = s.Due(r)
	return ms
}

// UsesHeader reports whether the time of a record is the one in its header.
func (s Schedule) UsesHeader(r *batch.Record) bool {
	if !s.ByHeader {
		return false
	}
	_, found := deliverAt(r)
	return found
}

// Time is a record with the time in its header. The results for a record must never change, because stored checkpoints
// depend on them.
type Time struct {
	deliverystate.Due
	// CanonicalMs is the time if only whole milliseconds and RFC 3339 are read, as before deliverystate.Checkpoint.End.
	CanonicalMs int64
}

// noTime is before every mark.
const noTime = -1

// HeaderTime returns the time in the header of a record. The times are negative if it has none that can be read.
func HeaderTime(r *batch.Record) Time {
	t := Time{deliverystate.Due{Ms: noTime, Offset: r.Offset}, noTime}
	text, found := deliverAt(r)
	if !found {
		return t
	}
	if ms, ok := jobformat.ParseCanonicalDue(string(text)); ok {
		t.CanonicalMs = ms
	}
	if t.CanonicalMs >= jobformat.FirstMs {
		t.Ms = t.CanonicalMs
	} else if ms, ok := jobformat.ParseDue(string(text)); ok {
		t.Ms = ms
	}
	return t
}

func deliverAt(r *batch.Record) (text []byte, found bool) {
	for _, h := range slices.Backward(r.Headers) {
		if string(h.Key) == jobformat.DeliverAtHeader {
			return h.Value, true
		}
	}
	return nil, false
}

// Postpone delays the available records that are not due, as far as the window has room. It must be called before Acquire
// with the same batches. It returns the earliest end of these delays in ms, or 0 if there are none.
func (w *Window) Postpone(batches []Batch, s *Settings, now int64) (next int64) {
	_, end := w.limits(s)
	for _, b := range batches {
		if b.WaitMs == 0 || b.First >= end || w.unavailable(b.First, b.Last+1) {
			continue
		}
		to, due := min(b.Last+1, end), (now+b.WaitMs+scheduleStepMs)/scheduleStepMs*scheduleStepMs
		w.extend(to, record{})
		runs := w.runsBetween(b.First, to)
		for i := range runs {
			if r := &runs[i]; r.free() {
				r.state, r.next, r.scheduled, r.deadline = delayed, delayed, true, due
				if next == 0 || due < next {
					next = due
				}
			}
		}
	}
	w.settle()
	return next
}

// Reschedule is called when the Schedule has changed, or the system clock was set. The next fetches then read the scheduled records again.
func (w *Window) Reschedule() {
	for i := range w.runs {
		if r := &w.runs[i]; r.scheduled {
			r.setState(available)
		}
	}
	w.settle()
}

// Full reports whether the window of a group with options has no room for more records.
func (w *Window) Full(s *Settings) bool {
	if s.Parks() && w.parked != nil {
		unfinished, parked := w.parked.room(&w.runList, s)
		return min(unfinished, parked) <= 0
	}
	_, end := w.limits(s)
	return end <= w.end
}

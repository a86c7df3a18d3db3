package window

import (
	"errors"
	"math"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
)

// Errors of Skip and Retry, besides ErrFinished.
var (
	ErrInTransaction = errors.New("an open transaction has claimed the record; wait until it ends ('gregor txn list' shows it)")
	ErrAnswered      = errors.New("a member has just answered for the record; look at it again")
	ErrNotDue        = errors.New("the record is not due, and is never delivered early; skip it and produce it again")
	ErrCancelled     = errors.New("too many skipped records of the partition are not due yet; let the members reject this one when it is due")
	ErrNotBegun      = errors.New("the record was not delivered yet, and is not scheduled; 'gregor share jobs' lists the others")
	ErrFarAhead      = errors.New("20,000 unfinished records are before this one; skip it when the members have finished some of them")
)

// Jobs returns at most `most` of the unfinished records that were delivered or are scheduled, and the number of the others. Stopped
// records come first, and scheduled and then parked ones last, each sorted by offset.
func (w *Window) Jobs(most int, s *Settings, now int64) (out []extensions.Job, more int64) {
	blocks := w.blockedBy(s)
	for rank := range 3 {
		for i := range w.runs {
			r := &w.runs[i]
			if r.state >= archiving || r.deliveries == 0 && !r.scheduled || r.rank(s) != rank {
				continue
			}
			j := r.job(s, now)
			for j.Offset = r.first; j.Offset < w.endOf(i) && len(out) < most; j.Offset++ {
				if j.Blocks = blocks[j.Offset]; s.Order == ByPartition {
					j.Blocks = -1
				}
				out = append(out, j)
			}
			more += int64(w.endOf(i) - j.Offset)
		}
	}
	more += w.parked.size()
	for from := w.Start(); w.parked != nil && len(out) < most; more-- {
		d, found := w.parked.first(from, w.end)
		if !found {
			break
		}
		j := (&record{scheduled: true, deadline: d.Ms - w.parked.clockMs}).job(s, now)
		j.Offset, from = d.Offset, d.Offset+1
		out = append(out, j)
	}
	return out, more
}

func (r *record) rank(s *Settings) int {
	switch {
	case r.scheduled:
		return 2
	case r.state == delayed && r.stopped(s):
		return 0
	}
	return 1
}

func (r *record) job(s *Settings, now int64) extensions.Job {
	j := extensions.Job{State: "available", Deliveries: r.counted(), LeftMs: -1}
	switch {
	case r.state == acquired:
		j.State, j.Member, j.LeftMs = "locked", r.member, max(0, r.lockEnd(s)-now)
	case r.state == claimed:
		j.State = "claimed"
	case r.scheduled:
		j.State, j.LeftMs = "scheduled", min(max(0, r.deadline-now), math.MaxInt64/1_000_000) // it must fit a time.Duration
	case r.state == delayed && r.stopped(s):
		j.State = "stopped"
	case r.state == delayed:
		j.State, j.LeftMs = "delayed", max(0, r.due(s)-now)
	}
	return j
}

// blockedBy returns, for the first unfinished record of each key, the number of later ones.
func (w *Window) blockedBy(s *Settings) map[ids.Offset]int64 {
	if s.Order != ByKey {
		return nil
	}
	w.markBusyKeys(0)
	first, later := map[uint64]ids.Offset{}, map[ids.Offset]int64{}
	for _, k := range w.index.keys {
		if at, ok := first[k.Hash]; ok {
			later[at]++
		} else {
			first[k.Hash] = k.Offset
		}
	}
	return later
}

// movable returns the run of one record that an operator may change. The error for a parked record is ErrNotDue.
func (w *Window) movable(off ids.Offset) (*run, error) {
	if off < w.Start() {
		return nil, ErrFinished
	}
	if off >= w.end {
		return nil, ErrNotBegun
	}
	switch r := &w.runs[w.find(off)]; {
	case r.implied && w.parked.unread.From <= off && off < w.parked.unread.To:
		return nil, ErrNotBegun
	case r.implied && w.parked.mayContain(off, off+1):
		return nil, ErrNotDue
	case r.state >= archiving:
		return nil, ErrFinished
	case r.state == claimed:
		return nil, ErrInTransaction
	case r.storing():
		return nil, ErrAnswered
	case r.deliveries == 0 && !r.scheduled:
		return nil, ErrNotBegun
	}
	return &w.runsBetween(off, off+1)[0], nil
}

// unseenError returns the error for a record that movable refuses with ErrNotBegun. The result is ErrNotDue if the record
// is scheduled. `inLog` is nil if the record is due.
func (w *Window) unseenError(inLog *Waiting) error {
	if inLog == nil {
		return ErrNotBegun
	}
	if unseen := w.Unseen(); !unseen.Has(*inLog) {
		return ErrFinished
	}
	return ErrNotDue
}

// takeScheduled returns a run with only a scheduled record that is parked, or whose time the window lacks.
func (w *Window) takeScheduled(off ids.Offset, inLog *Waiting, s *Settings) (*run, error) {
	p := w.parked
	if p != nil {
		p.pruneExceptions(&w.runList)
	}
	isParked := off < w.end && w.runs[w.find(off)].implied
	if (isParked || s.Parks()) && w.cancelled() >= maxExceptions {
		return nil, ErrCancelled
	}
	if isParked {
		d, found := p.first(off, off+1)
		if !found {
			d, _ = p.waits(inLog.Time)
		}
		return p.unpark(&w.runList, d), nil
	}
	if _, end := w.limits(s); !s.Parks() && off >= end {
		return nil, ErrFarAhead
	}
	w.extend(off+1, record{}) // in a group that parks, the records after parking.end count for no limit
	return &w.runsBetween(off, off+1)[0], nil
}

// cancelled returns an upper bound for parking.exceptions after the times of all records in the window were read.
func (w *Window) cancelled() (n int) {
	read := ids.Offset(0)
	if w.parked != nil {
		n, read = len(w.parked.exceptions), w.parked.end
	}
	for i := len(w.runs) - 1; i >= 0 && w.endOf(i) > read; i-- {
		if !w.runs[i].free() {
			n++
		}
	}
	return n
}

// Skip gives a record up, like a rejection. `inLog` describes the record if it is not due, and is nil otherwise. The caller
// stores the changes and then calls Stored. The record is locked until then, so that its key does not continue before the
// change is stored.
func (w *Window) Skip(off ids.Offset, inLog *Waiting, s *Settings) ([]deliverystate.Batch, error) {
	r, err := w.movable(off)
	if err == ErrNotBegun {
		err = w.unseenError(inLog)
	}
	if err == ErrNotDue {
		r, err = w.takeScheduled(off, inLog, s)
	}
	if err != nil {
		return nil, err
	}
	if w.revoked.add(r); r.state != acquired {
		r.state, r.member, r.deadline, r.unconfirmed, r.scheduled = acquired, unknownMember, 0, true, false
	}
	r.next = r.giveUp(jobformat.Skipped, s)
	var out changes
	out.add(off, off+1, r.next, r.storedCount(r.next))
	return out, nil
}

// Retry ends the lock or the delay of a record at once. A record at the delivery limit gets one more delivery, and so does
// one that is too old. `inLog` is as for Skip.
//
// An election before that delivery ends the exemption from the maximum age.
func (w *Window) Retry(off ids.Offset, inLog *Waiting, s *Settings) ([]deliverystate.Batch, error) {
	r, err := w.movable(off)
	if err == ErrNotBegun {
		err = w.unseenError(inLog)
	}
	if err != nil {
		return nil, err
	}
	if r.scheduled {
		return nil, ErrNotDue
	}
	if s.PerKey <= 1 { // otherwise the member may have later records of the key, which must come again too
		w.revoked.add(r)
	}
	if s.MaxAgeMs > 0 {
		w.retried.add(off)
	}
	if r.state == acquired && w.isExcused(&r.record, s) {
		r.giveBack()
	} else if !r.free() {
		r.setState(available)
	}
	r.member = ""
	var out changes
	out.add(off, off+1, available, r.counted())
	return out, nil
}

// Delayed counts the records that RetryAll makes due.
func (w *Window) Delayed(s *Settings) (d extensions.DelayedJobs) {
	for i := range w.runs {
		r := &w.runs[i]
		switch n := int64(w.endOf(i) - r.first); {
		case r.locked() && r.member == unknownMember:
			d.Inherited += n
		case r.state != delayed || r.scheduled:
		case r.stopped(s):
			d.Stopped += n
		default:
			d.Delayed += n
		}
	}
	return d
}

// RetryAll ends the delays of all records that wait for a retry, and gives the stopped ones one more delivery. Unlike Retry,
// it ends no lock, and exempts no record from the maximum age. Nothing must be stored, because the state has no times.
func (w *Window) RetryAll(s *Settings) extensions.DelayedJobs {
	d := w.Delayed(s)
	for i := range w.runs {
		if r := &w.runs[i]; r.state == delayed && !r.scheduled {
			member := r.member // it may still answer late
			r.setState(available)
			r.member = member
		}
	}
	w.excusesInherited = true
	w.settle()
	return d
}

package backlog

import (
	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
	"github.com/gregorbroker/gregor/storage/segment"
)

const (
	// maxFutureRanges limits future.ranges to 1.5 MiB. The records after it count as due.
	maxFutureRanges = 1 << 16
	// recordsPerStep makes compressed batches count by their records.
	recordsPerStep = 256
)

// future has the records of a backlog that may not be due. Its ranges are never changed, only replaced.
type future struct {
	schedule    window.Schedule
	retentionMs int64
	epoch       int32
	mark        deliverystate.Due
	ranges      []dueRange // the waiting records that are not in timed, by offset
	timed       timed
	expiring    timed      // those of timed that wait longer than the retention
	start, end  ids.Offset // the records in [start, end) were read
}

type dueRange struct {
	deliverystate.Range
	dueMs   int64 // rounded down to seconds, so that neighbouring records share a range
	expires bool  // the records wait longer than the retention
}

// update returns f without the records that have become due, and with the new ones in the ranges, which are not empty.
func (f future) update(s *scanner, q *Query, ranges rangeCursor) future {
	from, to := ranges[0].From, ranges[len(ranges)-1].To
	next := future{schedule: q.Schedule, retentionMs: q.RetentionMs, epoch: q.Epoch, mark: q.Implied.Mark, start: from, end: from}
	sameSettings := f.schedule == q.Schedule && f.retentionMs == q.RetentionMs
	hasMovedOn := f.epoch == q.Epoch && f.start <= from && !f.mark.After(next.mark)
	if sameSettings && hasMovedOn {
		next.end, next.timed = max(from, f.end), f.timed.pruned(q, ranges)
		next.expiring = f.expiring.pruned(q, ranges)
		for _, r := range f.ranges {
			if r.dueMs > q.NowMs && r.To > from {
				next.ranges = append(next.ranges, r)
			}
		}
	}
	s.decode = func(log *segment.Reader) bool {
		h, v, _, err := log.Next()
		s.steps -= int(h.Count) / recordsPerStep
		return err == nil && next.add(replica.SlotsOf(s.partition), v, q, &ranges)
	}
	s.scan(next.end, to, func(b span) { next.end = max(next.end, b.to) })
	return next
}

// add adds the records of a batch, and reports whether there was room. Records that cannot be decoded are due.
func (f *future) add(slots *batch.Slots, v batch.View, q *Query, ranges *rangeCursor) bool {
	it := slots.Scanner(nil)
	defer it.Release()
	if it.Reset(v) != nil {
		return true
	}
	for r := new(batch.Record); it.Next(r); f.end = max(f.end, r.Offset+1) {
		if r.Offset < f.end {
			continue
		}
		if !f.addRecord(r, q, ranges) {
			return false
		}
	}
	return true
}

// addRecord reports whether there was room.
func (f *future) addRecord(r *batch.Record, q *Query, ranges *rangeCursor) bool {
	t := window.HeaderTime(r)
	due := f.schedule.DueWith(r, t)
	expires := q.RetentionMs > 0 && r.Timestamp >= 0 && due-r.Timestamp > q.RetentionMs
	isTimed := t.Ms >= 0 && (r.Offset >= q.Implied.End || t.Ms == t.CanonicalMs) // the checkpoint has read the same time
	if isTimed && q.needsTime(t.Due, ranges) {
		if f.timed.count >= maxTimed || len(f.ranges) == maxFutureRanges {
			return false
		}
		f.timed.add(t.Due)
		if expires {
			f.expiring.add(t.Due)
		}
	}
	if isTimed && f.schedule.ByHeader {
		return true
	}
	next := dueRange{deliverystate.Range{From: r.Offset, To: r.Offset + 1}, due - due%1000, expires}
	switch n := len(f.ranges); {
	case next.dueMs <= q.NowMs:
	case n > 0 && f.ranges[n-1].To == r.Offset && f.ranges[n-1].dueMs == next.dueMs && f.ranges[n-1].expires == expires:
		f.ranges[n-1].To++
	case n == maxFutureRanges:
		return false
	default:
		f.ranges = append(f.ranges, next)
	}
	return true
}

// examine returns what must be added to the number of records in `counted`, which is a part of `ranges`. Records in it that
// are not due are subtracted. Due records outside it are added if the checkpoint says that they are unfinished. The
// outlook's first offset is only that of the records with a time in their header.
func (f future) examine(q *Query, ranges, counted []deliverystate.Range) (correction int64, o extensions.Outlook) {
	waiting, expiring := f.within(counted)
	c := f.timed.tally(q, ranges, counted)
	o = extensions.Outlook{First: c.first, Scheduled: waiting + c.waiting}
	o.Expiring = expiring + f.expiring.tally(q, ranges, counted).waiting
	return c.dueImplied - c.waitingCounted - waiting, o
}

// within counts the records of f.ranges in sorted ranges, and those of them that expire.
func (f future) within(ranges []deliverystate.Range) (all, expiring int64) {
	for own := f.ranges; len(own) > 0 && len(ranges) > 0; {
		n := int64(max(0, min(own[0].To, ranges[0].To)-max(own[0].From, ranges[0].From)))
		all += n
		if own[0].expires {
			expiring += n
		}
		if own[0].To < ranges[0].To {
			own = own[1:]
		} else {
			ranges = ranges[1:]
		}
	}
	return all, expiring
}

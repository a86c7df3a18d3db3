package backlog

import (
	"math"

	"github.com/gregorbroker/gregor/groupcoord/sharestate"
	"github.com/gregorbroker/gregor/protocol/batch"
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
	schedule   window.Schedule
	epoch      int32
	mark       sharestate.Due
	ranges     []dueRange // the records that wait for the delay of the group, by offset
	timed      timed
	start, end ids.Offset // the records in [start, end) were read
}

type dueRange struct {
	sharestate.Range
	dueMs int64 // rounded down to seconds, so that neighbouring records share a range
}

// update returns f without the records that have become due, and with the new ones in the ranges, which are not empty.
func (f future) update(s *scanner, q *Query, ranges rangeCursor) future {
	from, to := ranges[0].From, ranges[len(ranges)-1].To
	next := future{schedule: q.Schedule, epoch: q.Epoch, mark: q.Implied.Mark, start: from, end: from}
	if f.schedule == q.Schedule && f.epoch == q.Epoch && f.start <= from && !f.mark.After(next.mark) {
		next.end, next.timed = max(from, f.end), f.timed.pruned(q, ranges)
		for _, r := range f.ranges {
			if r.dueMs > q.NowMs && r.To > from {
				next.ranges = append(next.ranges, r)
			}
		}
	}
	s.decode = func(log *segment.Reader) bool {
		h, v, _, err := log.Next()
		s.steps -= int(h.Count) / recordsPerStep
		return err == nil && next.add(v, q, &ranges)
	}
	s.scan(next.end, to, func(b span) { next.end = max(next.end, b.to) })
	return next
}

// add adds the records of a batch, and reports whether there was room. Records that cannot be decoded are due.
func (f *future) add(v batch.View, q *Query, ranges *rangeCursor) bool {
	var it batch.Iterator
	defer it.Release()
	if it.Reset(v, math.MaxInt32) != nil {
		return true
	}
	for r := new(batch.Record); it.Next(r); f.end = max(f.end, r.Offset+1) {
		if r.Offset < f.end {
			continue
		}
		ms, hasTime := window.HeaderTime(r)
		if d := (sharestate.Due{Ms: ms, Offset: r.Offset}); hasTime && q.needsTime(d, ranges) {
			if f.timed.count >= maxTimed || len(f.ranges) == maxFutureRanges {
				return false
			}
			f.timed.add(d)
		}
		due, _ := f.schedule.Due(r)
		if hasTime && f.schedule.ByHeader && due == ms {
			continue
		}
		due -= due % 1000
		switch n := len(f.ranges); {
		case due <= q.NowMs:
		case n > 0 && f.ranges[n-1].To == r.Offset && f.ranges[n-1].dueMs == due:
			f.ranges[n-1].To++
		case n == maxFutureRanges:
			return false
		default:
			f.ranges = append(f.ranges, dueRange{sharestate.Range{From: r.Offset, To: r.Offset + 1}, due})
		}
	}
	return true
}

// within counts the records of f.ranges in sorted ranges.
func (f future) within(ranges []sharestate.Range) (n int64) {
	for own := f.ranges; len(own) > 0 && len(ranges) > 0; {
		n += int64(max(0, min(own[0].To, ranges[0].To)-max(own[0].From, ranges[0].From)))
		if own[0].To < ranges[0].To {
			own = own[1:]
		} else {
			ranges = ranges[1:]
		}
	}
	return n
}

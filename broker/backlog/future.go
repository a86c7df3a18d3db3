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
	// maxFutureRanges limits a future to 1.5 MiB. The records after it count as due.
	maxFutureRanges = 1 << 16
	// recordsPerStep makes compressed batches count by their records.
	recordsPerStep = 256
)

// future has the records of a backlog that are not due. Its ranges are never changed, only replaced.
type future struct {
	schedule window.Schedule
	ranges   []dueRange // by offset
	end      ids.Offset // the records before it were read
}

type dueRange struct {
	sharestate.Range
	dueMs int64 // rounded down to seconds, so that neighbouring records share a range
}

// update returns f without the records that have become due, and with the new ones in [from, to).
func (f future) update(s *scanner, q *Query, from, to ids.Offset) future {
	next := future{schedule: q.Schedule, end: from}
	if f.schedule == q.Schedule {
		next.end = max(from, f.end)
		for _, r := range f.ranges {
			if r.dueMs > q.NowMs && r.To > from {
				next.ranges = append(next.ranges, r)
			}
		}
	}
	s.decode = func(log *segment.Reader) bool {
		h, v, _, err := log.Next()
		s.steps -= int(h.Count) / recordsPerStep
		return err == nil && next.add(v, q.NowMs)
	}
	s.scan(next.end, to, func(b span) { next.end = max(next.end, b.to) })
	return next
}

// add adds the records of a batch, and reports whether there was room. Records that cannot be decoded are due.
func (f *future) add(v batch.View, nowMs int64) bool {
	var it batch.Iterator
	defer it.Release()
	if it.Reset(v, math.MaxInt32) != nil {
		return true
	}
	for r := new(batch.Record); it.Next(r); f.end = max(f.end, r.Offset+1) {
		due, _ := f.schedule.Due(r)
		due -= due % 1000
		switch n := len(f.ranges); {
		case r.Offset < f.end || due <= nowMs:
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

// within counts the records in sorted ranges.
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

package replica

import (
	"github.com/gregorbroker/gregor/broker/replica/delay"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// followerWait measures how long a follower takes to confirm an append. At most one append is measured at a time.
type followerWait struct {
	meter *delay.Meter // of the follower's broker; nil before the first measurement
	end   ids.Offset   // of the measured append; 0 if there is none
	since int64        // ms

	// allowance is that of an impaired follower, or nil. The partition has added the bytes `lacking` to it, of which
	// `measured` are before the offset `end`.
	allowance         *delay.Allowance
	lacking, measured int64
}

// isAwaited reports whether producers wait for the follower, or would wait if this leader had not dropped it.
// A replica that catches up for another reason says nothing about its broker.
func (f *follower) isAwaited() bool { return f.inSync || f.dropped }

// awaitAppend is called for each append of the leader.
func (f *follower) awaitAppend(logEnd ids.Offset, bytes int64, x *conditions) {
	w := &f.wait
	w.setAllowance(x.allowances[f.id])
	if w.allowance != nil && f.isAwaited() {
		w.allowance.Add(bytes)
		w.lacking += bytes
	}
	f.beginWait(logEnd, x)
}

// beginWait measures the time until the follower has the records before logEnd, unless a measurement is running.
// The time until its first fetch from a new leader does not count.
func (f *follower) beginWait(logEnd ids.Offset, x *conditions) {
	w := &f.wait
	if w.end != 0 || f.end >= logEnd || !f.isAwaited() || !f.fetched {
		return
	}
	if w.meter == nil {
		w.meter = x.delays.meterOf(f.id)
	}
	w.end, w.since, w.measured = logEnd, x.now, w.lacking
	w.meter.Begin(x.now)
}

// endWait is called after a fetch has updated f.end.
func (f *follower) endWait(logEnd ids.Offset, x *conditions) {
	if w := &f.wait; w.endsAt(f.end) {
		w.checkAge(x.now)
		w.meter.Add(x.now - w.since)
		w.end = 0
		if f.end >= logEnd {
			w.measured = w.lacking
		}
		if w.allowance != nil {
			w.allowance.Copied(w.measured, x.now-w.since, x.now)
			w.lacking -= w.measured
		}
	}
	f.beginWait(logEnd, x)
}

func (w *followerWait) endsAt(fetchOffset ids.Offset) bool { return w.end != 0 && fetchOffset >= w.end }

// checkAge allows more than the horizon, because a follower that uses up its allowance is already that far behind.
func (w *followerWait) checkAge(now int64) {
	if w.allowance != nil && w.end != 0 && now-w.since > w.allowance.HorizonMs+catchUpMs {
		w.allowance.FallsBehind(now)
	}
}

// setAllowance takes this partition's bytes out of the former allowance.
func (w *followerWait) setAllowance(a *delay.Allowance) {
	if a == w.allowance {
		return
	}
	if w.allowance != nil {
		w.allowance.Add(-w.lacking)
	}
	w.allowance, w.lacking, w.measured = a, 0, 0
}

func (w *followerWait) abandon() {
	if w.end != 0 {
		w.meter.Abandon()
	}
	w.setAllowance(nil)
	w.end = 0
}

package window

import (
	"math"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
)

// Release is called when a member has left. It releases the records that the member has acquired.
func (w *Window) Release(member string, s *Settings, now int64) []deliverystate.Batch {
	var out changes
	for i := range w.runs {
		if r := &w.runs[i]; r.locked() && r.member == member {
			w.release(i, &out, s, now)
		}
	}
	w.settle()
	return out
}

// Expire releases the records whose lock has expired, and ends the delays that have passed. The result `due` is true if
// a delay has ended. The result `next` is the time of the next such event, or math.MaxInt64. Times are in ms.
func (w *Window) Expire(now int64, s *Settings, g Grace) (_ []deliverystate.Batch, due bool, next int64) {
	var expired changes
	next = math.MaxInt64
	for i := range w.runs {
		r := &w.runs[i]
		member := r.member
		if r.locked() && r.lockEnd(s) <= now && !g.prolong(&r.record, s, now) {
			w.release(i, &expired, s, now)
		}
		switch {
		case r.locked():
			next = min(next, r.lockEnd(s))
		case r.state != delayed:
		case r.due(s) <= now:
			r.setState(available)
			due = true
		default:
			next = min(next, max(r.due(s), now+int64(len(w.runs)/1000))) // a large window is not searched every millisecond
		}
		if r.state <= delayed && s.takesLateAnswers() {
			r.member = member
		}
	}
	w.settle()
	return expired, due, next
}

// release ends the lock of the i-th run, and adds this change to `out`.
func (w *Window) release(i int, out *changes, s *Settings, now int64) {
	r := &w.runs[i]
	to, count := w.afterRelease(r, w.endOf(i), s)
	out.add(r.first, w.endOf(i), to, count)
	w.givenUp.add(r, w.endOf(i), to)
	r.endDelivery(to, count, s, now)
}

// Grace lets locks begin again when their member answers another broker. The zero value never does.
type Grace struct {
	AnsweredAt func(member string) (ms int64, ok bool)
	Times      int // for each lock
}

// prolong reports whether a lock whose deadline has passed gets a later one.
func (g Grace) prolong(r *record, s *Settings, now int64) bool {
	if r.unconfirmed || int(r.prolonged) >= min(g.Times, longLock-1) {
		return false
	}
	at, ok := g.AnsweredAt(r.member)
	if !ok || at+s.LockMs <= now {
		return false
	}
	r.deadline = at + s.LockMs
	r.prolonged++
	return true
}

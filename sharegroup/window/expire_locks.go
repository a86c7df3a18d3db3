package window

import (
	"math"

	"github.com/gregorbroker/gregor/groupcoord/sharestate"
)

// Release is called when a member has left. It releases the records that the member has acquired.
func (w *Window) Release(member string, s *Settings, now int64) []sharestate.Batch {
	out := w.releaseIf(func(r *record) bool { return r.member == member }, s, now)
	w.settle()
	return out
}

// Expire releases the records whose lock has expired, and ends the delays that have passed. The result `due` is true if
// a delay has ended. The result `next` is the time of the next such event, or math.MaxInt64. Times are in ms.
func (w *Window) Expire(now int64, s *Settings, g Grace) (expired []sharestate.Batch, due bool, next int64) {
	expired, next = w.releaseIf(func(r *record) bool { return r.deadline <= now && !g.prolong(r, s, now) }, s, now), math.MaxInt64
	for i := range w.runs {
		switch r := &w.runs[i]; {
		case r.locked():
			next = min(next, r.deadline)
		case r.state != delayed:
		case r.due(s) <= now:
			r.setState(available)
			due = true
		default:
			next = min(next, max(r.due(s), now+int64(len(w.runs)/1000))) // a large window is not searched every millisecond
		}
	}
	w.settle()
	return expired, due, next
}

// releaseIf releases the acquired records for which f returns true.
func (w *Window) releaseIf(f func(*record) bool, s *Settings, now int64) (out changes) {
	for i := range w.runs {
		if r := &w.runs[i]; r.locked() && f(&r.record) {
			to := r.afterRelease(s)
			out.add(r.first, w.endOf(i), to, r.storedCount(to))
			w.givenUp.add(r, w.endOf(i), to)
			r.unlock(to, s, now)
		}
	}
	return out
}

// Grace lets locks begin again when their member answers another broker. The zero value never does.
type Grace struct {
	AnsweredAt func(member string) (ms int64, ok bool)
	Times      int // for each lock
}

// prolong reports whether a lock whose deadline has passed gets a later one.
func (g Grace) prolong(r *record, s *Settings, now int64) bool {
	if r.unconfirmed || int(r.prolonged) >= min(g.Times, math.MaxUint8) {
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

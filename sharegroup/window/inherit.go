package window

import "github.com/gregorbroker/gregor/groupcoord/deliverystate"

// In a group with an order or long jobs, the leader stores each delivery count before the member gets the record. Kafka's format has
// no place for the member or the time, and does not tell a locked record from a released one. The next leader therefore
// assumes that each unfinished record with a delivery has just been locked, and lets any member acknowledge it.

// unknownMember has the locks that an earlier leader may have given. No request has this member id.
const unknownMember = ""

// Deliveries returns the changes that must be stored before a member of such a group gets its records.
func Deliveries(got []Acquired) []deliverystate.Batch {
	var out changes
	for _, g := range got {
		out.add(g.First, g.Last+1, available, g.Deliveries)
	}
	return out
}

// Confirm is called after the attempt to store the result of Deliveries. It reports whether the member may get the
// records. Otherwise their locks end with the next call of Expire.
func (w *Window) Confirm(member string, got []Acquired, stored bool, s *Settings) bool {
	each := func(f func(r *record, own bool)) {
		for _, g := range got {
			runs := w.runsBetween(g.First, g.Last+1)
			for i := range runs {
				r := &runs[i].record
				f(r, r.lockedBy(member) && r.deliveries == g.Deliveries)
			}
		}
	}
	ok := stored && got[0].First >= w.Start()
	each(func(_ *record, own bool) { ok = ok && own })
	each(func(r *record, own bool) {
		if own && ok {
			r.unconfirmed = false
			r.setLong(s.JobMs > 0)
		} else if own {
			r.deadline = 0
		}
	})
	return ok
}

// Resume is called after New. The stored state has no times, so each record that was delivered before waits for its
// whole lock, if the group keeps locks, and for its whole delay. The caller must then call Expire.
func (w *Window) Resume(s *Settings, now int64) {
	w.excusesInherited = s.Paused
	for i := range w.runs {
		switch r := &w.runs[i]; {
		case !r.free() || r.deliveries == 0:
		case !s.KeepsLocks() && s.Paused:
			w.resumePaused(&r.record, s)
		case !s.KeepsLocks():
			r.unlock(available, s, now)
		default:
			r.member, r.deadline, r.state, r.next, r.unconfirmed = unknownMember, now+s.LockMs, acquired, acquired, true
		}
	}
}

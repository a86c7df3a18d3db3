package window

import "github.com/gregorbroker/gregor/protocol/ids"

// If each leader began the inherited locks again (inherit.go), none would end while elections are more frequent than the
// lock duration. So a former leader tells the next one when the waits of the records without a known member end.
//
// It leaves out the records of known members, because these may go on renewing their locks with the former leader.

// maxWaits limits the result of HandOver. It has the lowest offsets, so the others get their turn later.
const maxWaits = 1000

// Wait is the state of delivered and unfinished records that no known member has.
type Wait struct {
	First, Last     ids.Offset
	Deliveries      int16
	Locked, Delayed bool  // with neither, the records are available
	AtMs            int64 // the end of the lock or the begin of the delay, counted from the handover
}

// HandOver returns the waits for the next leader. From then on, no member can renew their locks.
func (w *Window) HandOver(now int64) (list []Wait) {
	w.handedOver = true
	for i := 0; i < len(w.runs) && len(list) < maxWaits; i++ {
		r := &w.runs[i]
		waits := r.state <= acquired && r.deliveries > 0 && !r.storing() && !r.scheduled
		if waits && r.member == unknownMember {
			list = append(list, Wait{r.first, w.endOf(i) - 1, r.deliveries, r.locked(), r.state == delayed, r.deadline - now})
		}
	}
	return list
}

// HandedOver reports whether HandOver was called.
func (w *Window) HandedOver() bool { return w.handedOver }

// TakeOver shortens the locks that Resume has begun. The waits must be those of the last leader that has loaded the
// state before this one, and have arrived at a time, in ms. The caller must then call Expire.
func (w *Window) TakeOver(waits []Wait, arrivedAt int64, s *Settings) {
	if w.renewedInherited {
		return
	}
	for _, x := range waits {
		runs := w.runsBetween(x.First, x.Last+1)
		for i := range runs {
			r := &runs[i]
			isInherited := r.locked() && r.member == unknownMember && r.deliveries == x.Deliveries
			switch {
			case !isInherited:
			case x.Locked:
				r.deadline = min(r.deadline, arrivedAt+x.AtMs)
			case w.isExcused(&r.record, s):
				r.giveBack()
			case x.Delayed:
				r.unlock(available, s, arrivedAt+x.AtMs)
			default:
				r.setState(available)
			}
		}
	}
	w.settle()
}

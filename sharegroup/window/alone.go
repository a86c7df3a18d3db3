package window

import (
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// A member may release a whole poll because one record has failed, or may crash. In a group with options, a record
// therefore comes alone in the second half of its deliveries, so that only its own failures can give it up.

func (r *record) comesAlone(s *Settings) bool {
	return r.free() && r.deliveries >= (s.MaxDeliveries+1)/2
}

// NextComesAlone reports whether the next record can only be acquired with Request.Alone. The group has options.
func (w *Window) NextComesAlone(s *Settings) bool {
	if !slices.ContainsFunc(w.runs, func(r run) bool { return r.comesAlone(s) }) {
		return false
	}
	from, to := w.Next(1, s)
	return from < min(to, w.end) && w.runs[w.find(from)].comesAlone(s)
}

// limitAlone is acquisition.limit for a group with options.
func (a *acquisition) limitAlone(r *record, n ids.Offset) (_ ids.Offset, last bool) {
	switch {
	case !r.comesAlone(a.s):
		return n, false
	case a.Alone && len(a.got) == 0:
		return 1, true
	}
	return 0, true
}

package window

// A paused group acquires no record, so none expires or is given up for its age. A lock or a claim that ends during the
// pause without a result gives the record back (give_back.go). Only a rejection or an operator still gives a record up.
//
// The coordinator keeps the highest delivery count, so a delivery that is stored already cannot be taken back. A leader that
// loads the state during the pause cannot tell such a delivery from one that has failed earlier, and counts neither.

// isExcused reports whether the end of a record's lock or claim does not count as a delivery.
func (w *Window) isExcused(r *record, s *Settings) bool {
	isInherited := r.state == acquired && r.member == unknownMember
	return r.deliveries > 0 && (s.Paused || w.excusesInherited && isInherited)
}

// resumePaused is the part of Resume for a group that is paused and keeps no locks. It begins no delay, because an
// operator may have ended the delays on the earlier leader.
func (w *Window) resumePaused(r *record, s *Settings) {
	// A claim stores the first delivery before it ends, and a checkpoint stores any.
	if s.Transactions && r.deliveries == 1 || w.parked != nil {
		r.giveBack()
	}
}

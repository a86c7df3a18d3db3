package window

// Outcomes counts how deliveries have ended. A delivery fails if its record is released or rejected, its lock expires, or
// its transaction aborts.
type Outcomes struct {
	Accepted    int64
	FailedFirst int64 // in their first delivery
	FailedAgain int64 // in a later delivery, or rejected, which no later delivery follows
	DelayMs     int64 // the longest delay that the failed records have before their retry
}

// addFailure counts n records whose delivery has failed. No member may have got a record with an unconfirmed lock.
func (o *Outcomes) addFailure(r *record, n int64, isRejected bool, s *Settings) {
	if r.unconfirmed {
		return
	}
	if r.deliveries == 1 {
		o.FailedFirst += n
	}
	if r.deliveries > 1 || isRejected {
		o.FailedAgain += n
	}
	o.DelayMs = max(o.DelayMs, s.delayMs(r.deliveries))
}

// TakeOutcomes returns the outcomes since the last call.
func (w *Window) TakeOutcomes() Outcomes {
	o := w.outcomes
	w.outcomes = Outcomes{}
	return o
}

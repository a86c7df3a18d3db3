package window

// Count is the number of records of a window by state.
type Count struct {
	Available, Acquired, Acknowledged, Archived int64
	Archiving                                   int64 // those of Archived that wait for their dead letter
	Claimed, Delayed                            int64
	Stopped                                     int64 // those of Delayed that have reached the delivery limit
	Scheduled                                   int64 // records that are not due; they are not in Delayed
	Blocked                                     int64 // records that wait for another record with their key; they are not in Available
	// Expires is the earliest deadline of a lock, in ms. It is 0 if no record is locked.
	Expires int64
}

// Count counts the records of the window.
func (w *Window) Count(s *Settings) (c Count) {
	c.Scheduled, c.Acknowledged = w.parked.size(), -w.parked.size()
	for i := range w.runs {
		r := &w.runs[i]
		n := int64(w.endOf(i) - r.first)
		switch r.state {
		case available:
			c.Available += n
		case delayed:
			if r.scheduled {
				c.Scheduled += n
			} else if c.Delayed += n; r.stopped(s) {
				c.Stopped += n
			}
		case claimed:
			c.Claimed += n
		case acquired:
			c.Acquired += n
			if c.Expires == 0 || r.deadline < c.Expires {
				c.Expires = r.deadline
			}
		case acknowledged:
			c.Acknowledged += n
		case archiving:
			c.Archiving += n
			fallthrough
		case archived:
			c.Archived += n
		}
	}
	if s.Order != Unordered {
		w.countBlocked(&c, s)
	}
	return c
}

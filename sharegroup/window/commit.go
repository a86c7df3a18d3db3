package window

// Commit accepts the records of a committed transaction, at once and whatever their states: a leader may have lost the
// claim, and have given the records to a member or to another claim. Records that wait for a dead letter still get it.
func (w *Window) Commit(ranges []Range) {
	for _, g := range ranges {
		w.extend(g.Last+1, record{})
		runs := w.runsBetween(g.First, g.Last+1)
		for i := range runs {
			if r := &runs[i]; r.state < archiving {
				w.outcomes.Accepted += int64(w.endOf(w.find(r.first)) - r.first)
				r.setState(acknowledged)
			}
		}
	}
	w.settle()
}

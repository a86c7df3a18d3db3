package restore

// shownLeftOut limits the lines for a run with many transactional producers.
const shownLeftOut = 20

// noteTransactions names the records that the restore leaves out so that it ends at a boundary of transactions, and the
// reason why it may not.
func (r *restorer) noteTransactions() {
	var lines int
	var unlisted int64
	savedAt := map[int64]bool{} // of the topics with transactions
	for _, t := range r.topics {
		if t.Result != Possible && t.Result != Restored {
			continue
		}
		for i, p := range t.source.Partitions {
			if p.TransactionalEnd > 0 {
				savedAt[t.source.Time.UnixNano()] = true
			}
			for _, l := range p.LeftOut {
				if l.From >= p.End { // with Until, the partition ends earlier
					continue
				}
				lines++
				if lines > shownLeftOut {
					unlisted += l.Records
					continue
				}
				r.note("%s-%d leaves out the records of producer %d from offset %d on (%d), to end at a boundary of transactions.",
					t.Topic, i, l.Producer, l.From, l.Records)
			}
		}
	}
	if unlisted > 0 {
		r.note("Further records of such transactions are left out: %d.", unlisted)
	}
	const split = "A transaction may be restored in part: %s."
	switch {
	case r.run.SplitTransactions != "":
		r.note(split, r.run.SplitTransactions)
	case len(savedAt) > 1:
		r.note(split, "different runs have saved its topics")
	case !r.run.FollowsTransactions && !r.OffsetsOnly:
		r.note(split, "the release that has written the run did not follow transactions")
	}
}

package consume

// tailSearch finds the first of the last N records of a log. Markers, aborted records and compaction leave offsets
// without a record, so it counts the records in windows that double in size, from the end towards the start.
type tailSearch struct {
	log      logOffsets
	from, to int64   // the window is [from, to)
	missing  int64   // records that the windows after this one lack
	found    []int64 // the offsets of the last records in the window, at most `missing`
}

func newTailSearch(log logOffsets, n int64) *tailSearch {
	const markers = 8 // the first window is a little larger, which saves a round trip after a few transactions
	return &tailSearch{log: log, from: max(log.end-n-markers, log.start), to: log.end, missing: n}
}

// add counts a record. Offsets ascend within a window.
func (s *tailSearch) add(offset int64) {
	if offset >= s.to {
		return
	}
	if s.found = append(s.found, offset); int64(len(s.found)) > s.missing {
		s.found = s.found[1:]
	}
}

// endWindow returns the offset to begin at, or else moves to the window before.
func (s *tailSearch) endWindow() (offset int64, done bool) {
	if s.missing -= int64(len(s.found)); s.missing == 0 {
		return s.found[0], true
	}
	if s.from == s.log.start {
		return s.from, true
	}
	s.from, s.to, s.found = max(s.from-2*(s.to-s.from), s.log.start), s.from, nil
	return 0, false
}

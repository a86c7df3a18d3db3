package history

import "slices"

// Move is an operator's request to skip or retry a job.
type Move struct {
	Offset           int64
	Skip             bool
	Begun, Confirmed int64 // Confirmed is 0 if the result is not known
}

// CheckJobs checks the attempts at the records of one partition. Records are stopped after `limit` deliveries. It reports:
//
//   - early-job: a record was received before it was due
//   - expired-job: a record was acquired after its maximum age
//   - redelivered: a record was acquired after its acceptance or skip had been confirmed
//   - not-stopped: a record exceeded the limit before any retry
func CheckJobs(where string, attempts []Attempt, moves []Move, limit int32) []Violation {
	f, finished, retried := findings{where: where}, map[int64]int64{}, map[int64]int64{}
	earliest := func(times map[int64]int64, offset, at int64) {
		if first, ok := times[offset]; !ok || at < first {
			times[offset] = at
		}
	}
	for _, m := range moves {
		if !m.Skip {
			earliest(retried, m.Offset, m.Begun)
		} else if m.Confirmed != 0 {
			earliest(finished, m.Offset, m.Confirmed)
		}
	}
	for _, a := range attempts {
		if a.Confirmed && !a.Released {
			earliest(finished, a.Offset, a.Answered)
		}
	}
	for _, a := range attempts {
		if a.Received < a.Due {
			f.add("early-job", "offset %d is due at %d, but was received at %d", a.Offset, a.Due, a.Received)
		}
		if a.Expires != 0 && a.Requested > a.Expires {
			f.add("expired-job", "offset %d expired at %d, but was acquired after %d", a.Offset, a.Expires, a.Requested)
		}
		if at, ok := finished[a.Offset]; ok && at < a.Requested {
			f.add("redelivered", "offset %d was finished at %d, and acquired after %d (delivery %d)", a.Offset, at, a.Requested, a.Count)
		}
		if at, ok := retried[a.Offset]; a.Count > limit && (!ok || a.Received < at) {
			f.add("not-stopped", "offset %d had its delivery %d without a retry", a.Offset, a.Count)
		}
	}
	return f.violations()
}

// CheckLateAnswers checks the attempts at the records of one partition. A late answer must be refused if another member
// has the record. It is confirmed without an effect only if the record is already finished. CheckLateAnswers reports:
//
//   - ignored-answer: a record came again after a member that had hung was told that its acceptance counts
func CheckLateAnswers(where string, attempts []Attempt) []Violation {
	f, byOffset := findings{where: where}, map[int64][]Attempt{}
	for _, a := range attempts {
		byOffset[a.Offset] = append(byOffset[a.Offset], a)
	}
	for _, late := range attempts {
		if late.Hung == 0 || late.Released || !late.Confirmed {
			continue
		}
		others := byOffset[late.Offset]
		mayHaveFinished := func(a Attempt) bool { return a.Poll != late.Poll && !a.Released && a.Received <= late.Answered }
		cameAgain := func(a Attempt) bool {
			return a.Count > late.Count && a.Requested > late.Received && a.Received > late.Answered
		}
		if slices.ContainsFunc(others, cameAgain) && !slices.ContainsFunc(others, mayHaveFinished) {
			f.add("ignored-answer", "offset %d came again after the acceptance of its delivery %d was confirmed at %d", late.Offset, late.Count, late.Answered)
		}
	}
	return f.violations()
}

// WithSkips returns the attempts for CheckOrder and CheckLateAnswers, with a final answer for each skip of a record that a member has received.
func WithSkips(attempts []Attempt, moves []Move) []Attempt {
	out := slices.Clone(attempts)
	for n, m := range moves {
		if i := slices.IndexFunc(attempts, func(a Attempt) bool { return a.Offset == m.Offset }); m.Skip && i >= 0 {
			out = append(out, Attempt{Offset: m.Offset, Key: attempts[i].Key, Poll: int32(-1 - n), Received: m.Begun})
		}
	}
	return out
}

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

// WithSkips returns the attempts for CheckOrder, with a final answer for each skip of a record that a member has received.
func WithSkips(attempts []Attempt, moves []Move) []Attempt {
	out := slices.Clone(attempts)
	for n, m := range moves {
		if i := slices.IndexFunc(attempts, func(a Attempt) bool { return a.Offset == m.Offset }); m.Skip && i >= 0 {
			out = append(out, Attempt{Offset: m.Offset, Key: attempts[i].Key, Poll: int32(-1 - n), Received: m.Begun})
		}
	}
	return out
}

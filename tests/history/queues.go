package history

import (
	"cmp"
	"math"
	"slices"
)

// Attempt is one record that a member of a share group with an order or a delay received, and its answer.
type Attempt struct {
	Offset int64
	Key    uint64 // records with the same key are ordered; 0 if the record is not ordered
	Count  int32  // the delivery count that the broker reported
	Poll   int32  // the same for all records of one response
	// Requested is a time before the request that acquired the record. Received is a time after its response and
	// before the acknowledgement.
	Requested, Received int64
	Hung                int64 // for how long after Received the member has certainly not answered
	Released            bool  // the member did not accept or reject the record
	Confirmed           bool  // the broker confirmed the acknowledgement
	Answered            int64 // a time after that confirmation
	Due, Expires        int64 // the record may be acquired only between these times; 0 for no limit
}

// CheckOrder checks the attempts at the records of one partition. It reports:
//
//   - overtaken: a member got a record without an earlier one with the same key, which no member had accepted or
//     rejected by then, or which was acquired again afterwards
func CheckOrder(where string, attempts []Attempt) []Violation {
	f := findings{where: where}
	type delivery struct {
		poll   int32
		offset int64
	}
	// open has, for each offset, a time at which the record was certainly unfinished, or had no final answer.
	open, answered, polled := map[int64]int64{}, map[int64]int64{}, map[delivery]bool{}
	for _, a := range attempts {
		polled[delivery{a.Poll, a.Offset}] = true
		open[a.Offset] = max(open[a.Offset], a.Requested)
		if first, ok := answered[a.Offset]; !a.Released && (!ok || a.Received+a.Hung < first) {
			answered[a.Offset] = a.Received + a.Hung
		}
	}
	sorted := slices.SortedFunc(slices.Values(attempts), func(a, b Attempt) int {
		return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Offset, b.Offset))
	})
	// Each record is compared with the one before it. That is enough, because the same holds for that record.
	previous := int64(-1)
	for i, a := range sorted {
		if i > 0 && sorted[i-1].Key != a.Key {
			previous = -1
		} else if i > 0 && sorted[i-1].Offset != a.Offset {
			previous = sorted[i-1].Offset
		}
		if a.Key == 0 || previous < 0 || polled[delivery{a.Poll, previous}] {
			continue
		}
		if until := max(open[previous], answered[previous]); a.Received < until {
			f.add("overtaken", "offset %d was received at %d (delivery %d), but offset %d was unfinished until %d", a.Offset, a.Received, a.Count, previous, until)
		}
	}
	return f.violations()
}

// CheckLocks checks the attempts at the ordered records of one partition. It reports:
//
//   - forgotten-lock: a record came twice with the same delivery count, so a leader did not know of an earlier one's lock
func CheckLocks(where string, attempts []Attempt) []Violation {
	f, seen := findings{where: where}, map[[2]int64]bool{}
	for _, a := range attempts {
		delivery := [2]int64{a.Offset, int64(a.Count)}
		if a.Key != 0 && seen[delivery] {
			f.add("forgotten-lock", "offset %d had its delivery %d twice", a.Offset, a.Count)
		}
		seen[delivery] = true
	}
	return f.violations()
}

// Backoff has the times of a share group, in the unit of the attempts.
type Backoff struct{ First, Most, Lock int64 }

// CheckDelays checks the attempts at the records of one partition. It reports:
//
//   - early-retry: a record returned before the delay after its confirmed release had passed
func CheckDelays(where string, attempts []Attempt, b Backoff) []Violation {
	f := findings{where: where}
	sorted := slices.SortedFunc(slices.Values(attempts), func(a, b Attempt) int {
		return cmp.Or(cmp.Compare(a.Offset, b.Offset), cmp.Compare(a.Count, b.Count))
	})
	for i, a := range sorted {
		if !a.Released || !a.Confirmed {
			continue
		}
		delay := int64(min(float64(b.Most), math.Ldexp(float64(b.First), int(a.Count-1))))
		due := min(a.Received, a.Requested+b.Lock) + delay // the lock may have expired before the release
		for _, next := range sorted[i+1:] {
			if next.Offset != a.Offset {
				break
			}
			if next.Count > a.Count && next.Received < due {
				f.add("early-retry", "offset %d was released in delivery %d and is due at %d, but was received at %d", a.Offset, a.Count, due, next.Received)
			}
		}
	}
	return f.violations()
}

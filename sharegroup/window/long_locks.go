package window

import "math"

// In a group with Settings.JobMs, a lock is long: it lasts that long instead of Settings.LockMs. It becomes an ordinary
// lock when its member will no longer answer for it.

// longLock is the value of record.prolonged for a long lock, which needs no Grace.
const longLock = math.MaxUint8

func (r *record) long() bool { return r.prolonged == longLock }

// setLong makes a lock long or ordinary.
func (r *record) setLong(long bool) {
	if long {
		r.prolonged = longLock
	} else if r.long() {
		r.prolonged = 0
	}
}

// LongestLock returns how long a member has for a record, in ms.
func (s *Settings) LongestLock() int64 { return max(s.LockMs, s.JobMs) }

// lockEnd returns the time, in ms, at which a lock expires. Changed settings apply to the long locks that exist.
func (r *record) lockEnd(s *Settings) int64 {
	if !r.long() {
		return r.deadline
	}
	return r.deadline - s.LockMs + s.LongestLock()
}

// LongLockHolders returns the member of each run with a long lock.
func (w *Window) LongLockHolders() (members []string) {
	for i := range w.runs {
		if r := &w.runs[i]; r.long() && r.locked() {
			members = append(members, r.member)
		}
	}
	return members
}

// ShortenLocks makes the long locks of a member ordinary ones. If there were any, the caller must call Expire.
func (w *Window) ShortenLocks(member string) (found bool) {
	for i := range w.runs {
		if r := &w.runs[i]; r.long() && r.member == member {
			r.setLong(false)
			found = true
		}
	}
	return found
}

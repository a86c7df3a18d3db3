package txnstate

import "github.com/gregorbroker/gregor/groupcoord/runtime"

// NextTimeout returns the time at which the next transaction times out. It returns false if no
// transaction can time out.
func (s *Store) NextTimeout() (int64, bool) { return s.timeouts.Next() }

// TimedOut returns a transaction whose timeout has passed, or nil if there is none. It also removes
// the timeout, so the caller must call Fence or Postpone.
func (s *Store) TimedOut(now int64) *Transaction {
	if a := s.timeouts.Pop(now); a != nil {
		return a.Value
	}
	return nil
}

// Postpone sets the timeout of an Ongoing transaction to the given time.
func (s *Store) Postpone(t *Transaction, at int64) {
	if s.byID[t.ID] == t && t.Status() == Ongoing {
		s.timeouts.Set(&t.timeout, at)
	}
}

// Shift moves all timeouts by the given number of milliseconds, after a change of the wall clock.
func (s *Store) Shift(ms int64) { s.timeouts.Shift(ms) }

// Expire returns tombstones for unused transactional ids. An id is unused if it has no transaction and
// was last updated more than `retention` ms ago (transactional.id.expiration.ms).
func (s *Store) Expire(now, retention int64) []runtime.Record {
	var out []runtime.Record
	unused := func(t *Transaction) bool {
		return t.Status() != Ongoing && !t.isCompleting() && t.Value.TransactionLastUpdateTimestampMs+retention <= now
	}
	for _, t := range s.Select(unused) {
		out = append(out, runtime.Record{Key: keyOf(t.ID)})
	}
	return out
}

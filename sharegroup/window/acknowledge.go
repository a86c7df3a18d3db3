package window

import (
	"errors"
	"iter"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
)

// Errors of Acknowledge.
var (
	// ErrRecordState: the member has not acquired one of the records, or has acknowledged it
	// before, or the group does not allow renewals.
	ErrRecordState = errors.New("the member has not acquired the records")
	// ErrNotDelivered: one of the records was never delivered.
	ErrNotDelivered = errors.New("the records were not delivered yet")
)

// Acknowledgement types of the protocol.
const (
	Gap     int8 = 0 // the log has no record with this offset
	Accept  int8 = 1
	Release int8 = 2
	Reject  int8 = 3
	Renew   int8 = 4 // KIP-1222
)

// Ack is a member's acknowledgement of the records from First to Last. Types has one type for all
// records, or one type per record.
type Ack struct {
	First, Last ids.Offset
	Types       []int8
}

// part is a range of records that are acknowledged with the same type.
type part struct {
	from, to ids.Offset // the offset to is exclusive
	kind     int8
}

// parts splits the acknowledgement into its parts. It leaves out the records before the given offset.
func (a *Ack) parts(start ids.Offset) iter.Seq[part] {
	return func(yield func(part) bool) {
		from := max(a.First, start)
		if len(a.Types) == 1 {
			yield(part{from, a.Last + 1, a.Types[0]})
			return
		}
		for from <= a.Last {
			p := part{from, from + 1, a.Types[from-a.First]}
			for p.to <= a.Last && a.Types[p.to-a.First] == p.kind {
				p.to++
			}
			if !yield(p) {
				return
			}
			from = p.to
		}
	}
}

// Acknowledge applies a member's acknowledgements, which are sorted by offset. After an error nothing has changed, except
// that a group that takes late answers applies the valid ones beside ErrRecordState. The caller stores the changes and
// then calls Stored. Renewals are effective at once. Records before the window are ignored: they are finished, or were
// removed from the log.
func (w *Window) Acknowledge(member string, acks []Ack, s *Settings, now int64) (_ []deliverystate.Batch, refused error) {
	acks = w.withoutRevoked(member, acks)
	next := ids.Offset(0)
	for i := range acks {
		a := &acks[i]
		if a.Last < w.Start() {
			continue
		}
		if err := w.check(member, a, s); err == ErrRecordState && s.takesLateAnswers() {
			refused = err
		} else if err != nil {
			return nil, err
		}
		if a.First < next {
			return nil, ErrRecordState // acknowledged twice in this request
		}
		next = a.Last + 1
	}
	var out changes
	for i := range acks {
		for p := range acks[i].parts(w.Start()) {
			w.acknowledge(member, p, s, now, &out)
		}
	}
	w.settle()
	return out, refused
}

// check returns an error unless the member can acknowledge the records.
func (w *Window) check(member string, a *Ack, s *Settings) error {
	if len(w.runs) == 0 {
		return ErrRecordState
	}
	if a.Last >= w.end {
		return ErrNotDelivered
	}
	for p := range a.parts(w.Start()) {
		if p.kind == Renew && !s.Renew {
			return ErrRecordState
		}
		for i := w.find(p.from); i < len(w.runs) && w.runs[i].first < p.to; i++ {
			r := &w.runs[i]
			if r.implied && w.parked.mayContain(max(r.first, p.from), min(w.endOf(i), p.to)) {
				return ErrRecordState
			}
			if !r.ignores(member, p.kind, s) && !w.takes(r, member, p.kind, s) {
				return ErrRecordState
			}
		}
	}
	return nil
}

// takes reports whether a member may acknowledge the record with a type.
func (w *Window) takes(r *run, member string, kind int8, s *Settings) bool {
	needsCommit := s.Transactions && (r.wasClaimed || r.member == unknownMember) // an earlier leader may have aborted a claim
	isHandedOver := w.handedOver && r.member == unknownMember                    // the next leader would not know of a renewal
	mayRenew := s.Renew && !isHandedOver
	if kind == Accept && needsCommit || kind == Renew && !mayRenew {
		return false
	}
	return r.lockedBy(member) || r.lostBy(member) && s.takesLateAnswers()
}

func (w *Window) acknowledge(member string, p part, s *Settings, now int64, out *changes) {
	runs := w.runsBetween(p.from, p.to)
	for i := range runs {
		r := &runs[i]
		if r.ignores(member, p.kind, s) || !w.takes(r, member, p.kind, s) {
			continue
		}
		if r.lostBy(member) {
			r.state, r.next, r.deadline, r.scheduled = acquired, acquired, now, false
		}
		// A client does not repeat an answer that could not be stored, so the lock must not stay long.
		r.setLong(p.kind == Renew && s.JobMs > 0 && r.member == member)
		to := p.to
		if i+1 < len(runs) {
			to = runs[i+1].first
		}
		count := r.deliveries
		switch p.kind {
		case Renew:
			r.deadline = now + s.LockMs
			w.renewedInherited = w.renewedInherited || r.member == unknownMember
			r.unconfirmed = r.unconfirmed && !r.long()
			continue
		case Accept:
			r.next = acknowledged
			w.outcomes.Accepted += int64(to - r.first)
		case Release:
			r.next, count = w.afterRelease(r, to, s)
		case Reject:
			r.next = r.giveUp(jobformat.Rejected, s)
			count = r.storedCount(r.next)
			w.outcomes.addFailure(&r.record, int64(to-r.first), true, s)
		default:
			r.next = archived
		}
		out.add(r.first, to, r.next, count)
	}
}

// afterRelease returns the state of a run, which ends at the offset `end`, after its lock or claim is released. The result
// `count` is the delivery count to store.
func (w *Window) afterRelease(r *run, end ids.Offset, s *Settings) (to state, count int16) {
	if w.isExcused(&r.record, s) {
		return available, r.deliveries - 1
	}
	w.outcomes.addFailure(&r.record, int64(end-r.first), false, s)
	if r.deliveries >= s.MaxDeliveries && !r.unconfirmed && !s.Block {
		to = r.giveUp(jobformat.Undeliverable, s)
		return to, r.storedCount(to)
	}
	return available, r.deliveries
}

// endDelivery applies a change with a stored count. The count says whether the delivery was excused, because a pause may
// begin or end while the change is being stored.
func (r *record) endDelivery(to state, count int16, s *Settings, now int64) {
	if to == available && count < r.deliveries {
		r.giveBack()
	} else {
		r.unlock(to, s, now)
	}
}

// Stored completes acknowledgements. The parameter `changes` is the result of Acknowledge or Abort, and `ok` is
// true if these changes were stored. If they were not stored, the member still has the records. The
// deadline of the records may have passed meanwhile, or a delay may have begun, so the caller must call Expire.
func (w *Window) Stored(changes []deliverystate.Batch, ok bool, s *Settings, now int64) {
	for _, c := range changes {
		runs := w.runsBetween(c.First, c.Last+1)
		for i := range runs {
			switch r := &runs[i]; {
			case !r.storing() || r.next.stored() != c.DeliveryState: // it was claimed while its release was being stored
			case ok:
				w.givenUp.add(r, w.endOf(w.find(r.first)), r.next)
				r.endDelivery(r.next, c.DeliveryCount, s, now)
			default:
				r.next, r.cause, r.causeStored = r.state, jobformat.Unknown, false
			}
		}
	}
	w.settle()
}

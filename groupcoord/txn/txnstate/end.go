package txnstate

import (
	"math"

	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/staterecords"
	"github.com/twmb/franz-go/pkg/kerr"
)

// End returns the decision for an EndTxn of transaction version 2 (EndTxn v5, KIP-890). The producer
// gets a new epoch, or another producer id, for its next transaction. An abort is allowed even if
// there is no transaction.
func (s *Store) End(id string, p Producer, commit bool, x Context) Decision {
	t := s.byID[id]
	if t == nil {
		return refuse(kerr.InvalidProducerIDMapping)
	}
	// If the answer to an earlier EndTxn was lost, the producer repeats the request with the epoch that it
	// had before.
	rotated := t.Value.PreviousProducerID == p.ID && p.Epoch == lastEpoch && t.Value.ProducerEpoch == 0
	repeated := rotated || t.Value.ProducerID == p.ID && t.Value.ProducerEpoch == p.Epoch+1
	switch {
	case t.isCompleting():
		return stillCompleting
	case t.Value.ProducerID != p.ID && !rotated:
		return refuse(kerr.InvalidProducerIDMapping)
	case t.Status() == Ongoing && t.Value.ProducerEpoch == p.Epoch:
		return s.endAndRaise(t, commit, x)
	case t.Value.ProducerEpoch != p.Epoch && (!repeated || t.Status() == Ongoing || t.Status() == Empty):
		return refuse(kerr.ProducerFenced)
	case repeated && t.ended(commit):
		return Decision{Producer: t.Producer()}
	case repeated && commit && (t.abortedBy == nil || *t.abortedBy != p):
		// A coordinator has aborted the transaction. Kafka Streams recovers from this error, but not from
		// INVALID_TXN_STATE (KAFKA-20785).
		return refuse(kerr.ProducerFenced)
	case repeated || commit:
		return refuse(kerr.InvalidTxnState)
	}
	return s.endAndRaise(t, false, x)
}

// endAndRaise ends a transaction at the request of its producer.
func (s *Store) endAndRaise(t *Transaction, commit bool, x Context) Decision {
	if !commit {
		t.abortedBy = new(t.Producer())
	}
	return s.prepareWithEpoch(t, commit, t.Value.ProducerEpoch, x)
}

// EndWithoutEpoch returns the decision for an EndTxn of transaction versions 0 and 1 (EndTxn up to
// v4). The producer keeps its epoch. A late request can therefore end the next transaction of the same
// producer. Only transaction version 2 prevents that.
func (s *Store) EndWithoutEpoch(id string, p Producer, commit bool, x Context) Decision {
	t := s.byID[id]
	if t == nil {
		return refuse(kerr.InvalidProducerIDMapping)
	}
	if err := t.owns(p); err != nil {
		return refuse(err)
	}
	switch {
	case t.isCompleting():
		return stillCompleting
	case t.Status() == Ongoing:
		return s.prepared(t, new(t.Value), commit, 0, &x)
	case t.ended(commit):
		return Decision{Producer: t.Producer()}
	}
	return refuse(kerr.InvalidTxnState)
}

// AbortIfAny is the abort of EndWithoutEpoch, for a client that also aborts a transaction which has never begun here. That
// succeeds, unless the client may mean the last commit and lack its answer. The caller may know that it has sent no commit.
//
// A coordinator answers a commit before it completes it. So the answer of an earlier coordinator was lost only if the
// client's link has failed too.
func (s *Store) AbortIfAny(id string, p Producer, sentNoCommit bool, x Context) Decision {
	d := s.EndWithoutEpoch(id, p, false, x)
	if d.Err != kerr.InvalidTxnState {
		return d
	}
	t := s.byID[id]
	if t.Status() == CompleteCommit && t.completedHere && !sentNoCommit {
		return d
	}
	return Decision{Producer: t.Producer()}
}

// ended() returns true if the last transaction had the given outcome: committed if `commit` is true,
// aborted if it is false.
func (t *Transaction) ended(commit bool) bool {
	if commit {
		return t.Status() == CompleteCommit
	}
	return t.Status() == CompleteAbort
}

// Fence decides to abort an Ongoing transaction whose timeout has passed. Its producer can no longer use its
// epoch. With transaction version 2 it may ask for the next one.
func (s *Store) Fence(t *Transaction, x Context) Decision {
	if x.Version >= 2 {
		return s.abort(t, t.Value.ProducerEpoch, x)
	}
	return s.abort(t, noEpoch, x)
}

// abort ends an Ongoing transaction and raises the epoch. The producer with the epoch `last` may go on.
func (s *Store) abort(t *Transaction, last int16, x Context) Decision {
	if x.Version >= 2 {
		return s.prepareWithEpoch(t, false, last, x)
	}
	next := t.Value
	next.ProducerEpoch, next.LastProducerEpoch = raised(next.ProducerEpoch), last
	return s.prepared(t, &next, false, 0, &x)
}

// prepareWithEpoch ends a transaction as transaction version 2 does.
func (s *Store) prepareWithEpoch(t *Transaction, commit bool, last int16, x Context) Decision {
	next := t.Value
	if t.epochsUsedUp() {
		if x.FreshID == noProducer {
			return Decision{NeedsID: true}
		}
		next.NextProducerID = x.FreshID
	}
	next.ProducerEpoch, next.LastProducerEpoch = raised(next.ProducerEpoch), last
	return s.prepared(t, &next, commit, 2, &x)
}

func raised(epoch int16) int16 {
	if epoch == math.MaxInt16 {
		return epoch
	}
	return epoch + 1
}

// prepared() returns the decision to end the transaction. After the record of the decision is
// committed, the outcome can no longer change.
func (s *Store) prepared(t *Transaction, next *staterecords.TransactionLogValue, commit bool, version int16, x *Context) Decision {
	if t.Status() != Ongoing { // the producer aborts although there is no transaction
		next.TransactionPartitions, next.TransactionStartTimestampMs = []topicPartitions{}, x.Now
	}
	next.TransactionStatus, next.ClientTransactionVersion = int8(PrepareAbort), version
	if commit {
		next.TransactionStatus = int8(PrepareCommit)
	}
	d := Decision{Producer: afterCompletion(next), Records: []runtime.Record{s.write(t.ID, next, x)}}
	d.Markers = markersOf(&Transaction{ID: t.ID, Value: *next})
	return d
}

// afterCompletion returns the producer id and epoch for the producer's next transaction.
func afterCompletion(v *staterecords.TransactionLogValue) Producer {
	if v.ClientTransactionVersion >= 2 && v.NextProducerID != noProducer {
		return Producer{v.NextProducerID, 0}
	}
	return Producer{v.ProducerID, v.ProducerEpoch}
}

func markersOf(t *Transaction) *Markers {
	return &Markers{TransactionalID: t.ID, Producer: t.Producer(), Commit: t.Status() == PrepareCommit,
		Version: t.Value.ClientTransactionVersion, Partitions: t.Partitions(), StartedAt: t.Value.TransactionStartTimestampMs}
}

// Unfinished returns the markers of all transactions that have a decision but are not complete. A new
// coordinator has to write these markers.
func (s *Store) Unfinished() []*Markers {
	var out []*Markers
	for _, t := range s.Select((*Transaction).isCompleting) {
		out = append(out, markersOf(t))
	}
	return out
}

// Complete decides that a transaction is complete, because all its markers are written. If the markers
// m belong to another transaction, the decision is empty.
func (s *Store) Complete(m *Markers, x Context) Decision {
	t := s.byID[m.TransactionalID]
	if t == nil || !t.isCompleting() || t.Producer() != m.Producer {
		return Decision{}
	}
	t.completedHere = true
	next := t.Value
	p := afterCompletion(&next)
	next.ProducerID, next.ProducerEpoch, next.NextProducerID = p.ID, p.Epoch, noProducer
	next.TransactionPartitions = []topicPartitions{}
	next.TransactionStatus = int8(CompleteAbort)
	if m.Commit {
		next.TransactionStatus = int8(CompleteCommit)
	}
	return Decision{Records: []runtime.Record{s.write(t.ID, &next, &x)}}
}

package txnstate

import (
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Add returns the decision for an AddPartitionsToTxn. The partitions are added to the transaction. If
// there is no transaction, a new one begins. The parameter `version` is the transaction version of the
// request, 0 or 2.
func (s *Store) Add(id string, p Producer, partitions []ids.TopicPartition, version int16, x Context) Decision {
	t := s.byID[id]
	switch {
	case t == nil:
		return refuse(kerr.InvalidProducerIDMapping)
	case t.isCompleting():
		// The transaction's state is checked before the producer id, because the producer may already use its
		// next id.
		return stillCompleting
	}
	if err := t.owns(p); err != nil {
		return refuse(err)
	}
	next := t.Value
	if t.Status() != Ongoing {
		next.TransactionPartitions, next.TransactionStartTimestampMs = nil, x.Now
	} else if t.hasAll(partitions) {
		return Decision{}
	}
	next.TransactionStatus, next.ClientTransactionVersion = int8(Ongoing), version
	next.LastProducerEpoch = noEpoch // the producer has received its epoch
	next.TransactionPartitions = union(next.TransactionPartitions, partitions)
	return Decision{Records: []runtime.Record{s.write(id, &next, &x)}}
}

// owns() returns an error unless p may use the transactional id.
func (t *Transaction) owns(p Producer) *kerr.Error {
	switch {
	case t.Value.ProducerID != p.ID:
		return kerr.InvalidProducerIDMapping
	case t.Value.ProducerEpoch != p.Epoch:
		return kerr.ProducerFenced
	}
	return nil
}

func (t *Transaction) hasAll(partitions []ids.TopicPartition) bool {
	for _, tp := range partitions {
		if !t.Has(tp) {
			return false
		}
	}
	return true
}

// Verify returns the producer's transaction, or an error if the producer may not write to it.
// Transaction.Has then reports whether a partition belongs to the transaction.
func (s *Store) Verify(id string, p Producer) (*Transaction, *kerr.Error) {
	t := s.byID[id]
	if t == nil {
		return nil, kerr.InvalidProducerIDMapping
	}
	if err := t.owns(p); err != nil {
		return nil, err
	}
	if t.isCompleting() {
		return nil, kerr.ConcurrentTransactions
	}
	return t, nil
}

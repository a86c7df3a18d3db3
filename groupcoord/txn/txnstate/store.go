package txnstate

import (
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/groupcoord/timer"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/msgspec/wire"
	"github.com/gregorbroker/gregor/protocol/staterecords"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Store holds the transactional ids of one partition of __transaction_state.
type Store struct {
	byID     map[string]*Transaction
	timeouts timer.Queue[*Transaction] // timeouts of Ongoing transactions
	bytes    int
}

// New makes an empty Store.
func New() *Store { return &Store{byID: map[string]*Transaction{}} }

// Context contains everything that a decision depends on, except the state and the request.
type Context struct {
	Now     int64 // ms since 1970
	Version int16 // the finalized level of transaction.version
	FreshID int64 // a producer id that was never used before; -1 = not available
}

// Decision is the outcome of an operation.
type Decision struct {
	Err *kerr.Error // the error to answer with; nil = success
	// Records must be committed before the answer is given.
	Records []runtime.Record
	// Producer is the answer of Init and End.
	Producer Producer
	// Markers, if not nil, must be written after the records are committed.
	Markers *Markers
	// NeedsID means that nothing was decided, because a new producer id is needed. The caller must set
	// Context.FreshID and call again.
	NeedsID bool
	// Completing means that Err is CONCURRENT_TRANSACTIONS because markers are being written. The request
	// can succeed after the markers are written.
	Completing bool
}

func refuse(err *kerr.Error) Decision { return Decision{Err: err} }

var stillCompleting = Decision{Err: kerr.ConcurrentTransactions, Completing: true}

// Markers are the control records that end a transaction in its partitions.
type Markers struct {
	TransactionalID string
	Producer        Producer
	Commit          bool
	Version         int16 // 2 if the epoch was raised for the markers (KIP-890), else 0
	Partitions      []ids.TopicPartition
	StartedAt       int64 // of the transaction, in ms since 1970
}

// Get returns the state of a transactional id, nil if there is none.
func (s *Store) Get(id string) *Transaction { return s.byID[id] }

// Len is the number of transactional ids.
func (s *Store) Len() int { return len(s.byID) }

// Select lists the transactional ids for which wanted() is true, in order.
func (s *Store) Select(wanted func(*Transaction) bool) (out []*Transaction) {
	for _, t := range s.byID {
		if wanted(t) {
			out = append(out, t)
		}
	}
	slices.SortFunc(out, func(a, b *Transaction) int { return strings.Compare(a.ID, b.ID) })
	return out
}

// Replay applies a record of the log. Records of unknown types are skipped, as in
// Kafka, so that logs of newer brokers can be read.
func (s *Store) Replay(key, value []byte) error {
	k, v, _, err := staterecords.Transactions.Parse(key, value)
	if err != nil {
		if k == nil && staterecords.IsUnknown(err) {
			return nil
		}
		return err
	}
	id := k.(*staterecords.TransactionLogKey).TransactionalID
	t := s.byID[id]
	if t != nil {
		s.bytes -= t.bytes()
	}
	if v == nil {
		if t != nil {
			s.timeouts.Cancel(&t.timeout)
			delete(s.byID, id)
		}
		return nil
	}
	if t == nil {
		t = &Transaction{ID: id}
		t.timeout.Value = t
		s.byID[id] = t
	}
	t.Value = *v.(*staterecords.TransactionLogValue)
	normalize(t.Value.TransactionPartitions)
	s.bytes += t.bytes()
	if t.Status() == Ongoing && t.Value.TransactionTimeoutMs != NoTimeout {
		s.timeouts.Set(&t.timeout, t.Value.TransactionStartTimestampMs+int64(t.Value.TransactionTimeoutMs))
	} else {
		s.timeouts.Cancel(&t.timeout)
	}
	return nil
}

// write returns the record with the next state of a transactional id.
func (s *Store) write(id string, next *staterecords.TransactionLogValue, x *Context) runtime.Record {
	if t := s.byID[id]; t != nil {
		next.PreviousProducerID = t.Value.ProducerID
	}
	next.TransactionLastUpdateTimestampMs = x.Now
	version := int16(0)
	changesID := next.NextProducerID != noProducer || next.PreviousProducerID != next.ProducerID
	if x.Version >= 1 || changesID || next.LastProducerEpoch != noEpoch {
		version = 1 // version 0 has no tagged fields
	}
	return runtime.Record{Key: keyOf(id), Value: next.AppendTo(wire.AppendInt16(nil, version), version)}
}

func keyOf(id string) []byte {
	k := staterecords.TransactionLogKey{TransactionalID: id}
	return k.AppendTo(wire.AppendInt16(nil, k.ApiKey()), 0)
}

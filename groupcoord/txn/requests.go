package txn

import (
	"github.com/gregorbroker/gregor/groupcoord/txn/txnstate"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// These are the lowest request versions whose clients know PRODUCER_FENCED. Lower versions get
// INVALID_PRODUCER_EPOCH instead.
const (
	initFencedSince = 4
	addFencedSince  = 2
	endFencedSince  = 2
)

func knownFenced(code, version, since int16) int16 {
	if code == kerr.ProducerFenced.Code && version < since {
		return kerr.InvalidProducerEpoch.Code
	}
	return code
}

// InitProducerID handles versions 0 to 5. The request must have a transactional id that is not empty,
// and an allowed timeout.
func (s *Service) InitProducerID(admit fair.Admission, req *kmsg.InitProducerIDRequest, reply func(*kmsg.InitProducerIDResponse)) {
	var expected *txnstate.Producer
	if req.Version >= 3 && req.ProducerID != -1 {
		expected = &txnstate.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}
	}
	id := *req.TransactionalID
	s.run(id, func(store *txnstate.Store, x txnstate.Context) txnstate.Decision {
		isNew := store.Get(id) == nil && x.FreshID < 0 // the second run, with a producer id, is admitted already
		if isNew && admit.Check(s.o.Table, int64(txnstate.BytesOfID(id))) != nil {
			return txnstate.Decision{Err: kerr.CoordinatorLoadInProgress}
		}
		return store.Init(id, req.TransactionTimeoutMillis, expected, x)
	}, func(d txnstate.Decision, err error) {
		r := kmsg.NewPtrInitProducerIDResponse()
		r.Version, r.ProducerID, r.ProducerEpoch = req.Version, -1, -1
		if r.ErrorCode = knownFenced(codeOf(d, err), req.Version, initFencedSince); r.ErrorCode == 0 {
			r.ProducerID, r.ProducerEpoch = d.Producer.ID, d.Producer.Epoch
		}
		reply(r)
	})
}

// Addition is a request to make partitions part of a transaction.
type Addition struct {
	TransactionalID string
	Producer        txnstate.Producer
	Partitions      []ids.TopicPartition
	// Version is the transaction version of the request: 2 if a broker adds the partitions of a Produce
	// request (KIP-890), else 0.
	Version int16
	// Hold is set if another broker asks. Its connection has the requests of many producers, so the request may
	// wait for brokerWait at most, and must not delay another request. If Hold returns false, the request must be
	// answered now. If Hold returns true, the connection later calls release() when another request arrives, the
	// connection closes, or the server stops. The other broker repeats a request that was refused.
	Hold func(release func()) bool
}

// brokerWait is the longest time, in ms, that a request of another broker waits for a transaction to complete.
// Most transactions complete within 1 ms. An Apache Kafka broker sends its next request only after the response.
const brokerWait = 5

// AddPartitions adds partitions to the producer's transaction, or begins a transaction if there is
// none. If the producer's previous transaction is not complete yet, the request waits.
func (s *Service) AddPartitions(a Addition, reply func(code int16)) {
	if a.TransactionalID == "" {
		reply(kerr.InvalidRequest.Code)
		return
	}
	wait := s.o.Config.CompletionWait
	if a.Hold != nil {
		wait = min(wait, brokerWait)
	}
	s.start(&operation{id: a.TransactionalID, waits: wait, hold: a.Hold, decide: func(store *txnstate.Store, x txnstate.Context) txnstate.Decision {
		return store.Add(a.TransactionalID, a.Producer, a.Partitions, a.Version, x)
	}, reply: func(d txnstate.Decision, err error) { reply(codeOf(d, err)) }})
}

// VerifyPartitions reports which partitions belong to the producer's transaction. The callback
// receives the error code for all partitions. If the code is 0, has[i] reports whether the transaction
// contains a.Partitions[i].
func (s *Service) VerifyPartitions(a Addition, reply func(code int16, has []bool)) {
	if a.TransactionalID == "" {
		reply(kerr.InvalidRequest.Code, nil)
		return
	}
	has := make([]bool, len(a.Partitions))
	s.run(a.TransactionalID, func(store *txnstate.Store, _ txnstate.Context) txnstate.Decision {
		t, err := store.Verify(a.TransactionalID, a.Producer)
		if err == nil {
			for i, tp := range a.Partitions {
				has[i] = t.Has(tp)
			}
		}
		return txnstate.Decision{Err: err}
	}, func(d txnstate.Decision, err error) { reply(codeOf(d, err), has) })
}

// AddOffsets handles AddOffsetsToTxn, versions 0 to 4. It adds a partition to the transaction: the
// partition of __consumer_offsets that stores the group.
func (s *Service) AddOffsets(req *kmsg.AddOffsetsToTxnRequest, groupPartition int32, reply func(*kmsg.AddOffsetsToTxnResponse)) {
	s.AddPartitions(Addition{
		TransactionalID: req.TransactionalID, Producer: txnstate.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch},
		Partitions: []ids.TopicPartition{{Topic: ids.OffsetsTopic, Partition: groupPartition}},
	}, func(code int16) {
		r := kmsg.NewPtrAddOffsetsToTxnResponse()
		r.Version, r.ErrorCode = req.Version, knownFenced(code, req.Version, addFencedSince)
		reply(r)
	})
}

// EndWithEpoch is the lowest version of EndTxn that raises the producer epoch (KIP-890).
const EndWithEpoch = 5

// EndTxn handles versions 0 to 5.
func (s *Service) EndTxn(req *kmsg.EndTxnRequest, reply func(*kmsg.EndTxnResponse)) {
	s.end(req, reply, func(store *txnstate.Store, p txnstate.Producer, x txnstate.Context) txnstate.Decision {
		if req.Version >= EndWithEpoch {
			return store.End(req.TransactionalID, p, req.Commit, x)
		}
		return store.EndWithoutEpoch(req.TransactionalID, p, req.Commit, x)
	})
}

// AbortIfAny handles an abort before version 5 as txnstate.Store.AbortIfAny does.
func (s *Service) AbortIfAny(req *kmsg.EndTxnRequest, sentNoCommit bool, reply func(*kmsg.EndTxnResponse)) {
	s.end(req, reply, func(store *txnstate.Store, p txnstate.Producer, x txnstate.Context) txnstate.Decision {
		return store.AbortIfAny(req.TransactionalID, p, sentNoCommit, x)
	})
}

// endFunc decides on an EndTxn.
type endFunc func(*txnstate.Store, txnstate.Producer, txnstate.Context) txnstate.Decision

func (s *Service) end(req *kmsg.EndTxnRequest, reply func(*kmsg.EndTxnResponse), decide endFunc) {
	answer := func(d txnstate.Decision, err error) {
		r := kmsg.NewPtrEndTxnResponse()
		r.Version, r.ProducerID, r.ProducerEpoch = req.Version, -1, -1
		if r.ErrorCode = knownFenced(codeOf(d, err), req.Version, endFencedSince); r.ErrorCode == 0 {
			r.ProducerID, r.ProducerEpoch = d.Producer.ID, d.Producer.Epoch
		}
		reply(r)
	}
	if req.TransactionalID == "" {
		answer(txnstate.Decision{Err: kerr.InvalidRequest}, nil)
		return
	}
	p := txnstate.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}
	s.run(req.TransactionalID, func(store *txnstate.Store, x txnstate.Context) txnstate.Decision { return decide(store, p, x) }, answer)
}

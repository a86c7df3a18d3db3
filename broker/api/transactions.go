package api

import (
	"slices"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/groupcoord/txn"
	"github.com/gregorbroker/gregor/groupcoord/txn/txnstate"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Transactions is the transaction coordinator, as the handlers see it.
type Transactions interface {
	InitProducerID(fair.Admission, *kmsg.InitProducerIDRequest, func(*kmsg.InitProducerIDResponse))
	AddPartitions(txn.Addition, func(code int16))
	VerifyPartitions(txn.Addition, func(code int16, has []bool))
	AddOffsets(*kmsg.AddOffsetsToTxnRequest, int32, func(*kmsg.AddOffsetsToTxnResponse))
	EndTxn(*kmsg.EndTxnRequest, func(*kmsg.EndTxnResponse))
	AbortIfAny(req *kmsg.EndTxnRequest, sentNoCommit bool, reply func(*kmsg.EndTxnResponse))
	// MayBeLate reports whether a producer's request must be refused, because its own retry may have overtaken it.
	MayBeLate(a conn.Arrival, id string, p txnstate.Producer) bool
	Describe(id string, reply func(kmsg.DescribeTransactionsResponseTransactionState))
	List(*kmsg.ListTransactionsRequest, func(*kmsg.ListTransactionsResponse))
	// CommitOffsets may wait for the transaction coordinator.
	CommitOffsets(fair.Admission, conn.Arrival, *kmsg.TxnOffsetCommitRequest, func(*kmsg.TxnOffsetCommitResponse))
	// Admit asks the transaction's coordinator, on this or another broker, whether the producer may write
	// to the partitions. It waits for the response.
	Admit(txn.Addition) []int16
	// WriteMarker appends a marker to a partition that this broker leads.
	WriteMarker(conn.Arrival, ids.TopicPartition, runtime.Marker, func(error))
}

// unconfirmed is a batch of a Produce request. If the batch begins a transaction in its partition, the
// broker asks the transaction coordinator and then tries the append again.
type unconfirmed struct {
	n     int // index of the partition in the request
	part  *replica.Partition
	batch batch.View
	out   *kmsg.ProduceResponseTopicPartition
	check *replica.TransactionCheck // nil: nothing to check
	seen  *partlog.Inspection       // nil unless the topic validates schemas
	asked int                       // how often the coordinator has confirmed the transaction
}

// maxConfirmations is how often the coordinator is asked about a batch. Asking once may not be enough:
// if the marker of the producer's previous transaction arrives after the confirmation, the coordinator
// must be asked again.
const maxConfirmations = 3

// implicitAdd is the first version of Produce with which producers need not add partitions to the
// transaction themselves (KIP-890).
const implicitAdd = 12

// confirm asks the transaction coordinator about the partitions in which the request begins a
// transaction, and then appends to these partitions.
func (p *produceCall) confirm() {
	for len(p.unconfirmed) > 0 {
		list := p.unconfirmed
		n := 1 // number of batches of the first producer; normally a request has only one producer
		for n < len(list) && list[n].check.ProducerID == list[0].check.ProducerID && list[n].check.Epoch == list[0].check.Epoch {
			n++
		}
		p.unconfirmed = slices.Clone(list[n:])
		p.confirmProducer(list[:n])
	}
}

func (p *produceCall) confirmProducer(list []unconfirmed) {
	a := txn.Addition{TransactionalID: *p.req.TransactionID, Producer: txnstate.Producer{ID: list[0].check.ProducerID, Epoch: list[0].check.Epoch}}
	if p.req.Version >= implicitAdd {
		a.Version = 2
	}
	for _, b := range list {
		a.Partitions = append(a.Partitions, b.part.TP())
	}
	for i, code := range p.h.transactions.Admit(a) {
		b := list[i]
		if err := p.admission(code); err != nil {
			p.recordFailure(b.part.TP(), b.part.TopicID(), replica.SequencesOf(b.batch), err)
			p.finishPartition(b.n, b.out, replica.AppendResult{Err: err})
			continue
		}
		b.asked, b.check.Confirmed = b.asked+1, true
		p.appendBatch(b)
	}
}

// admission converts the coordinator's error code to the error that producers expect.
func (p *produceCall) admission(code int16) error {
	switch err := kerr.TypedErrorForCode(code); err {
	case nil:
		return nil
	case kerr.ProducerFenced:
		return kerr.InvalidProducerEpoch
	case kerr.ConcurrentTransactions, kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable, kerr.NotCoordinator:
		// After this error, producers send the batch again and do not request new metadata first.
		return withMessage{kerr.NotEnoughReplicas, "Unable to verify the partition has been added to the transaction. Underlying error: " + err.Message}
	case kerr.TransactionAbortable:
		if p.req.Version < implicitAdd-1 {
			return withMessage{kerr.InvalidTxnState, "Partition was not added to the transaction"}
		}
		return err
	default:
		return err
	}
}

package nodes

import (
	"cmp"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// transactionState is the part of rdkafka that talks to the transaction coordinator.
type transactionState struct {
	coordinator int
	added       map[int32]bool // the partitions of the open transaction; nil between transactions and during an abort
	adding      bool           // AddPartitionsToTxn is in flight, or waits for its retry
	mayBeOpen   bool           // AddPartitionsToTxn was sent, so an abort must send EndTxn
	isOpen      bool           // AddPartitionsToTxn has succeeded
	abortable   error
}

func (t *transactionState) maySend(id *string, partition int32) bool {
	return id == nil || t.added[partition] && t.abortable == nil
}

func (t *transactionState) fail(err error) { t.abortable = cmp.Or(t.abortable, err) }

// stepTransaction looks for the coordinator, and adds the partitions that have batches.
func (k *rdkafka) stepTransaction() {
	t := &k.txn
	if t.coordinator <= 0 {
		k.askAnyBroker(&kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: *k.txnID, CoordinatorType: 1}, func(resp kmsg.Response) {
			t.coordinator = int(resp.(*kmsg.FindCoordinatorResponse).NodeID)
		})
		return
	}
	var missing []int32
	for i := range int32(len(k.outbox)) {
		if len(k.outbox[i].batches) > 0 && !t.added[i] {
			missing = append(missing, i)
		}
	}
	if missing == nil || t.adding || t.added == nil || t.abortable != nil {
		return
	}
	added := t.added // an answer after the abort changes nothing
	t.adding, t.mayBeOpen = true, true
	req := &kmsg.AddPartitionsToTxnRequest{TransactionalID: *k.txnID, ProducerID: k.id, ProducerEpoch: k.epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: k.topic, Partitions: missing}}}
	k.askCoordinator(req, func(resp kmsg.Response) {
		if resp == nil {
			k.after(5*retryBackoff, func() { t.adding = false })
			return
		}
		t.adding, t.isOpen = false, true
		for _, partition := range missing {
			added[partition] = true
		}
	})
}

// askCoordinator calls done with the response, or with nil after an error.
func (k *rdkafka) askCoordinator(req kmsg.Request, done func(kmsg.Response)) {
	k.pipelines.send(route{k.txn.coordinator, true}, req, func(resp kmsg.Response) {
		var err error = kerr.NotCoordinator
		switch r := resp.(type) {
		case *kmsg.InitProducerIDResponse:
			err = kerr.ErrorForCode(r.ErrorCode)
		case *kmsg.AddPartitionsToTxnResponse:
			err = kerr.ErrorForCode(r.Topics[0].Partitions[0].ErrorCode)
		case *kmsg.EndTxnResponse:
			err = kerr.ErrorForCode(r.ErrorCode)
		}
		switch err {
		case nil:
			done(resp)
			return
		case kerr.NotCoordinator, kerr.CoordinatorNotAvailable:
			k.txn.coordinator = 0
		case kerr.CoordinatorLoadInProgress, kerr.ConcurrentTransactions, kerr.UnknownTopicOrPartition, kerr.OperationNotAttempted:
		default:
			k.fatal = err
		}
		done(nil)
	})
}

// insist repeats a request to the coordinator until it succeeds. It returns nil if the client has ended.
func (k *rdkafka) insist(req kmsg.Request) (resp kmsg.Response) {
	for backoff := retryBackoff; k.runUntil(func() bool { return k.txn.coordinator > 0 }); backoff = min(2*backoff, maxRetryBackoff) {
		answered := false
		k.askCoordinator(req, func(r kmsg.Response) { resp, answered = r, true })
		if !k.runUntil(func() bool { return answered }) || resp != nil {
			return resp
		}
		k.runFor(backoff, nil)
	}
	return nil
}

// initProducer gets a producer id, or the next epoch of a transactional producer. It reports whether the client goes on.
func (k *rdkafka) initProducer() bool {
	req := &kmsg.InitProducerIDRequest{Version: 4, TransactionalID: k.txnID, ProducerID: k.id, ProducerEpoch: k.epoch,
		TransactionTimeoutMillis: int32(transactionTimeout.Milliseconds())}
	apply := func(resp kmsg.Response) {
		if r, ok := resp.(*kmsg.InitProducerIDResponse); ok && r.ErrorCode == 0 {
			k.setEpoch(r.ProducerID, r.ProducerEpoch)
		}
	}
	k.needsEpoch = k.txnID != nil
	if k.txnID != nil {
		apply(k.insist(req))
		return !k.needsEpoch
	}
	return k.runUntil(func() bool {
		if k.id < 0 {
			k.askAnyBroker(req, apply)
		}
		return k.id >= 0
	})
}

func (k *rdkafka) begin() {
	k.txn.added, k.txn.mayBeOpen, k.txn.isOpen, k.txn.abortable = map[int32]bool{}, false, false, nil
}

// flush waits until all batches are acknowledged, and reports whether they are.
func (k *rdkafka) flush(limit time.Duration) bool {
	k.runFor(limit, func() bool { return k.isFlushed() || k.txn.abortable != nil })
	return k.isFlushed() && k.txn.abortable == nil && k.fatal == nil
}

// end sends EndTxn, and reports whether it has succeeded.
func (k *rdkafka) end(commit bool) bool {
	k.txn.added = nil
	return k.insist(&kmsg.EndTxnRequest{Version: 1, TransactionalID: *k.txnID, ProducerID: k.id, ProducerEpoch: k.epoch, Commit: commit}) != nil
}

// abort waits for the batches in flight, but not for AddPartitionsToTxn. It reports whether the client goes on.
func (k *rdkafka) abort() bool {
	k.txn.added = nil
	purged := k.runUntil(func() bool {
		k.purge()
		return k.isFlushed()
	})
	if !purged || k.txn.mayBeOpen && !k.end(false) {
		return false
	}
	return !k.needsEpoch || k.initProducer()
}

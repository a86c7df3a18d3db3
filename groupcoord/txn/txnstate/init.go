package txnstate

import (
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/staterecords"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Init returns the decision for an InitProducerId. From then on, only the producer that has sent the
// request may use the transactional id. The parameter `expected`, if not nil, is the producer id and
// epoch that the producer has used so far (KIP-360). If another producer has used the transactional id
// since then, the request is refused. If a transaction is Ongoing, Init aborts it, and the producer
// must send the request again. A producer that repeats a raise gets the same epoch again.
func (s *Store) Init(id string, timeoutMs int32, expected *Producer, x Context) Decision {
	t, sender := s.byID[id], Producer{noProducer, noEpoch}
	if expected != nil {
		sender = *expected
	}
	if t == nil {
		return s.renew(id, timeoutMs, sender, x)
	}
	repeated := t.wasRaisedFrom(sender)
	switch {
	case t.isCompleting():
		return stillCompleting
	case expected != nil && sender != t.Producer() && !repeated:
		return refuse(kerr.ProducerFenced)
	case t.Status() == Ongoing:
		d := s.abort(t, sender.Epoch, x)
		d.Err = kerr.ConcurrentTransactions
		return d
	case repeated && t.Value.ProducerEpoch <= lastEpoch:
		if timeoutMs != t.Value.TransactionTimeoutMs {
			return s.initialized(id, t.Producer(), timeoutMs, sender, &x)
		}
		return Decision{Producer: t.Producer()} // another record would overwrite the previous producer id
	case t.epochsUsedUp():
		return s.renew(id, timeoutMs, sender, x)
	}
	return s.initialized(id, Producer{t.Value.ProducerID, t.Value.ProducerEpoch + 1}, timeoutMs, sender, &x)
}

// renew gives the transactional id a new producer id.
func (s *Store) renew(id string, timeoutMs int32, sender Producer, x Context) Decision {
	if x.FreshID == noProducer {
		return Decision{NeedsID: true}
	}
	return s.initialized(id, Producer{x.FreshID, 0}, timeoutMs, sender, &x)
}

// initialized returns the decision that gives p to the sender of an InitProducerId.
func (s *Store) initialized(id string, p Producer, timeoutMs int32, sender Producer, x *Context) Decision {
	next := &staterecords.TransactionLogValue{}
	next.Default()
	next.ProducerID, next.ProducerEpoch, next.TransactionTimeoutMs = p.ID, p.Epoch, timeoutMs
	next.PreviousProducerID, next.LastProducerEpoch, next.TransactionStartTimestampMs = p.ID, sender.Epoch, -1
	if t := s.byID[id]; t != nil {
		next.ClientTransactionVersion = t.Value.ClientTransactionVersion
	} else if sender.ID != noProducer { // the transactional id has expired
		next.PreviousProducerID = sender.ID
	}
	return Decision{Producer: p, Records: []runtime.Record{s.write(id, next, x)}}
}

// wasRaisedFrom reports whether the current epoch is meant for p, which may have missed the answer.
func (t *Transaction) wasRaisedFrom(p Producer) bool {
	last := Producer{t.Value.ProducerID, t.Value.LastProducerEpoch}
	if last.Epoch >= t.Value.ProducerEpoch { // the raise has begun a new producer id
		last.ID = t.Value.PreviousProducerID
	}
	return last.Epoch != noEpoch && p == last
}

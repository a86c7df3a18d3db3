package api

import (
	"sync/atomic"

	"github.com/gregorbroker/gregor/broker/coord"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/groupcoord/txn"
	"github.com/gregorbroker/gregor/groupcoord/txn/txnstate"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AddPartitionsToTxn, versions 0 to 5. Up to version 3 a producer adds partitions before it writes to
// them. From version 4 on brokers send the request, for several transactions at a time. With this
// request a broker either asks whether the producer has added its partitions, or adds the partitions
// for the producer (KIP-890).
//
// v2: the error PRODUCER_FENCED. v3: flexible. v4: for brokers. v5: the producer epoch increases with
// each transaction.
type addPartitionsToTxn struct {
	transactions Transactions
	image        func() *image.Image
	access       *Authorizer
}

func newAddPartitionsToTxn(t Transactions, c *Cluster, access *Authorizer) Handle {
	return Typed(addPartitionsToTxn{t, c.Image, access}.handle)
}

func (h addPartitionsToTxn) handle(c *conn.Call, req *kmsg.AddPartitionsToTxnRequest) {
	resp := req.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
	a := h.access.of(c)
	if req.Version >= 4 && !a.cluster(opClusterAction) {
		c.Reply(refused(req, kerr.ClusterAuthorizationFailed))
		return
	}
	c.Exempt = req.Version >= 4 // another broker asks, and its producers wait
	if req.Version < 4 {
		if !a.transaction(opWrite, req.TransactionalID) {
			c.Reply(refused(req, kerr.TransactionalIDAuthorizationFailed))
			return
		}
		c.Conn.InTransaction = true
		if h.transactions.MayBeLate(c.Arrival(), req.TransactionalID, txnstate.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}) {
			c.Reply(refused(req, kerr.CoordinatorLoadInProgress))
			return
		}
		h.handleProducer(&a, req, func(codes []int16) {
			next := 0
			resp.Topics = codesByTopic(req.Topics, func() int16 { next++; return codes[next-1] })
			c.Reply(resp)
		})
		return
	}
	resp.Transactions = make([]kmsg.AddPartitionsToTxnResponseTransaction, len(req.Transactions))
	var left atomic.Int32
	left.Store(int32(len(req.Transactions)) + 1)
	done := func() {
		if left.Add(-1) == 0 {
			c.Reply(resp)
		}
	}
	hold := c.Hold
	if len(req.Transactions) > 1 { // a transaction must not delay the answers for the others
		hold = func(func()) bool { return false }
	}
	for i := range req.Transactions {
		h.handleBroker(req.Version, &req.Transactions[i], hold, func(r kmsg.AddPartitionsToTxnResponseTransaction) {
			resp.Transactions[i] = r
			done()
		})
	}
	done()
}

// handleProducer handles the request of a single producer: either all partitions are added, or none of them.
func (h addPartitionsToTxn) handleProducer(client *access, req *kmsg.AddPartitionsToTxnRequest, reply func(codes []int16)) {
	a := txn.Addition{TransactionalID: req.TransactionalID, Producer: txnstate.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			a.Partitions = append(a.Partitions, ids.TopicPartition{Topic: t.Topic, Partition: p})
		}
	}
	codes, exist := h.checkPartitions(client, a.Partitions)
	if !exist {
		reply(codes)
		return
	}
	h.transactions.AddPartitions(a, func(code int16) {
		if code == kerr.ProducerFenced.Code && req.Version < 2 {
			code = kerr.InvalidProducerEpoch.Code
		}
		for i := range codes {
			codes[i] = code
		}
		reply(codes)
	})
}

// checkPartitions reports whether all partitions exist and the client may write to them. If one
// partition fails the check, no partition is added, and codes contains an error for each partition.
func (h addPartitionsToTxn) checkPartitions(a *access, partitions []ids.TopicPartition) (codes []int16, ok bool) {
	codes, ok = make([]int16, len(partitions)), true
	for i, tp := range partitions {
		codes[i] = kerr.OperationNotAttempted.Code
		if !a.topic(opWrite, tp.Topic) {
			codes[i], ok = kerr.TopicAuthorizationFailed.Code, false
		} else if h.image().Topics.Partition(tp) == nil {
			codes[i], ok = kerr.UnknownTopicOrPartition.Code, false
		}
	}
	return codes, ok
}

// codesByTopic builds the topics of the response. It calls next() once per partition to get the
// partition's error code.
func codesByTopic(topics []kmsg.AddPartitionsToTxnRequestTopic, next func() int16) (out []kmsg.AddPartitionsToTxnResponseTopic) {
	for _, t := range topics {
		r := kmsg.NewAddPartitionsToTxnResponseTopic()
		r.Topic = t.Topic
		for _, p := range t.Partitions {
			rp := kmsg.NewAddPartitionsToTxnResponseTopicPartition()
			rp.Partition, rp.ErrorCode = p, next()
			r.Partitions = append(r.Partitions, rp)
		}
		out = append(out, r)
	}
	return out
}

// handleBroker handles one transaction of a broker's request.
func (h addPartitionsToTxn) handleBroker(version int16, t *kmsg.AddPartitionsToTxnRequestTransaction, hold func(func()) bool, reply func(kmsg.AddPartitionsToTxnResponseTransaction)) {
	a := txn.Addition{TransactionalID: t.TransactionalID, Producer: txnstate.Producer{ID: t.ProducerID, Epoch: t.ProducerEpoch}, Hold: hold}
	if version >= 5 {
		a.Version = 2
	}
	for _, topic := range t.Topics {
		for _, p := range topic.Partitions {
			a.Partitions = append(a.Partitions, ids.TopicPartition{Topic: topic.Topic, Partition: p})
		}
	}
	codes, exist := h.checkPartitions(&access{}, a.Partitions)
	answer := func() {
		out := kmsg.NewAddPartitionsToTxnResponseTransaction()
		out.TransactionalID = t.TransactionalID
		next := 0
		for _, topic := range t.Topics {
			r := kmsg.NewAddPartitionsToTxnResponseTransactionTopic()
			r.Topic = topic.Topic
			for _, p := range topic.Partitions {
				rp := kmsg.NewAddPartitionsToTxnResponseTransactionTopicPartition()
				rp.Partition, rp.ErrorCode = p, codes[next]
				r.Partitions = append(r.Partitions, rp)
				next++
			}
			out.Topics = append(out.Topics, r)
		}
		reply(out)
	}
	if !exist {
		answer()
		return
	}
	if t.VerifyOnly {
		h.transactions.VerifyPartitions(a, func(code int16, has []bool) {
			coord.VerifiedCodes(code, has, codes)
			answer()
		})
		return
	}
	h.transactions.AddPartitions(a, func(code int16) {
		for i := range codes {
			codes[i] = code
		}
		answer()
	})
}

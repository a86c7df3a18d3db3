package twin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// txnProducer is a producer with a transactional id.
type txnProducer struct {
	ID    string // the transactional id
	PID   int64
	Epoch int16
}

// producerChange changes a valid producer, for example its epoch. The changed producer is then used in a
// request.
type producerChange func(r *Run, p txnProducer) txnProducer

// invalidProducers lists the changes after which the coordinator must refuse a producer.
var invalidProducers = []struct {
	name string
	is   producerChange
}{
	{"producer id of another", func(_ *Run, p txnProducer) txnProducer { p.PID += 1000; return p }},
	{"epoch of the past", func(_ *Run, p txnProducer) txnProducer { p.Epoch--; return p }},
	{"epoch of the future", func(_ *Run, p txnProducer) txnProducer { p.Epoch++; return p }},
	{"unknown transactional id", func(r *Run, p txnProducer) txnProducer {
		p.ID = r.Name("nobody")
		r.TransactionCoordinator(p.ID)
		return p
	}},
	{"empty transactional id", func(_ *Run, p txnProducer) txnProducer { p.ID = ""; return p }},
}

// TransactionCoordinator returns as soon as the given transactional id has a coordinator that has
// loaded its state.
func (r *Run) TransactionCoordinator(id string) {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.Version, req.CoordinatorKey, req.CoordinatorType = 3, id, 1
	r.Eventually("transaction coordinator", func() bool { return r.Do(req).(*kmsg.FindCoordinatorResponse).ErrorCode == 0 })
	r.Eventually("transaction coordinator loaded", func() bool {
		c := r.describeTransaction(id).ErrorCode
		return c != 14 && c != 15 && c != 16
	})
}

func (r *Run) describeTransaction(id string) kmsg.DescribeTransactionsResponseTransactionState {
	return r.Do(describeTransactions(id)).(*kmsg.DescribeTransactionsResponse).TransactionStates[0]
}

// Transactional returns a producer in epoch 1 that has no transaction.
func (r *Run) Transactional(suffix string) txnProducer {
	p := txnProducer{ID: r.Name(suffix)}
	r.TransactionCoordinator(p.ID)
	req := initPID(&p.ID, 60000, -1, -1)
	req.Version = 4
	for range 2 {
		var resp *kmsg.InitProducerIDResponse
		r.Eventually("producer id", func() bool { // a broker that has just started must first get producer ids from the controller
			resp = r.Do(req).(*kmsg.InitProducerIDResponse)
			return resp.ErrorCode != 14
		})
		if resp.ErrorCode != 0 {
			panic(setupFailed{fmt.Errorf("transactional producer: %s", codeName(resp.ErrorCode))})
		}
		p.PID, p.Epoch = resp.ProducerID, resp.ProducerEpoch
	}
	return p
}

// Begin adds partition 0 of a topic to the producer's transaction.
func (r *Run) Begin(p txnProducer, topic string) {
	req := addPartitions(p, false, topic)
	req.Version = 3
	resp := r.Do(req).(*kmsg.AddPartitionsToTxnResponse)
	if c := resp.Topics[0].Partitions[0].ErrorCode; c != 0 {
		panic(setupFailed{fmt.Errorf("begin a transaction: %s", codeName(c))})
	}
}

// Complete waits until the markers of the producer's transaction are written.
func (r *Run) Complete(p txnProducer) {
	r.Eventually("complete transaction", func() bool { return strings.HasPrefix(r.describeTransaction(p.ID).State, "Complete") })
}

// addPartitions returns a request for partition 0 of each topic. It contains both the fields that
// producers set and the fields that brokers set.
func addPartitions(p txnProducer, verify bool, topics ...string) *kmsg.AddPartitionsToTxnRequest {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = p.ID, p.PID, p.Epoch
	x := kmsg.NewAddPartitionsToTxnRequestTransaction()
	x.TransactionalID, x.ProducerID, x.ProducerEpoch, x.VerifyOnly = p.ID, p.PID, p.Epoch, verify
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.AddPartitionsToTxnRequestTopic{Topic: name, Partitions: []int32{0}})
		x.Topics = append(x.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: name, Partitions: []int32{0}})
	}
	req.Transactions = append(req.Transactions, x)
	return req
}

func addOffsets(p txnProducer, group string) *kmsg.AddOffsetsToTxnRequest {
	req := kmsg.NewPtrAddOffsetsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = p.ID, p.PID, p.Epoch, group
	return req
}

func endTxn(p txnProducer, commit bool) *kmsg.EndTxnRequest {
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = p.ID, p.PID, p.Epoch, commit
	return req
}

func (r *Run) txnOffsets(p txnProducer, group, topic string) *kmsg.TxnOffsetCommitRequest {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group, req.Generation = p.ID, p.PID, p.Epoch, group, -1
	t := kmsg.NewTxnOffsetCommitRequestTopic()
	t.Topic, t.TopicID = topic, r.ID(strings.TrimPrefix(topic, r.Name("")))
	part := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	part.Offset, part.LeaderEpoch, part.Metadata = 7, -1, kmsg.StringPtr("note")
	t.Partitions = append(t.Partitions, part)
	req.Topics = append(req.Topics, t)
	return req
}

func describeTransactions(ids ...string) *kmsg.DescribeTransactionsRequest {
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = ids
	return req
}

// withTransaction runs a script with a producer that has begun a transaction in a topic.
func withTransaction(ask func(r *Run, p txnProducer, topic string)) func(*Run) {
	return func(r *Run) {
		p, t := r.Transactional("x"), r.Topic("t", 1)
		r.Begin(p, t)
		ask(r, p, t)
	}
}

// produceTransactional returns a request that writes two records to partition 0 of topic "t".
func (r *Run) produceTransactional(p txnProducer, topic string, sequence int32) *kmsg.ProduceRequest {
	const transactional = 1 << 4
	req := r.Produce(topic, "t", 0, -1, Batch{N: 2, Attributes: transactional, PID: p.PID, Epoch: p.Epoch, Seq: sequence}.Bytes())
	req.TransactionID = &p.ID
	return req
}

// produceInTransaction writes to a partition in which the producer has no records yet.
func produceInTransaction(sequence int32) func(*Run) {
	return withTransaction(func(r *Run, p txnProducer, topic string) { r.Send(r.produceTransactional(p, topic, sequence)) })
}

func transactionScripts() []Script {
	scripts := []Script{
		{Key: 0, Name: "a transaction begins with the first sequence number", Run: produceInTransaction(0)},
		{Key: 0, Name: "a transaction begins with a later sequence number", Run: produceInTransaction(3)},

		{Key: 22, Name: "new transactional id", Run: func(r *Run) {
			id := r.Name("x")
			r.TransactionCoordinator(id)
			r.Send(initPID(&id, 60000, -1, -1))
			r.Send(initPID(&id, 60000, -1, -1))
		}},
		{Key: 22, Name: "no transaction timeout", Run: func(r *Run) { r.Send(initPID(kmsg.StringPtr("x"), 0, -1, -1)) }},
		{Key: 22, Name: "transaction timeout above the limit", Run: func(r *Run) { r.Send(initPID(kmsg.StringPtr("x"), 900_001, -1, -1)) }},
		{Key: 22, Name: "open transaction", Run: withTransaction(func(r *Run, p txnProducer, _ string) {
			r.Send(initPID(&p.ID, 60000, -1, -1))
			r.Complete(p)
			r.Send(initPID(&p.ID, 60000, -1, -1))
		})},
		{Key: 22, Name: "same producer, twice", From: 3, Run: func(r *Run) {
			p := r.Transactional("x")
			r.Send(initPID(&p.ID, 60000, p.PID, p.Epoch))
			r.Send(initPID(&p.ID, 60000, p.PID, p.Epoch))
		}},

		{Key: 24, Name: "known and unknown topic", Run: func(r *Run) {
			r.Send(addPartitions(r.Transactional("x"), false, r.Topic("t", 1), r.Name("none")))
		}},
		{Key: 24, Name: "no topics", Run: func(r *Run) { r.Send(addPartitions(r.Transactional("x"), false)) }},
		{Key: 24, Name: "verifies an added partition", From: 4, Run: withTransaction(func(r *Run, p txnProducer, t string) { r.Send(addPartitions(p, true, t)) })},
		{Key: 24, Name: "verifies another partition", From: 4, Run: withTransaction(func(r *Run, p txnProducer, t string) {
			r.Send(addPartitions(p, true, t, r.Topic("u", 1)))
		})},
		{Key: 24, Name: "verifies a known and an unknown topic", From: 4, Run: withTransaction(func(r *Run, p txnProducer, t string) {
			r.Send(addPartitions(p, true, t, r.Name("none")))
		})},
		{Key: 24, Name: "verifies without a transaction", From: 4, Run: func(r *Run) { r.Send(addPartitions(r.Transactional("x"), true, r.Topic("t", 1))) }},

		{Key: 24, Name: "several transactions", From: 4, Run: func(r *Run) {
			added, verified, fenced := r.Transactional("added"), r.Transactional("verified"), r.Transactional("fenced")
			t, u := r.Topic("t", 1), r.Topic("u", 1)
			r.Begin(verified, t)
			fenced.Epoch--
			req := addPartitions(added, false, t, u)
			for _, other := range []*kmsg.AddPartitionsToTxnRequest{addPartitions(verified, true, t, u), addPartitions(fenced, false, t)} {
				req.Transactions = append(req.Transactions, other.Transactions...)
			}
			r.Send(req)
			r.Send(describeTransactions(added.ID, verified.ID, fenced.ID))
		}},

		{Key: 25, Name: "empty group id", Run: func(r *Run) { r.Send(addOffsets(r.Transactional("x"), "")) }},

		{Key: 26, Name: "commits, twice", Run: withTransaction(func(r *Run, p txnProducer, _ string) {
			r.Send(endTxn(p, true))
			r.Complete(p)
			r.Send(endTxn(p, true))
			r.Send(endTxn(p, false))
		})},
		{Key: 26, Name: "aborts, twice", Run: withTransaction(func(r *Run, p txnProducer, _ string) {
			r.Send(endTxn(p, false))
			r.Complete(p)
			r.Send(endTxn(p, false))
			r.Send(endTxn(p, true))
		})},
		{Key: 26, Name: "commits without a transaction", Run: func(r *Run) { r.Send(endTxn(r.Transactional("x"), true)) }},
		{Key: 26, Name: "aborts without a transaction", Run: func(r *Run) { r.Send(endTxn(r.Transactional("x"), false)) }},

		{Key: 65, Name: "states", Run: withTransaction(func(r *Run, p txnProducer, _ string) {
			r.Send(describeTransactions(p.ID, r.Transactional("y").ID))
			end := endTxn(p, true)
			end.Version = 4
			r.Do(end)
			r.Complete(p)
			r.Send(describeTransactions(p.ID))
		})},
		{Key: 65, Name: "unknown and empty id", Run: func(r *Run) {
			r.TransactionCoordinator(r.Name("x"))
			r.Send(describeTransactions(r.Name("x"), ""))
		}},
	}
	return slices.Concat(scripts, refusedProducerScripts(), markerScripts(), txnOffsetScripts(), listTransactionsScripts())
}

// refusedProducerScripts returns scripts that send each request of a transaction. Each request is sent
// with a valid producer, and with the changed producers that the coordinator must refuse.
func refusedProducerScripts() (scripts []Script) {
	requests := []struct {
		key  int16
		send func(r *Run, p txnProducer, topic string)
	}{
		{22, func(r *Run, p txnProducer, _ string) { r.Send(initPID(&p.ID, 60000, p.PID, p.Epoch)) }},
		{24, func(r *Run, p txnProducer, t string) { r.Send(addPartitions(p, false, t)) }},
		{25, func(r *Run, p txnProducer, _ string) { r.Send(addOffsets(p, r.Name("g"))) }},
		{26, func(r *Run, p txnProducer, _ string) { r.Send(endTxn(p, true)) }},
		{28, func(r *Run, p txnProducer, t string) { r.Send(r.txnOffsets(p, r.Name("g"), t)) }},
	}
	for _, q := range requests {
		for _, s := range invalidProducers {
			from := int16(0)
			if q.key == 22 {
				from = 3 // requests before version 3 do not contain the producer id
			}
			scripts = append(scripts, Script{Key: q.key, Name: "in a transaction, " + s.name, From: from, Run: withTransaction(func(r *Run, p txnProducer, t string) {
				r.Coordinator(r.Name("g"))
				q.send(r, s.is(r, p), t)
			})})
		}
		if q.key != 22 {
			scripts = append(scripts, Script{Key: q.key, Name: "in a transaction, right producer", Run: withTransaction(func(r *Run, p txnProducer, t string) {
				r.Coordinator(r.Name("g"))
				q.send(r, p, t)
			})})
		}
	}
	return scripts
}

func txnOffsetScripts() (scripts []Script) {
	type request = kmsg.TxnOffsetCommitRequest
	commit := func(name string, change func(r *Run, q *request)) {
		scripts = append(scripts, Script{Key: 28, Name: name, Run: withTransaction(func(r *Run, p txnProducer, t string) {
			g := r.Name("g")
			r.Coordinator(g)
			add := addOffsets(p, g)
			add.Version = 3
			r.Do(add)
			req := r.txnOffsets(p, g, t)
			change(r, req)
			r.Send(req)
		})})
	}
	commit("offsets are part of the transaction", func(*Run, *request) {})
	commit("empty group id", func(_ *Run, q *request) { q.Group = "" })
	commit("unknown topic", func(r *Run, q *request) {
		q.Topics[0].Topic, q.Topics[0].TopicID = r.Name("none"), [16]byte{9}
	})
	commit("no topics", func(_ *Run, q *request) { q.Topics = nil })
	commit("metadata too large", func(_ *Run, q *request) {
		q.Topics[0].Partitions[0].Metadata = kmsg.StringPtr(strings.Repeat("x", 5000))
	})
	commit("member of a group that has none", func(_ *Run, q *request) { q.Generation, q.MemberID = 3, "m" })
	return scripts
}

func listTransactionsScripts() (scripts []Script) {
	list := func(name string, from int16, change func(q *kmsg.ListTransactionsRequest)) {
		scripts = append(scripts, Script{Key: 66, Name: name, From: from, Run: withTransaction(func(r *Run, _ txnProducer, _ string) {
			r.Transactional("y")
			req := kmsg.NewPtrListTransactionsRequest()
			change(req)
			r.Send(req)
		})})
	}
	list("all", 0, func(*kmsg.ListTransactionsRequest) {})
	list("by state", 0, func(q *kmsg.ListTransactionsRequest) { q.StateFilters = []string{"Ongoing", "Sleeping"} })
	list("by a producer id that nobody has", 0, func(q *kmsg.ListTransactionsRequest) { q.ProducerIDFilters = []int64{1 << 40} })
	list("by a long duration", 1, func(q *kmsg.ListTransactionsRequest) { q.DurationFilterMillis = 1 << 40 })
	list("by a pattern", 2, func(q *kmsg.ListTransactionsRequest) { q.TransactionalIDPattern = kmsg.StringPtr("twin-.*y") })
	list("by a part of the id", 2, func(q *kmsg.ListTransactionsRequest) { q.TransactionalIDPattern = kmsg.StringPtr("twin") })
	list("by a bad pattern", 2, func(q *kmsg.ListTransactionsRequest) { q.TransactionalIDPattern = kmsg.StringPtr("a(") })
	return scripts
}

package nodes

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tests/history"
)

// Defaults of librdkafka.
const (
	socketTimeout      = time.Minute
	requestTimeout     = 30 * time.Second
	transactionTimeout = time.Minute
	retryBackoff       = 100 * time.Millisecond
	maxRetryBackoff    = time.Second
	maxInFlight        = 5
)

// rdkafka is a model of librdkafka's producer, with the habits in which it differs from Java's and franz-go's:
//
//   - It asks a broker with an open connection for metadata, and only after an error.
//   - It takes the success of a batch for that of all earlier ones, and most errors for "not stored".
//   - After OUT_OF_ORDER_SEQUENCE_NUMBER it raises its epoch, and sends all unacknowledged batches as new ones.
//   - It has transaction version 1, and aborts while other requests are in flight (rdkafka_transactions.go).
//   - An abort gives the sequence numbers of the queued batches to the next transaction, even if they were sent.
type rdkafka struct {
	*producer
	pipelines
	name    string
	txnID   *string // nil for an idempotent producer
	id      int64
	epoch   int16
	outbox  []outbox
	asking  bool      // a request for metadata or for the coordinator is in flight
	askedAt time.Time // of the last such request
	fatal   error     // the application must create another producer

	needsEpoch bool // nothing is sent until the epoch is raised
	txn        transactionState
	onAck      func(history.Send)
}

// outbox has the unacknowledged batches of one partition.
type outbox struct {
	leader, leaderEpoch int32
	stale               bool // the leader must be looked up
	batches             []*openBatch
	next, nextAck       int32 // sequence numbers
	inFlight            int
	draining            bool // after an error, nothing is sent until all batches in flight have an answer
	notBefore           time.Time
}

type openBatch struct {
	records     []*kgo.Record
	finish      []func(offset int64, err error) history.Send
	sequence    int32
	inFlight    bool
	mayBeStored bool
	retries     int
}

var errNoOffset = errors.New("the batch has no known offset")

// newRdkafka returns a new client for a producer. The caller must cancel ctx.
func newRdkafka(ctx context.Context, p *producer, name string, timeout time.Duration) *rdkafka {
	k := &rdkafka{producer: p, name: name, id: -1, epoch: -1, outbox: make([]outbox, len(p.parts)), onAck: func(history.Send) {}}
	k.pipelines = pipelines{eventLoop: eventLoop{ctx, make(chan func(), 64)}, r: p.r, timeout: timeout, open: map[route]*pipeline{}}
	for i := range k.outbox {
		k.outbox[i].leaderEpoch, k.outbox[i].stale = -1, true
	}
	return k
}

// close gives up the batches that have no answer.
func (k *rdkafka) close() {
	k.closeAll()
	for i := range k.outbox {
		for _, b := range k.outbox[i].batches {
			b.end(0, context.Canceled)
		}
	}
}

// runUntil runs the client until the condition holds. It returns false after a fatal error, or if the run has ended.
func (k *rdkafka) runUntil(condition func() bool) bool {
	for k.fatal == nil && k.ctx.Err() == nil {
		k.step()
		if condition() {
			return true
		}
		select {
		case f := <-k.events:
			f()
		case <-k.ctx.Done():
		}
	}
	return false
}

// runFor is like runUntil, with a time limit. The condition may be nil.
func (k *rdkafka) runFor(d time.Duration, condition func() bool) bool {
	passed := false
	defer k.after(d, func() { passed = true }).Stop()
	return k.runUntil(func() bool { return passed || condition != nil && condition() })
}

// produce queues a batch of n records.
func (k *rdkafka) produce(partition int32, n int) (values []history.Value) {
	o := &k.outbox[partition]
	b := &openBatch{sequence: o.next}
	for range n {
		record, finish := k.Next(partition)
		b.records, b.finish = append(b.records, record), append(b.finish, finish)
		values = append(values, k.Last())
	}
	o.batches, o.next = append(o.batches, b), o.next+int32(n)
	return values
}

func (b *openBatch) end(offset int64, err error) (last history.Send) {
	for i, finish := range b.finish {
		last = finish(offset+int64(i), err)
	}
	return last
}

func (k *rdkafka) isFlushed() bool {
	return !slices.ContainsFunc(k.outbox, func(o outbox) bool { return len(o.batches) > 0 })
}

func (k *rdkafka) isDrained() bool {
	return !slices.ContainsFunc(k.outbox, func(o outbox) bool { return o.inFlight > 0 })
}

// step sends what can be sent.
func (k *rdkafka) step() {
	if k.txnID != nil {
		k.stepTransaction()
	} else if k.needsEpoch && k.isDrained() {
		k.setEpoch(k.id, k.epoch+1)
	}
	for i := range k.outbox {
		o := &k.outbox[i]
		if len(o.batches) > 0 && o.stale {
			k.askAnyBroker(&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: &k.topic}}}, k.applyMetadata)
		}
		o.draining = o.draining && o.inFlight > 0
		if o.draining || o.leader <= 0 || k.needsEpoch || time.Now().Before(o.notBefore) || !k.txn.maySend(k.txnID, int32(i)) {
			continue
		}
		for _, b := range o.batches {
			if !b.inFlight && o.inFlight < maxInFlight {
				k.sendBatch(int32(i), b)
			}
		}
	}
}

// setEpoch numbers the unacknowledged batches from 0.
func (k *rdkafka) setEpoch(id int64, epoch int16) {
	k.id, k.epoch, k.needsEpoch = id, epoch, false
	for i := range k.outbox {
		o := &k.outbox[i]
		o.next, o.nextAck = 0, 0
		for _, b := range o.batches {
			b.sequence, o.next = o.next, o.next+int32(len(b.records))
		}
	}
}

// askAnyBroker sends a request, unless another one has just been sent. Without an open connection it tries a random broker.
func (k *rdkafka) askAnyBroker(req kmsg.Request, done func(kmsg.Response)) {
	if k.asking || time.Since(k.askedAt) < maxRetryBackoff/4 {
		return
	}
	broker := k.latestBroker()
	if broker == 0 {
		broker = pick(k.rnd, k.r.brokers()...)
	}
	k.asking, k.askedAt = true, time.Now()
	k.after(maxRetryBackoff/4, func() {})
	giveUp := k.after(maxRetryBackoff, func() { k.asking = k.asking && k.latestBroker() != 0 }) // it then dials another broker too
	k.pipelines.send(route{broker: broker}, req, func(resp kmsg.Response) {
		giveUp.Stop()
		k.asking = false
		if resp != nil {
			done(resp)
		}
	})
}

func (k *rdkafka) applyMetadata(resp kmsg.Response) {
	for _, t := range resp.(*kmsg.MetadataResponse).Topics {
		for _, p := range t.Partitions {
			k.outbox[p.Partition].setLeader(p.Leader, p.LeaderEpoch)
		}
	}
}

func (o *outbox) setLeader(leader, epoch int32) {
	if epoch >= o.leaderEpoch {
		o.draining = o.draining || leader != o.leader
		o.leader, o.leaderEpoch, o.stale = leader, epoch, leader < 0
	}
}

func (k *rdkafka) sendBatch(partition int32, b *openBatch) {
	o := &k.outbox[partition]
	builder := batch.NewBuilder(batch.Options{Transactional: k.txnID != nil, Producer: &batch.Producer{ID: k.id, Epoch: k.epoch, Sequence: b.sequence}})
	for _, r := range b.records {
		builder.Append(r.Timestamp.UnixMilli(), r.Key, r.Value, []batch.Header{{Key: []byte(r.Headers[0].Key), Value: r.Headers[0].Value}})
	}
	records, _ := builder.Bytes() // only a codec can fail
	req := &kmsg.ProduceRequest{Version: 10, TransactionID: k.txnID, Acks: -1, TimeoutMillis: int32(min(requestTimeout, k.timeout).Milliseconds()),
		Topics: []kmsg.ProduceRequestTopic{{Topic: k.topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: records}}}}}
	b.inFlight = true
	o.inFlight++
	k.pipelines.send(route{broker: int(o.leader)}, req, func(resp kmsg.Response) {
		b.inFlight = false
		o.inFlight--
		if resp == nil {
			b.mayBeStored, o.stale = true, true
			k.retry(o, b)
			return
		}
		k.handleAnswer(o, b, &resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0])
	})
}

func (k *rdkafka) handleAnswer(o *outbox, b *openBatch, answer *kmsg.ProduceResponseTopicPartition) {
	if hint := answer.CurrentLeader; hint.LeaderID > 0 {
		o.setLeader(hint.LeaderID, hint.LeaderEpoch)
	}
	switch err := kerr.ErrorForCode(answer.ErrorCode); err {
	case nil, kerr.DuplicateSequenceNumber:
		if isRetry := answer.LogAppendTime >= 0; isRetry && !b.mayBeStored {
			k.r.violate("false-refusal: %s: offset %d is the retry of a batch that was never sent, or was called not stored", k.name, answer.BaseOffset)
		}
		k.acknowledge(o, b, answer.BaseOffset)
	case kerr.NotLeaderForPartition, kerr.UnknownTopicOrPartition, kerr.KafkaStorageError:
		o.stale = true
		k.retry(o, b)
	case kerr.RequestTimedOut, kerr.NotEnoughReplicasAfterAppend:
		b.mayBeStored = true
		k.retry(o, b)
	case kerr.NotEnoughReplicas:
		k.retry(o, b)
	case kerr.OutOfOrderSequenceNumber:
		if b.sequence <= o.nextAck {
			k.fatal = err
		} else if k.txnID == nil {
			k.r.violate("start-again: %s: sequence number %d is out of order, so all unacknowledged batches are sent as new ones", k.name, b.sequence)
		}
		k.needsEpoch = true
		k.txn.fail(err)
	default:
		if k.txnID == nil || err != kerr.UnknownProducerID { // librdkafka would abort after some of them, but no fault explains them
			k.fatal = err
		}
		k.needsEpoch = k.needsEpoch || err == kerr.UnknownProducerID
		o.batches = slices.DeleteFunc(o.batches, func(other *openBatch) bool { return other == b })
		b.end(0, err)
		k.txn.fail(err)
	}
}

func (k *rdkafka) retry(o *outbox, b *openBatch) {
	backoff := min(retryBackoff<<min(b.retries, 4), maxRetryBackoff)
	b.retries++
	o.draining, o.notBefore = true, time.Now().Add(backoff)
	k.after(backoff, func() {})
}

// acknowledge ends a batch and all earlier ones.
func (k *rdkafka) acknowledge(o *outbox, b *openBatch, offset int64) {
	n := slices.Index(o.batches, b)
	for _, earlier := range o.batches[:n] {
		earlier.end(0, errNoOffset)
	}
	var err error
	if offset < 0 {
		err = errNoOffset
	}
	k.onAck(b.end(offset, err))
	o.batches, o.nextAck = o.batches[n+1:], b.sequence+int32(len(b.records))
}

// purge drops the batches that are not in flight, and takes their sequence numbers back.
func (k *rdkafka) purge() {
	for i := range k.outbox {
		o := &k.outbox[i]
		o.batches = slices.DeleteFunc(o.batches, func(b *openBatch) bool {
			if !b.inFlight {
				o.next -= int32(len(b.records))
				b.end(0, context.Canceled)
			}
			return !b.inFlight
		})
	}
}

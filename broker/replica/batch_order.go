package replica

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/producers"
)

// Producers send several batches without waiting. When one fails, the next ones are already on their way, and their
// sequence numbers alone give wrong answers in three cases. So the broker remembers the batches that have failed.
//
//   - A producer that a log does not know may begin with any sequence number: its state may have expired, or the topic
//     was deleted and created again. The same holds if the log knows the producer only in part, for example from a marker.
//     But the batch may also have overtaken an earlier one, which could then never be stored (KAFKA-15591).
//     It is refused if this broker has refused an earlier one. The first attempt to begin an
//     empty log is refused too, because another broker may have refused an earlier batch.
//   - A batch after a failed one leaves a gap. OUT_OF_ORDER_SEQUENCE_NUMBER would make librdkafka raise its epoch and
//     send all unacknowledged batches as new ones, including those that are stored.
//   - A transactional batch after a failed one may fit the log, because an aborted batch has the failed one's sequence
//     numbers. librdkafka would take its success for that of both.
//
// The failures on one broker are enough, because librdkafka waits for all answers of a leader before it writes to the
// next. A client without earlier batches repeats the same batch, and then gets OUT_OF_ORDER_SEQUENCE_NUMBER.

// ErrMayOvertake is returned for such a batch. Clients must get a retriable error, after which they begin again with
// their oldest batch.
var ErrMayOvertake = errors.New("an earlier batch of the producer may be missing; send the oldest unacknowledged batch again")

const (
	// refusalMs is the least time, in ms, for which a refused batch keeps the later ones of an unknown producer out. The wait
	// must end, because the refused batch may have been stored by another broker, in a topic that no longer exists.
	refusalMs = 10_000
	// maxRefusals is the size of one generation of refusedBatches.
	maxRefusals = 20_000
	// maxTopicName is the length of the longest valid name of a topic.
	maxTopicName = 249
)

// Sequences are the producer and the sequence numbers of a batch.
type Sequences struct {
	producer    int64
	first, last int32
	epoch       int16
}

// SequencesOf returns the Sequences of a batch.
func SequencesOf(v batch.View) Sequences {
	return Sequences{producer: v.ProducerID(), first: v.BaseSequence(), last: v.LastSequence(), epoch: v.ProducerEpoch()}
}

// Refusal is a client's batch that has failed.
type Refusal struct {
	Sequences
	Connection uint32
	// Final is true if the error was producers.ErrSequenceUsed, and false if the client will send the batch again.
	Final bool
}

// refusalKey names a producer in a partition. It has the topic's name only if the topic's id was unknown.
type refusalKey struct {
	name      string
	topic     ids.TopicID
	partition int32
	epoch     int16
	kind      refusalKind
	producer  int64
}

// refusalKind says what an entry of refusedBatches remembers.
type refusalKind uint8

const (
	allRefusals   refusalKind = iota // until the client begins again
	finalRefusals                    // only those with Refusal.Final; later batches do not delete the entry
	admittedReuse                    // the latest batch that repeated a final refusal, in any partition; the key has no topic
)

// refusalKeys returns the two keys under which the refusals of a producer may be recorded.
func refusalKeys(tp ids.TopicPartition, topic ids.TopicID, s Sequences) (byID, byName refusalKey) {
	byID = refusalKey{kind: allRefusals, topic: topic, partition: tp.Partition, epoch: s.epoch, producer: s.producer}
	byName = refusalKey{kind: allRefusals, name: tp.Topic, partition: tp.Partition, epoch: s.epoch, producer: s.producer}
	return byID, byName
}

// refusals describes the failed batches of one producer in one partition.
type refusals struct {
	oldest     int32 // the lowest first sequence number
	oldestAtMs int64
	latest     Refusal
}

// blocks reports whether a batch must wait for the oldest refused one. Time alone does not end the wait, because a quota
// can hold the next batch in its socket for minutes. The client must also have retried without the refused batch.
func (r refusals) blocks(next Refusal, now int64) bool {
	wentBack := next.Connection == r.latest.Connection && producers.Precedes(next.first, r.latest.first)
	isRetry := wentBack || next.first == r.latest.first
	isAbandoned := isRetry && now-r.oldestAtMs >= refusalMs
	return producers.Precedes(r.oldest, next.first) && !isAbandoned
}

// refusedBatches has the refusals of each producer and partition. Its mutex is taken last.
type refusedBatches struct {
	mu           sync.Mutex
	newer, older map[refusalKey]refusals
}

func (t *refusedBatches) getLocked(k refusalKey) (refusals, bool) {
	r, ok := t.newer[k]
	if !ok {
		r, ok = t.older[k]
	}
	return r, ok
}

func (t *refusedBatches) deleteLocked(keys ...refusalKey) {
	for _, k := range keys {
		delete(t.newer, k)
		delete(t.older, k)
	}
}

func (t *refusedBatches) addLocked(k refusalKey, latest Refusal, now int64) {
	r, ok := t.getLocked(k)
	if !ok || !producers.Precedes(r.oldest, latest.first) {
		r.oldest, r.oldestAtMs = latest.first, now
	}
	r.latest = latest
	if t.newer == nil || len(t.newer) >= maxRefusals {
		t.newer, t.older = map[refusalKey]refusals{}, t.newer
	}
	t.newer[k] = r
}

func (t *refusedBatches) add(k refusalKey, latest Refusal, now int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.addLocked(k, latest, now)
}

// admitFirst reports whether a batch may be the first one of its producer in the partition.
func (t *refusedBatches) admitFirst(tp ids.TopicPartition, topic ids.TopicID, next Refusal, emptyLog bool, now int64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	byID, byName := refusalKeys(tp, topic, next.Sequences)
	if next.first > 0 {
		if r, ok := t.getLocked(byName); ok && r.blocks(next, now) {
			t.addLocked(byName, next, now)
			return false
		}
		r, ok := t.getLocked(byID)
		isFirstAttempt := !ok || producers.Precedes(next.first, r.oldest)
		if (emptyLog && isFirstAttempt) || (ok && r.blocks(next, now)) {
			// RecordRefusal follows only after the partition is unlocked, when a later batch may have been checked already.
			t.addLocked(byID, next, now)
			return false
		}
	}
	t.deleteLocked(byID, byName)
	return true
}

// checkPredecessor returns an error for a batch that directly follows one that has failed. Any other batch shows that the
// client has begun again.
func (t *refusedBatches) checkPredecessor(tp ids.TopicPartition, topic ids.TopicID, s Sequences, connection uint32) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	key, _ := refusalKeys(tp, topic, s)
	r, ok := t.getLocked(key)
	switch {
	case !ok:
		return nil
	case r.latest.Final && r.latest.Connection != connection:
		return nil // that batch was late, and only its own connection can have more of its transaction
	case producers.Distance(r.latest.last, s.first) != 1:
		t.deleteLocked(key)
		return nil
	case r.latest.Final:
		return fmt.Errorf("%w: producer %d, the batch before %d", producers.ErrSequenceUsed, s.producer, s.first)
	}
	return fmt.Errorf("producer %d continues with sequence number %d: %w", s.producer, s.first, ErrMayOvertake)
}

// isGap reports whether err says that sequence numbers before a batch are missing.
func isGap(err error) bool {
	return errors.Is(err, producers.ErrOutOfOrderSequence) && !errors.Is(err, producers.ErrSequenceUsed)
}

// explainsGap reports whether the client may still send the batches before the given one. If it has none, it repeats this
// batch, which is then the latest refusal.
func (t *refusedBatches) explainsGap(tp ids.TopicPartition, topic ids.TopicID, records []byte) bool {
	v, _, err := batch.Next(records)
	if err != nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	byID, byName := refusalKeys(tp, topic, SequencesOf(v))
	r, ok := t.getLocked(byID)
	if !ok {
		r, ok = t.getLocked(byName)
	}
	return ok && !r.latest.Final && producers.Precedes(r.latest.last, v.BaseSequence())
}

// RecordRefusal records that a client's batch has failed. The topic's name or id may be empty.
func (m *Manager) RecordRefusal(tp ids.TopicPartition, topic ids.TopicID, r Refusal) {
	if r.producer < 0 || r.first < 0 || len(tp.Topic) > maxTopicName {
		return
	}
	k, _ := refusalKeys(tp, topic, r.Sequences)
	if topic.IsZero() {
		if t := m.Image().Topics.ByName(tp.Topic); t != nil {
			k.topic = t.ID
		} else {
			k.name = strings.Clone(tp.Topic) // the name may point into the request
		}
	}
	m.refused.add(k, r, m.opts.Monotonic())
	if r.Final {
		k.kind = finalRefusals
		m.refused.add(k, r, m.opts.Monotonic())
	}
}

// checkOrderLocked returns an error if a client's batch must not be stored before an earlier one, or if its
// producer is one too many.
func (p *Partition) checkOrderLocked(log *partlog.Log, records []byte, o *AppendOptions) error {
	v, _, invalid := batch.Next(records)
	if invalid != nil || !v.HasProducerID() {
		return nil // the log reports an invalid batch
	}
	guard, err := log.TransactionGuard(v.ProducerID(), v.ProducerEpoch())
	known := !guard.AnySequence
	next := Refusal{Sequences: SequencesOf(v), Connection: o.Connection}
	switch {
	case err != nil:
		return err
	case known && v.IsTransactional():
		return p.m.refused.checkPredecessor(p.TP(), p.TopicID(), next.Sequences, o.Connection)
	case !known && !p.m.refused.admitFirst(p.TP(), p.TopicID(), next, log.EndOffset() == 0, p.m.opts.Monotonic()):
		return fmt.Errorf("producer %d begins with sequence number %d: %w", v.ProducerID(), v.BaseSequence(), ErrMayOvertake)
	case guard.Unknown && o.NewProducers != nil:
		if err := o.NewProducers.AdmitProducer(); err != nil {
			key, _ := refusalKeys(p.TP(), p.TopicID(), next.Sequences)
			p.m.refused.add(key, next, p.m.opts.Monotonic())
			return err
		}
	}
	return nil
}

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

// A producer that a log does not know may begin with any sequence number: its state may have expired, or the topic
// was deleted and created again. But such a batch may also have overtaken an earlier one, which could then never
// be stored (KAFKA-15591). After a retriable error, clients begin again with their oldest batch. So a leader refuses
//
//   - a batch if this broker has just refused an earlier one, and
//   - the first attempt to begin an empty log, because another broker may have refused an earlier batch.

// ErrMayOvertake is returned for such a batch. Clients must get a retriable error: OUT_OF_ORDER_SEQUENCE_NUMBER and
// UNKNOWN_PRODUCER_ID can end a producer of librdkafka.
var ErrMayOvertake = errors.New("an earlier batch of the producer may be missing; send the oldest unacknowledged batch again")

const (
	// refusalMs is the time, in ms, for which a refused batch keeps later ones out. It is limited, because the
	// refused batch may have been stored by another broker, in a topic that no longer exists.
	refusalMs = 10_000
	// maxRefusals is the size of one generation of refusedBatches.
	maxRefusals = 20_000
	// maxTopicName is the length of the longest valid name of a topic.
	maxTopicName = 249
)

// refusalKey names a producer in a partition. It has the topic's name only if the topic's id was unknown.
type refusalKey struct {
	name      string
	topic     ids.TopicID
	partition int32
	epoch     int16
	producer  int64
}

type refusedBatch struct {
	sequence int32
	atMs     int64
}

// blocks reports whether a batch with the given sequence number must wait for r.
func (r refusedBatch) blocks(sequence int32, now int64) bool {
	return producers.Precedes(r.sequence, sequence) && now-r.atMs < refusalMs
}

// refusedBatches has the oldest refused batch of each producer and partition. Its mutex is taken last.
type refusedBatches struct {
	mu           sync.Mutex
	newer, older map[refusalKey]refusedBatch
}

func (t *refusedBatches) getLocked(k refusalKey) (refusedBatch, bool) {
	r, ok := t.newer[k]
	if !ok {
		r, ok = t.older[k]
	}
	return r, ok
}

func (t *refusedBatches) addLocked(k refusalKey, sequence int32, now int64) {
	if r, ok := t.getLocked(k); ok && r.blocks(sequence, now) {
		return
	}
	if t.newer == nil || len(t.newer) >= maxRefusals {
		t.newer, t.older = map[refusalKey]refusedBatch{}, t.newer
	}
	t.newer[k] = refusedBatch{sequence, now}
}

// admit reports whether v may be the first batch of its producer in the partition.
func (t *refusedBatches) admit(tp ids.TopicPartition, topic ids.TopicID, v batch.View, emptyLog bool, now int64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	byID := refusalKey{topic: topic, partition: tp.Partition, epoch: v.ProducerEpoch(), producer: v.ProducerID()}
	byName := byID
	byName.name, byName.topic = tp.Topic, ids.TopicID{}
	if sequence := v.BaseSequence(); sequence > 0 {
		if r, ok := t.getLocked(byName); ok && r.blocks(sequence, now) {
			return false
		}
		r, ok := t.getLocked(byID)
		if retried := ok && r.sequence == sequence; emptyLog && !retried || ok && r.blocks(sequence, now) {
			t.addLocked(byID, sequence, now)
			return false
		}
	}
	for _, k := range [...]refusalKey{byID, byName} {
		delete(t.newer, k)
		delete(t.older, k)
	}
	return true
}

// RecordRefusal records that a client's batch has got a retriable error. The topic's name or id may be empty.
func (m *Manager) RecordRefusal(tp ids.TopicPartition, topic ids.TopicID, records []byte) {
	v, _, err := batch.Next(records)
	if err != nil || !v.HasProducerID() || v.BaseSequence() < 0 || len(tp.Topic) > maxTopicName {
		return
	}
	k := refusalKey{topic: topic, partition: tp.Partition, epoch: v.ProducerEpoch(), producer: v.ProducerID()}
	if topic.IsZero() {
		if t := m.Image().Topics.ByName(tp.Topic); t != nil {
			k.topic = t.ID
		} else {
			k.name = strings.Clone(tp.Topic) // the name may point into the request
		}
	}
	m.refused.mu.Lock()
	defer m.refused.mu.Unlock()
	m.refused.addLocked(k, v.BaseSequence(), m.opts.Monotonic())
}

// checkFirstBatchLocked returns ErrMayOvertake if a client's batch must not be the first one of its producer in the log.
func (p *Partition) checkFirstBatchLocked(log *partlog.Log, records []byte) error {
	v, _, invalid := batch.Next(records)
	if invalid != nil || !v.HasProducerID() {
		return nil // the log reports an invalid batch
	}
	known, err := log.KnowsProducer(v.ProducerID())
	if err != nil || known || p.m.refused.admit(p.TP(), p.TopicID(), v, log.EndOffset() == 0, p.m.opts.Monotonic()) {
		return err
	}
	return fmt.Errorf("producer %d begins with sequence number %d: %w", v.ProducerID(), v.BaseSequence(), ErrMayOvertake)
}

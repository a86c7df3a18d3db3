package replica

import (
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// After a failed request, KafkaJS takes back the sequence numbers of all its batches, also of those that were stored.
// It gives the numbers to its next records, and never raises its epoch. Apache Kafka acknowledges these records without
// storing them, or refuses the producer for good. gregor stores them, and the producer's sequence continues after them.
// Followers do not check sequence numbers, so older releases and Apache Kafka copy such a log.
//
// A late request has used numbers too, and must not be stored after newer records, or in a later transaction. So a
// batch is stored only in two cases:
//   - It is not transactional, and the log shows that it is new (partlog.Reuse.IsNew).
//   - Its first number was refused before on the same connection. The connection of a late request is abandoned, and a
//     client that can raise its epoch has done so. For refusalMs, this then also holds for the producer's other numbers
//     and partitions on that connection.

// mayBeReuse reports whether findReuse must examine the batch.
func (o *AppendOptions) mayBeReuse(log *partlog.Log, records []byte) bool {
	if !o.MayReuseSequences {
		return false
	}
	v, _, invalid := batch.Next(records)
	return invalid == nil && log.Checker().HasUsedSequence(v)
}

// findReuse returns nil unless a batch may be stored in spite of its sequence numbers. It reads the log, so the caller
// must not hold p.mu.
func (o *AppendOptions) findReuse(p *Partition, log *partlog.Log, v batch.View) *partlog.Reuse {
	reuse := log.Checker().FindReuse(v)
	if reuse == nil || reuse.IsNew && !v.IsTransactional() {
		return reuse
	}
	key, _ := refusalKeys(p.TP(), p.TopicID(), SequencesOf(v))
	if p.m.refused.admitReuse(key, Refusal{Sequences: SequencesOf(v), Connection: o.Connection}, p.m.opts.Monotonic()) {
		return reuse
	}
	return nil
}

// admitReuse reports whether the batch's connection repeats a number after ErrSequenceUsed, or has just done so.
//
// If each number needed its own refusal, the partitions of a request would refuse in turn: each refusal makes KafkaJS
// take back the numbers of the others.
func (t *refusedBatches) admitReuse(ofPartition refusalKey, next Refusal, now int64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	ofPartition.kind = finalRefusals
	ofProducer := refusalKey{kind: admittedReuse, producer: next.producer, epoch: next.epoch}
	refused, ok := t.getLocked(ofPartition)
	if ok && refused.latest.first == next.first && refused.latest.Connection == next.Connection {
		t.deleteLocked(ofProducer) // so that the entry gets the present time
		t.addLocked(ofProducer, next, now)
		return true
	}
	repeated, ok := t.getLocked(ofProducer)
	return ok && repeated.latest.Connection == next.Connection && now-repeated.oldestAtMs < refusalMs
}

package replica

import (
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// After a failed request, KafkaJS takes back the sequence numbers of all its batches, also of those that were stored.
// It gives the numbers to its next records, and never raises its epoch. Apache Kafka acknowledges these records without
// storing them, or rejects all further batches. gregor stores them, and the producer's sequence continues after them.
// Followers do not check sequence numbers, so Apache Kafka also copies such a log.
//
// Two other kinds of batches also have used numbers. A retry must not be stored, because it would duplicate records.
// A late batch, whose connection the client has abandoned, must not follow newer records or join a later transaction.
//
// Invariant: a batch with used numbers is stored only if all four conditions hold.
//  1. Its client is not known to raise its epoch after a rejection (AppendOptions.MayReuseSequences).
//  2. It is no retry of the latest batch that was stored with these numbers (partlog.Checker.FindReuse).
//  3. It is not late. One of two facts shows that:
//     a. It is not transactional, its timestamp is later than those of the stored batches, and it does not begin with
//     the record that is stored under its first number (partlog.Reuse.IsNew).
//     b. Its first number was rejected before on the same connection, so the client still reads responses there. For
//     refusalMs after such a repetition, that also counts for the producer's other numbers and partitions.
//  4. At the append, its producer has no open transaction in the partition, and has stored nothing there since
//     condition 2 was checked. So of two concurrent copies of the batch only one is stored.
//
// Condition 2 needs the stored records. If retention or compaction has removed them, a later timestamp is enough, so a
// retry with new timestamps is then stored twice.
//
// Locks: findReuse checks 2 and 3 without p.mu, because it reads the log. Any append may run meanwhile, which is why
// the log checks 4 under its writer lock. refusedBatches.mu is taken last.
//
// The only write is the ordinary append. Rejections are kept in memory. If a restart or an election loses them, the
// batch is rejected once more.

// mayBeReuse reports whether findReuse must examine the batch.
func (o *AppendOptions) mayBeReuse(log *partlog.Log, records []byte) bool {
	if !o.MayReuseSequences {
		return false
	}
	v, _, invalid := batch.Next(records)
	return invalid == nil && log.Checker().HasUsedSequence(v)
}

// findReuse returns nil unless a batch meets the conditions 2 and 3. The caller must not hold p.mu.
func (o *AppendOptions) findReuse(p *Partition, log *partlog.Log, v batch.View) *partlog.Reuse {
	reuse := log.Checker().FindReuse(v)
	if reuse == nil || reuse.IsNew && !v.IsTransactional() {
		return reuse
	}
	key, _ := refusalKeys(p.TP(), p.TopicID(), SequencesOf(v))
	next := Refusal{Sequences: SequencesOf(v), Connection: o.Connection}
	if p.m.refused.admitReuse(key, next, p.m.opts.Monotonic()) {
		return reuse
	}
	return nil
}

// admitReuse checks condition 3b.
//
// If each number needed its own rejection, the partitions of a request would reject it in turn: each rejection makes
// KafkaJS take back the numbers of the other partitions.
func (t *refusedBatches) admitReuse(ofPartition refusalKey, next Refusal, now int64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	ofPartition.kind = finalRefusals
	ofProducer := refusalKey{kind: admittedReuse, producer: next.producer, epoch: next.epoch}
	refused, ok := t.getLocked(ofPartition)
	isRepetition := ok && refused.latest.first == next.first && refused.latest.Connection == next.Connection
	if isRepetition {
		t.deleteLocked(ofProducer) // so that the entry gets the present time
		t.addLocked(ofProducer, next, now)
		return true
	}
	repeated, ok := t.getLocked(ofProducer)
	return ok && repeated.latest.Connection == next.Connection && now-repeated.oldestAtMs < refusalMs
}

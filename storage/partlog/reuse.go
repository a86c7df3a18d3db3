package partlog

import (
	"crypto/sha256"
	"fmt"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/producers"
)

// Reuse describes a client's batch that has used sequence numbers, and is no retry of a stored batch.
type Reuse struct {
	// IsNew: the batch was created after the stored ones, and does not begin with a stored record. Otherwise it may be
	// late, or a retry whose records sarama has divided differently.
	IsNew bool

	newest ids.Offset // of the producer's last record when the batch was examined
}

// HasUsedSequence reports whether FindReuse can find anything. It reads no records.
func (c Checker) HasUsedSequence(v batch.View) bool {
	l := c.log
	l.mu.Lock()
	defer l.mu.Unlock()
	_, ok := l.producers.used(&producers.Batch{ProducerID: v.ProducerID(), Epoch: v.ProducerEpoch(), FirstSeq: v.BaseSequence()})
	return ok
}

// used is like producers.State.Used. It ignores a producer with an open transaction, which could commit the records
// of both batches. It also ignores errors, which the append then meets again.
func (lp *logProducers) used(b *producers.Batch) (producers.UsedSequence, bool) {
	if lp.log.usable() != nil || lp.load() != nil {
		return producers.UsedSequence{}, false
	}
	used, ok := lp.state.Used(b)
	return used, ok && !used.InTransaction
}

// FindReuse returns nil unless a client's batch gives used sequence numbers to other records. With the result in
// Sender.Reuse, AppendAsLeader stores the batch. FindReuse reads the log, so the caller should hold no lock.
func (c Checker) FindReuse(buf []byte) *Reuse {
	l := c.log
	sent, b, valid := sentBatch(buf)
	l.mu.Lock()
	used, ok := l.producers.used(&b)
	q := sequenceSearch{log: l, want: b, start: l.start, end: l.end, before: used.MaxOffset + 1}
	l.mu.Unlock()
	if !valid || !ok {
		return nil
	}
	var stored batch.View // has the first sequence number of the sent batch
	if used.IsNewer {     // false for a true retry, which thus needs only FindRetried
		q.want.LastSeq = b.FirstSeq
		searchErr := q.run()
		if searchErr == nil {
			stored = q.found
		}
		// Without the stored records, FindRetried would trust the sequence numbers, and new records would be lost. A
		// real retry comes long before retention or compaction.
		isAbsent := q.found == nil && searchErr == nil && !q.exhausted
		isEmpty := q.found != nil && q.found.Count() == 0
		if isAbsent || isEmpty {
			return &Reuse{IsNew: true, newest: used.Newest}
		}
	}
	if retried, err := l.FindRetried(buf); err != nil || retried.Duplicate {
		return nil
	}
	return &Reuse{IsNew: stored != nil && !l.env.hasFirstRecord(stored, sent), newest: used.Newest}
}

// allowsReuse reports whether the sender's Reuse still holds: another copy of the batch may have been stored since.
func (lp *logProducers) allowsReuse(b *producers.Batch, from *Sender) bool {
	if from == nil || from.Reuse == nil {
		return false
	}
	used, ok := lp.used(b)
	return ok && used.Newest == from.Reuse.newest
}

// hasFirstRecord reports whether the stored batch has the first record of the sent one, with the same sequence number.
func (e *Env) hasFirstRecord(stored, sent batch.View) bool {
	delta := producers.Distance(stored.BaseSequence(), sent.BaseSequence())
	return e.digestOfRecord(stored, delta) == e.digestOfRecord(sent, 0)
}

// digestOfRecord returns a digest of a record's key and value, or "" if the batch has no such record. Unlike
// Scanner.SameRecords it ignores headers: a record that differs only there may be a retry, and must not count as new.
func (e *Env) digestOfRecord(v batch.View, offsetDelta int32) string {
	records := e.Slots.Scanner(nil)
	records.MaxBytes = maxRecordBytes
	defer records.Release()
	if records.Reset(v) != nil {
		return ""
	}
	for r := new(batch.Record); records.Next(r); {
		if r.OffsetDelta == offsetDelta {
			return fmt.Sprintf("%x %x", sha256.Sum256(r.Key), sha256.Sum256(r.Value))
		}
	}
	return ""
}

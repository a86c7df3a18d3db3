package partlog

import (
	"cmp"
	"errors"
	"io"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/segment"
)

// eachProducerBatch is replayBatches for the batches that have a producer id.
func (l *Log) eachProducerBatch(s *segment.Segment, from ids.Offset, f func(*producers.Batch) error) error {
	return l.replayBatches(s, from, func(_ *segment.Header, b *producers.Batch) error {
		if b == nil {
			return nil
		}
		return f(b)
	})
}

// replayBatches calls f for the batches of a segment; b is nil for a batch without a producer id. It begins with the batch that
// contains the start offset, because a log may start inside a batch. Callers hold mu.
func (l *Log) replayBatches(s *segment.Segment, from ids.Offset, f func(h *segment.Header, b *producers.Batch) error) error {
	m := l.defects.holeIn(s)
	if m != nil && max(from, s.Base) >= m.From {
		return nil
	}
	r := replay{l: l, s: s}
	if err := r.seek(from); err != nil || r.pos == sizeOf(s) {
		return err
	}
	file, err := s.Log()
	if err != nil {
		return err
	}
	r.start = r.pos
	// After a failover a follower rebuilds the state that it has just had, while producers wait for it. It does not verify
	// again what has stayed in the page cache.
	r.verifies = l.producers.truncated != nil && l.defects.list.Count(defects.Damage) == 0 && file.IsResident(r.pos, sizeOf(s)-r.pos)
	reachedGap := false
	err = scanProducers(segment.NewScanner(file, r.pos, sizeOf(s)), file, func(h *segment.Header, b *producers.Batch) error {
		counts, err := r.pass(file, h)
		if err == nil && counts && h.Last >= from {
			err = f(h, b)
		}
		reachedGap = err == nil && m != nil && h.Next() >= m.From
		return err
	})
	if errors.Is(err, segment.ErrCorrupt) { // the cause may be the length of an earlier batch
		err = cmp.Or(r.beginVerifying(), err)
	}
	if reachedGap && errors.Is(err, segment.ErrCorrupt) { // the file was cut inside a batch, which counts as missing
		return nil
	}
	return err
}

// replay keeps damaged batches out of the producer state. One wrong bit in a header or a marker may turn an abort into a commit.
// Snapshots and transaction indexes would keep that result after the batch is repaired.
//
// Batches without a producer do not change that state, so a segment that has only those is not verified. The first roll
// of such a log would otherwise verify a whole segment under the lock.
type replay struct {
	l        *Log
	s        *segment.Segment
	verifies bool                  // see beginVerifying
	start    int64                 // position of the first batch
	pos      int64                 // of the next batch
	damage   *segment.CorruptError // the first one from pos on, or nil
}

// seek goes to the batch that has the offset. If none seems to have it, its header may be damaged, and seek goes to an earlier batch.
func (r *replay) seek(from ids.Offset) error {
	interval := r.l.config.Load().IndexIntervalBytes
	h, pos, ok, err := r.s.Position(from, interval)
	if err != nil || from <= r.s.Base {
		return err
	}
	if ok && h.Base <= from {
		r.pos = pos
		return nil
	}
	x, err := r.s.Index(interval)
	e, _ := x.ByOffset(r.s.Base, from)
	r.pos = e.Position
	return err
}

// beginVerifying reports the damage in the batches that were passed, and finds the next one. Later calls do nothing.
func (r *replay) beginVerifying() error {
	if r.verifies {
		return nil
	}
	r.verifies = true
	if err := r.l.verifyLocked(r.s, r.start, r.pos); err != nil && !indexMayBeWrong(err) {
		return err
	}
	return r.findDamage()
}

func (r *replay) findDamage() error {
	r.damage = nil
	err := r.l.verifyLocked(r.s, r.pos, sizeOf(r.s))
	if errors.As(err, &r.damage) || indexMayBeWrong(err) {
		return nil
	}
	return err
}

// pass moves over the next batch, and reports whether to apply it. It returns an error if that batch must be repaired first.
func (r *replay) pass(file *segment.File, h *segment.Header) (counts bool, err error) {
	if h.ProducerID != -1 {
		if err := r.beginVerifying(); err != nil {
			return false, err
		}
	}
	at := r.pos
	if r.pos += int64(h.Size); r.damage == nil || r.damage.Pos > at {
		return true, nil
	}
	next := r.l.nextBase(r.s)
	deleted := min(h.Next(), next) <= r.l.logStart
	if h.ProducerID != -1 && next > r.l.start {
		known := r.l.defects.list.At(r.s.Base, at)
		waits := known != nil && !known.NoCopy
		if waits || h.Control() && !deleted && segment.VerifyBatches(file, at, r.pos) != nil {
			return false, r.damage
		}
	}
	return !deleted || h.Control(), r.findDamage() // deleted records must not begin a transaction that never ends
}

// scanProducers calls f for all batches. b is nil if the batch has no producer id.
func scanProducers(sc segment.Scanner, file *segment.File, f func(h *segment.Header, b *producers.Batch) error) error {
	defer sc.Close()
	for {
		h, at, err := sc.Next()
		if err == io.EOF {
			return nil
		}
		var v batch.View
		if err == nil && h.Control() {
			v = make(batch.View, h.Size)
			_, err = file.ReadAt(v, at)
		}
		if err != nil {
			return err
		}
		if h.ProducerID < 0 {
			err = f(&h, nil)
		} else {
			b := producerBatch(&h, v, h.Base)
			err = f(&h, &b)
		}
		if err != nil {
			return err
		}
	}
}

package runtime

import (
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Marker ends the open transaction of a producer on one partition. The
// transaction coordinator sends it with WriteTxnMarkers.
type Marker struct {
	ProducerID         int64
	ProducerEpoch      int16
	CoordinatorEpoch   int32
	Commit             bool // if false, the marker aborts the transaction
	TransactionVersion int16
	Attempt            ids.MarkerAttempt
}

// options returns the batch options of the control batch.
func (m *Marker) options() batch.Options {
	return batch.Options{
		Control: true, Transactional: true,
		Producer: &batch.Producer{ID: m.ProducerID, Epoch: m.ProducerEpoch, Sequence: -1},
	}
}

func (m *Marker) appendTo(b *batch.Builder, now int64) {
	v := batch.EndTxnMarker{Commit: m.Commit, CoordinatorEpoch: m.CoordinatorEpoch}
	b.AppendControl(now, v.Type(), v.AppendTo(nil))
}

// Batch returns the control batch of the marker, for partitions without a shard. The parameter `now`
// is the append time in ms.
func (m *Marker) Batch(now int64) (batch.View, error) {
	b := batch.NewBuilder(m.options())
	m.appendTo(b, now)
	return b.Bytes()
}

// EndTransaction appends a marker and applies it to the partition's machine. The callback `done` is
// called once: with nil when the marker is committed, otherwise with the error.
//
// All markers must reach the log through this method. If a marker were appended in another way, the
// machine would not apply it. Answers after WriteTxnMarkers would then lack the changes of the
// transaction (KAFKA-17507).
func (r *Runtime[M]) EndTransaction(partition int32, m Marker, done func(error)) {
	r.Do(partition, "", func(M, int64) Outcome {
		return Outcome{marker: &m, Done: func(_ int64, err error) { done(err) }}
	}, done)
}

// appendBatch writes the encoded batch to the partition's log.
func (s *shard[M]) appendBatch(data []byte) (end ids.Offset, err error) {
	epoch, log := s.currentEpoch(), s.rt.opts.Log
	if m := s.batch.marker; m != nil {
		return log.AppendMarker(s.partition, epoch, data, m)
	}
	return log.Append(s.partition, epoch, data)
}

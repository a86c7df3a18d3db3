package check

import (
	"errors"
	"fmt"
	"math"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/segment"
)

// replay rebuilds the producer state from the batches, to compare it with snapshots and transaction
// indexes.
//
// The state is exact if the log starts at offset 0 or at a snapshot. Compaction removes batches that
// later snapshots still depend on, so after the first gap only part of the state is compared.
//
// A snapshot does not contain producers that have expired, although the log still has their batches.
// Producers with an open transaction do not expire. A missing producer is therefore reported only if
// it has an open transaction.
type replay struct {
	*partition
	state producers.State
	exact bool
	lost  bool // a batch could not be read, so nothing more is compared
	snaps []ids.Offset
	// firstKept has, by producer, the first batch of its open transaction that is not deleted.
	firstKept map[int64]ids.Offset

	txnName string
	txns    []segment.AbortedTxn // entries of the segment's transaction index; their markers were not read yet
	txnAt   int64                // the byte position of the first entry of txns in the index file
}

func newReplay(p *partition) *replay {
	r := &replay{partition: p, snaps: p.snapshots, firstKept: map[int64]ids.Offset{}}
	if p.raft || len(p.bases) == 0 {
		r.lost = true
		return r
	}
	first := p.bases[0]
	r.state.Clear(first)
	r.exact = first == 0
	for len(r.snaps) > 0 && r.snaps[0] <= first {
		infos, ok := r.load(r.snaps[0])
		if ok && r.snaps[0] == first {
			if st, err := producers.Parse(producers.EncodeInfo(infos), first); err == nil {
				r.state, r.exact = *st, true
			}
		}
		r.snaps = r.snaps[1:]
	}
	return r
}

func (r *replay) name(off ids.Offset) string {
	return r.dir + "/" + segment.FileName(off, segment.SnapshotSuffix)
}

// load reads a snapshot. If it is invalid, the next start rebuilds it.
func (r *replay) load(off ids.Offset) ([]producers.Info, bool) {
	b, ok := r.read(r.name(off))
	if !ok {
		return nil, false
	}
	infos, err := producers.ParseInfo(b)
	if err != nil {
		r.repairable(r.name(off), 0, "%v", err)
	}
	return infos, err == nil
}

// segment begins a new segment: it reads the transaction index of the segment.
func (r *replay) segment(base ids.Offset) {
	r.txnName, r.txns, r.txnAt = r.dir+"/"+segment.FileName(base, segment.TxnSuffix), nil, 0
	b, ok := r.read(r.txnName)
	if !ok {
		return
	}
	var err error
	r.txns, err = segment.ParseAbortedTxns(r.txnName, b)
	var bad *segment.CorruptError
	if errors.As(err, &bad) {
		mayBeTorn := r.isOpen && r.facts.known && !r.facts.closed // the next start rebuilds the entries of unflushed markers
		r.report(Finding{Path: r.txnName, Pos: bad.Pos, Problem: bad.Reason, Repairable: mayBeTorn})
	}
}

// endSegment reports entries of the transaction index for which the segment has no marker.
func (r *replay) endSegment() {
	if !r.lost {
		r.reportMissingMarkers(1<<63 - 1)
	}
}

// reportMissingMarkers reports entries of the transaction index that have no marker in the log. It
// checks only the entries whose marker should be before the given offset.
func (r *replay) reportMissingMarkers(off ids.Offset) {
	for len(r.txns) > 0 && r.txns[0].Last < off {
		a := r.txns[0]
		r.mismatch(r.txnName, r.txnAt, "producer %d's transaction aborted at offset %d: there is no such marker", a.ProducerID, a.Last)
		r.drop()
	}
}

func (r *replay) drop() { r.txns, r.txnAt = r.txns[1:], r.txnAt+34 }

// batch applies the next batch to the producer state.
func (r *replay) batch(h *segment.Header, v batch.View, pos int64) {
	if r.lost {
		return
	}
	for len(r.snaps) > 0 && r.snaps[0] <= h.Base {
		r.compare(r.snaps[0])
		r.snaps = r.snaps[1:]
	}
	r.reportMissingMarkers(h.Base)
	if h.ProducerID < 0 {
		r.state.SetEnd(h.Next())
		return
	}
	b := producerBatch(h, v)
	done, ended := r.state.Apply(&b)
	if b.Marker && !b.EmptyMarker && b.Abort {
		r.aborted(h, pos, done, ended)
	}
	if _, hasRecords := r.firstKept[h.ProducerID]; b.Marker {
		delete(r.firstKept, h.ProducerID)
	} else if b.Transactional && h.Last >= r.facts.start && !hasRecords {
		r.firstKept[h.ProducerID] = h.Base
	}
}

// producerBatch describes a batch for the producer state.
func producerBatch(h *segment.Header, v batch.View) producers.Batch {
	b := producers.Batch{ProducerID: h.ProducerID, Epoch: h.ProducerEpoch, FirstSeq: h.BaseSequence, LastSeq: h.LastSequence(),
		First: h.Base, Last: h.Last, Timestamp: h.MaxTimestamp, Transactional: h.Transactional(), Marker: h.Control()}
	if !b.Marker {
		return b
	}
	b.EmptyMarker = true
	it, err := v.Iterate(unpacked)
	if err != nil {
		return b
	}
	defer it.Release()
	var rec batch.Record
	if !it.Next(&rec) {
		return b
	}
	t, err := batch.ControlTypeOf(rec.Key)
	if err != nil {
		return b
	}
	if m, err := batch.ParseEndTxnMarker(t, rec.Value); err == nil {
		b.EmptyMarker, b.Abort, b.CoordinatorEpoch, b.Timestamp = false, !m.Commit, m.CoordinatorEpoch, rec.Timestamp
	}
	return b
}

// aborted compares an abort marker with the transaction index.
func (r *replay) aborted(h *segment.Header, pos int64, done producers.CompletedTxn, ended bool) {
	strict := r.exact && !r.holes
	if len(r.txns) == 0 || r.txns[0].Last != h.Base || r.txns[0].ProducerID != h.ProducerID {
		if _, hasRecords := r.firstKept[h.ProducerID]; ended && r.exact && hasRecords { // deleted records need no entry
			report := r.repairable
			if r.flushed(h.Base) {
				report = r.find
			}
			report(r.txnName, r.txnAt, "no entry for producer %d's transaction that offset %d aborts, the batch at byte %d: its records would be served", h.ProducerID, h.Base, pos)
		}
		return
	}
	got, at := r.txns[0], r.txnAt
	r.drop()
	want := segment.AbortedTxn{ProducerID: done.ProducerID, First: done.First, Last: done.Last, LastStable: done.LastStable}
	want = withoutDeleted(want, got, r.facts.start, r.firstKept)
	switch {
	case strict && !ended:
		r.mismatch(r.txnName, at, "producer %d has no transaction open that offset %d could abort", h.ProducerID, h.Base)
	case strict && !got.Matches(want):
		r.mismatch(r.txnName, at, "%s, the batches say %s", describe(got), describe(want))
	case ended && got.First > want.First:
		r.mismatch(r.txnName, at, "the transaction begins at offset %d, but there is an older batch of it at %d", got.First, want.First)
	}
}

// withoutDeleted takes over those fields of an entry that differ only because of deleted batches. A recovery begins at the log
// start, so it takes a transaction's first batch after that offset for its beginning.
func withoutDeleted(want, got segment.AbortedTxn, start ids.Offset, firstKept map[int64]ids.Offset) segment.AbortedTxn {
	ownFirst, othersFirst := want.Last, ids.Offset(math.MaxInt64)
	for producer, first := range firstKept {
		if producer == want.ProducerID {
			ownFirst = first
		} else {
			othersFirst = min(othersFirst, first)
		}
	}
	if want.First <= start && got.First <= max(ownFirst, start) {
		want.First = got.First
	}
	if want.LastStable < start && got.LastStable <= othersFirst {
		want.LastStable = got.LastStable
	}
	return want
}

func describe(a segment.AbortedTxn) string {
	return fmt.Sprintf("first offset %d, last %d, last stable %d", a.First, a.Last, a.LastStable)
}

// finish is called after the last batch. It checks the snapshots that were not compared yet.
func (r *replay) finish() {
	for _, off := range r.snaps {
		switch {
		case off > r.next && len(r.bases) > 0:
			r.repairable(r.name(off), -1, "a snapshot at offset %d of a log that ends at %d", off, r.next)
		case !r.lost:
			r.compare(off)
		default:
			r.load(off)
		}
	}
	r.snaps = nil
}

// compare compares a snapshot with the state at its offset.
func (r *replay) compare(off ids.Offset) {
	got, ok := r.load(off)
	if !ok || !r.exact {
		return
	}
	there := map[int64]bool{}
	want := map[int64]producers.Info{}
	for _, i := range r.state.All() {
		want[i.ProducerID] = i
	}
	for n, g := range got {
		there[g.ProducerID] = true
		if problem := r.differs(g, want); problem != "" {
			r.mismatch(r.name(off), int64(producers.SnapshotHeaderSize+n*producers.SnapshotEntrySize), "producer %d: %s", g.ProducerID, problem)
			return
		}
	}
	for _, w := range r.state.All() {
		if w.TxnFirst != ids.NoOffset && !there[w.ProducerID] {
			r.mismatch(r.name(off), producers.SnapshotHeaderSize, "producer %d has a transaction open since offset %d, but no entry", w.ProducerID, w.TxnFirst)
			return
		}
	}
}

func (r *replay) differs(got producers.Info, all map[int64]producers.Info) string {
	want, ok := all[got.ProducerID]
	switch {
	case !ok && !r.holes:
		return "no batch of it is in front of the snapshot"
	case !ok || r.holes && got.LastOffset != want.LastOffset:
		if ok && got.LastOffset < want.LastOffset {
			return fmt.Sprintf("last offset %d, but a batch of it ends at %d", got.LastOffset, want.LastOffset)
		}
		return "" // compaction has removed the batch that the snapshot names
	case r.holes:
		got.TxnFirst, got.Timestamp, got.CoordinatorEpoch, got.Epoch = want.TxnFirst, want.Timestamp, want.CoordinatorEpoch, want.Epoch
	}
	if got.CoordinatorEpoch == -1 { // the producer has expired since its last marker, and has returned
		want.CoordinatorEpoch = -1
	}
	if got != want {
		return fmt.Sprintf("%+v, the batches say %+v", got, want)
	}
	return ""
}

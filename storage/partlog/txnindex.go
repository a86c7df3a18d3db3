package partlog

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// txnsOf returns a segment's transaction index and rebuilds it if it is missing or
// wrong. Callers hold mu.
func (lp *logProducers) txnsOf(s *segment.Segment) ([]segment.AbortedTxn, error) {
	txns, err := s.Txns()
	if err == nil && s.TxnIndex == segment.TxnIndexUnchecked {
		if err = lp.matchTxnIndex(txns); err == nil {
			s.TxnIndex = segment.TxnIndexMatches
		}
	}
	if !errors.Is(err, segment.ErrTxnIndex) {
		return txns, err
	}
	if err := lp.rebuildTxns(err, s); err != nil {
		return nil, err
	}
	return s.Txns()
}

// indexRecoveredAborts completes the transaction indexes before the recovery point passes the markers that a recovery has found.
// The next recovery would not check these indexes again. A damaged batch does not stop the flush. Callers hold wmu and mu.
func (lp *logProducers) indexRecoveredAborts() error {
	l := lp.log
	if !l.recoveredMarkers {
		return nil
	}
	if err := lp.load(); err != nil && !indexMayBeWrong(err) {
		return l.failUnlessTemporary("load the producer state", err)
	}
	l.recoveredMarkers = false
	return nil
}

// matchTxnIndex compares the entries of a transaction index with the log, because the index file has
// no checksum. At the last offset of an entry the log must have a marker of the entry's producer. At
// the first offset it must have a batch of this producer, unless that batch was deleted. checkTxnIndex
// checks the rest, but has to read the whole segment.
func (lp *logProducers) matchTxnIndex(txns []segment.AbortedTxn) error {
	for _, a := range txns {
		end, ok, err := lp.batchAt(a.Last)
		if err == nil && !(ok && end.Base == a.Last && end.Control() && end.ProducerID == a.ProducerID) {
			return fmt.Errorf("%w: no transaction of producer %d ends at offset %d", segment.ErrTxnIndex, a.ProducerID, a.Last)
		}
		var first segment.Header
		if err == nil {
			first, ok, err = lp.batchAt(a.First)
		}
		mismatch := first.Base < a.First || first.Base == a.First && first.ProducerID != a.ProducerID
		if err == nil && ok && mismatch {
			return fmt.Errorf("%w: offset %d begins no batch of producer %d", segment.ErrTxnIndex, a.First, a.ProducerID)
		}
		if err != nil && !indexMayBeWrong(err) {
			return err
		}
	}
	return nil
}

// batchAt returns the batch that contains the given offset, or the next batch in the segment. `ok` is
// false if there is no such batch. Callers hold mu.
func (lp *logProducers) batchAt(off ids.Offset) (segment.Header, bool, error) {
	l := lp.log
	i := l.segs.floor(off)
	if i < 0 || off >= l.end {
		return segment.Header{}, false, nil
	}
	h, _, ok, err := l.segs[i].Position(off, l.config.Load().IndexIntervalBytes)
	return h, ok, err
}

// rebuildTxns rebuilds the transaction indexes of segments, which are in order. It starts at the newest
// producer snapshot before the first one, because transactions may have begun earlier.
// Callers hold mu.
func (lp *logProducers) rebuildTxns(why error, segs ...*segment.Segment) error {
	st, err := lp.stateBefore(segs[0].Base)
	if err != nil {
		return err
	}
	return lp.rebuildTxnsFrom(st, why, segs)
}

// rebuildTxnsFrom is rebuildTxns with the state that it starts at, which it changes.
func (lp *logProducers) rebuildTxnsFrom(st *producers.State, why error, segs []*segment.Segment) error {
	l := lp.log
	for i := max(l.segs.floor(min(st.End(), segs[0].Base)), 0); i < len(l.segs) && len(segs) > 0; i++ {
		var found []segment.AbortedTxn
		s, wasLoaded := l.segs[i], l.segs[i].Loaded()
		if i > 0 && l.defects.holeIn(l.segs[i-1]) != nil { // only a snapshot knows the transactions that began or ended in the gap
			if after, err := lp.stateBefore(s.Base); err != nil {
				return err
			} else if after.End() == s.Base && slices.Contains(lp.snapshots, s.Base) {
				st = after
			}
		}
		err := l.eachProducerBatch(s, st.End(), func(b *producers.Batch) error {
			if done, ok := st.Apply(b); ok && done.Aborted {
				found = append(found, segment.AbortedTxn{ProducerID: done.ProducerID, First: done.First, Last: done.Last, LastStable: done.LastStable})
			}
			return nil
		})
		if err == nil && s == segs[0] {
			segs, err = segs[1:], lp.setTxns(s, found, why)
		}
		if err != nil {
			return err
		}
		if !wasLoaded && len(segs) > 0 && s.SaveIndexes(false, true) == nil { // a log may have more segments than descriptors
			s.Unload()
		}
	}
	return nil
}

func (lp *logProducers) setTxns(s *segment.Segment, found []segment.AbortedTxn, why error) error {
	missing := errors.Is(why, segment.ErrNoTxnIndex)
	if missing && len(found) == 0 {
		if s.Aborts > 0 {
			if outdated, _ := s.Txns(); len(outdated) > 0 { // they were concluded across a hole
				return s.SetTxns(nil)
			}
		}
		s.SetNoAborts()
		return nil
	}
	if !missing || !s.Recovered || found[0].Last < lp.log.recovered { // entries after the recovery point are written by the next flush
		lp.log.warn("a transaction index is missing or wrong and is rebuilt from the log", why)
	}
	return s.SetTxns(found)
}

// stateBefore returns the producer state from the newest readable snapshot at or before the given
// offset. If there is no such snapshot, it returns an empty state. Callers hold mu.
func (lp *logProducers) stateBefore(off ids.Offset) (*producers.State, error) {
	for i := len(lp.snapshots) - 1; i >= 0; i-- {
		if lp.snapshots[i] > off || lp.beforeLog(lp.snapshots[i]) {
			continue
		}
		b, err := vfs.ReadFile(lp.log.dir.FS, lp.log.dir.snapshotName(lp.snapshots[i]), 1<<30)
		if err == nil {
			var st *producers.State
			if st, err = producers.Parse(b, lp.snapshots[i]); err == nil {
				return st, nil
			}
		}
		if !unusable(err) {
			return nil, err
		}
		lost := lp.snapshots[i] // replayIsExact must not count on it
		if err := lp.dropSnapshots(func(o ids.Offset) bool { return o == lost }); err != nil {
			return nil, err
		}
	}
	st := &producers.State{}
	st.Clear(lp.log.start)
	return st, nil
}

// rebuildAfterGap rebuilds what was concluded about transactions while segment s was missing. Without its commit
// markers, later aborts seemed to cover committed records. It starts at the state st, and may unload the producers.
// Callers hold wmu and mu.
func (lp *logProducers) rebuildAfterGap(s *segment.Segment, st *producers.State) error {
	l := lp.log
	later := l.segs[l.segs.floor(s.Base):]
	end := ids.Offset(math.MaxInt64)
	for _, s := range later {
		_, _ = s.ModTime() // notices further files that were removed
	}
	if i := slices.IndexFunc(later, func(s *segment.Segment) bool { return l.defects.holeIn(s) != nil }); i == 0 {
		return nil
	} else if i > 0 {
		later, end = later[:i], later[i].Base
	}
	if err := lp.dropSnapshots(func(off ids.Offset) bool { return s.Base < off && off <= end }); err != nil {
		return err
	}
	l.txnsDirty = true
	if err := lp.rebuildTxnsFrom(st, segment.ErrNoTxnIndex, later); err != nil || end != math.MaxInt64 {
		return err
	}
	lp.truncated, lp.state = lp.state, nil
	return nil
}

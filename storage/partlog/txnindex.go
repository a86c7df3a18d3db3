package partlog

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// txnsOf returns a segment's transaction index and rebuilds it if it is missing or
// wrong. Callers hold mu.
func (l *Log) txnsOf(s *segment.Segment) ([]segment.AbortedTxn, error) {
	txns, err := s.Txns()
	if err == nil && s.TxnIndex == segment.TxnIndexUnchecked {
		if err = l.matchTxnIndex(txns); err == nil {
			s.TxnIndex = segment.TxnIndexMatches
		}
	}
	if !errors.Is(err, segment.ErrTxnIndex) {
		return txns, err
	}
	if err := l.rebuildTxns(err, s); err != nil {
		return nil, err
	}
	return s.Txns()
}

// matchTxnIndex compares the entries of a transaction index with the log, because the index file has
// no checksum. At the last offset of an entry the log must have a marker of the entry's producer. At
// the first offset it must have a batch of this producer, unless that batch was deleted. checkTxnIndex
// checks the rest, but has to read the whole segment.
func (l *Log) matchTxnIndex(txns []segment.AbortedTxn) error {
	for _, a := range txns {
		end, ok, err := l.batchAt(a.Last)
		if err == nil && !(ok && end.Base == a.Last && end.Control() && end.ProducerID == a.ProducerID) {
			return fmt.Errorf("%w: no transaction of producer %d ends at offset %d", segment.ErrTxnIndex, a.ProducerID, a.Last)
		}
		var first segment.Header
		if err == nil {
			first, ok, err = l.batchAt(a.First)
		}
		if err == nil && ok && (first.Base < a.First || first.Base == a.First && first.ProducerID != a.ProducerID) {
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
func (l *Log) batchAt(off ids.Offset) (segment.Header, bool, error) {
	i := l.floor(off)
	if i < 0 || off >= l.end {
		return segment.Header{}, false, nil
	}
	h, _, ok, err := l.segs[i].Position(off, l.config.Load().IndexIntervalBytes)
	return h, ok, err
}

// rebuildTxns rebuilds the transaction indexes of segments, which are in order. It starts at the newest
// producer snapshot before the first one, because transactions may have begun earlier.
// Callers hold mu.
func (l *Log) rebuildTxns(why error, segs ...*segment.Segment) error {
	st, err := l.stateBefore(segs[0].Base)
	if err != nil {
		return err
	}
	return l.Boundaries().rebuildTxnsFrom(st, why, segs)
}

// rebuildTxnsFrom is rebuildTxns with the state that it starts at, which it changes.
func (b Boundaries) rebuildTxnsFrom(st *producers.State, why error, segs []*segment.Segment) error {
	l := b.log
	for i := max(l.floor(min(st.End(), segs[0].Base)), 0); i < len(l.segs) && len(segs) > 0; i++ {
		var found []segment.AbortedTxn
		s, wasLoaded := l.segs[i], l.segs[i].Loaded()
		if i > 0 && l.defects.holeIn(l.segs[i-1]) != nil { // only a snapshot knows the transactions that began or ended in the gap
			if after, err := l.stateBefore(s.Base); err != nil {
				return err
			} else if after.End() == s.Base && slices.Contains(l.snapshots, s.Base) {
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
			segs, err = segs[1:], l.setTxns(s, found, why)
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

func (l *Log) setTxns(s *segment.Segment, found []segment.AbortedTxn, why error) error {
	missing := errors.Is(why, segment.ErrNoTxnIndex)
	if missing && len(found) == 0 {
		s.SetNoAborts()
		return nil
	}
	if !missing || !s.Recovered || found[0].Last < l.recovered { // entries after the recovery point are written by the next flush
		l.warn("a transaction index is missing or wrong and is rebuilt from the log", why)
	}
	return s.SetTxns(found)
}

// stateBefore returns the producer state from the newest readable snapshot at or before the given
// offset. If there is no such snapshot, it returns an empty state. Callers hold mu.
func (l *Log) stateBefore(off ids.Offset) (*producers.State, error) {
	for i := len(l.snapshots) - 1; i >= 0; i-- {
		if l.snapshots[i] > off || l.beforeLog(l.snapshots[i]) {
			continue
		}
		b, err := vfs.ReadFile(l.dir.FS, l.snapshotName(l.snapshots[i]), 1<<30)
		if err == nil {
			var st *producers.State
			if st, err = producers.Parse(b, l.snapshots[i]); err == nil {
				return st, nil
			}
		}
		if !unusable(err) {
			return nil, err
		}
		lost := l.snapshots[i] // Boundaries must not count on it
		if err := l.dropSnapshots(func(o ids.Offset) bool { return o == lost }); err != nil {
			return nil, err
		}
	}
	st := &producers.State{}
	st.Clear(l.start)
	return st, nil
}

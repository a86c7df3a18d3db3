package partlog

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sort"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// AbortedTxns appends to dst the aborted transactions that overlap [from, to), in the
// order of their markers.
func (l *Log) AbortedTxns(dst []AbortedTxn, from, to ids.Offset) ([]AbortedTxn, error) {
	return readTxnIndexes(l, dst, true, func(prefetched ids.Offset) ([]AbortedTxn, *segment.Segment, error) {
		return l.abortedTxns(dst, from, to, prefetched)
	})
}

// readTxnIndexes repeats `read`, which takes the lock, until no segment stops it. In between, it loads or checks that
// segment's transaction index without the lock. If a check fails, the result is dst. withLater also loads the indexes
// with which txnIndexOrdered compares the segment's.
func readTxnIndexes[T any](l *Log, dst []T, withLater bool,
	read func(prefetched ids.Offset) ([]T, *segment.Segment, error)) ([]T, error) {
	for prefetched := ids.NoOffset; ; {
		out, doubtful, err := read(prefetched)
		if err == errLoadFiles {
			prefetched = doubtful.Base
			var later []segment.Files
			l.mu.Lock()
			prefetch := l.segs.txnPrefetch(doubtful, l.Config())
			if withLater {
				later = l.segs.laterTxnIndexes(doubtful)
			}
			l.mu.Unlock()
			prefetch()
			for _, files := range later {
				files.Prefetch()
			}
			continue
		}
		if doubtful == nil || err != nil {
			return out, err
		}
		if _, err := l.checkTxnIndex(doubtful); err != nil {
			return dst, l.readFailed("aborted transactions", l.ReportDamage(err))
		}
	}
}

// abortedTxns does the work of AbortedTxns. If the transaction index of a segment must be checked
// first, abortedTxns stops and returns this segment. With errLoadFiles, it returns a segment after the base offset `prefetched`
// whose files it would have to read.
func (l *Log) abortedTxns(dst []AbortedTxn, from, to, prefetched ids.Offset) (_ []AbortedTxn, doubtful *segment.Segment, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.producers.load(); err != nil {
		return dst, nil, l.errf("producer state", err)
	}
	first := max(0, l.segs.floor(from))
	for i, s := range l.segs[first:] {
		if s.Base > prefetched && s.TxnsNeedFiles() {
			return dst, s, errLoadFiles
		}
		txns, err := l.producers.txnsOf(s)
		if err != nil {
			return dst, nil, l.errf("aborted transactions", l.defects.reportAndWrap(err))
		}
		if s.Recovered && s.TxnIndex < segment.TxnIndexComplete && (len(txns) > 0 || !l.producers.state.Empty()) {
			return dst, s, nil
		}
		ended := sort.Search(len(txns), func(i int) bool { return txns[i].Last >= from })
		for _, t := range txns[ended:] {
			if t.First < to {
				dst = append(dst, AbortedTxn{t.ProducerID, t.First})
			}
			if t.LastStable < to {
				continue
			}
			ok, err := l.producers.txnIndexOrdered(s, l.segs[first+i+1:])
			if err != nil {
				return dst, nil, l.errf("aborted transactions", l.defects.reportAndWrap(err))
			}
			if !ok {
				return dst, s, nil
			}
			return dst, nil, nil // transactions with later markers began after the range
		}
		if err := l.producers.checkMarkersKnown(s, from, to); err != nil {
			return dst, nil, l.errf("aborted transactions", err)
		}
	}
	return dst, nil, nil
}

// txnIndexOrdered reports whether a search for aborted transactions may stop early. Each index entry
// has a last stable offset. The search stops at the first entry whose last stable offset is at or
// after the end of the searched range. This is correct only if all transactions with later markers
// began at or after this last stable offset. Callers hold mu.
//
// txnIndexOrdered does not check whether entries are missing, because it would have to read the whole
// segment. After a clean stop only Scrub does this.
func (lp *logProducers) txnIndexOrdered(s *segment.Segment, later []*segment.Segment) (bool, error) {
	if s.TxnIndex >= segment.TxnIndexOrdered {
		return true, nil
	}
	earliest := lp.log.end // the result is kept, so it must also hold for transactions that are aborted later
	if open, ok := lp.state.Oldest(); ok {
		earliest = open.First
	}
	for _, s := range later {
		txns, err := s.Txns()
		if err != nil && !errors.Is(err, segment.ErrTxnIndex) {
			return false, err
		}
		for _, t := range txns {
			earliest = min(earliest, t.First)
		}
	}
	txns, err := s.Txns()
	for _, t := range slices.Backward(txns) {
		if t.LastStable > earliest {
			return false, err
		}
		earliest = min(earliest, t.First)
	}
	if err != nil {
		return false, err
	}
	s.TxnIndex = segment.TxnIndexOrdered
	return true, nil
}

// AbortedIndex returns the aborted transactions in the transaction indexes of all segments, in the
// order of their markers. Each index is first compared with the batches of its segment, because a
// wrong index would make the cleaner remove the wrong records.
func (l *Log) AbortedIndex() ([]segment.AbortedTxn, error) {
	return readTxnIndexes(l, nil, false, l.abortedIndex)
}

func (l *Log) abortedIndex(prefetched ids.Offset) (out []segment.AbortedTxn, doubtful *segment.Segment, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.producers.load(); err != nil {
		return nil, nil, l.errf("aborted transactions", l.defects.reportAndWrap(err))
	}
	for _, s := range l.segs {
		if s.Base > prefetched && s.TxnsNeedFiles() && s.TxnIndex == segment.TxnIndexUnchecked {
			return nil, s, errLoadFiles
		}
		txns, err := l.producers.txnsOf(s)
		if err != nil {
			return nil, nil, l.errf("aborted transactions", l.defects.reportAndWrap(err))
		}
		if s.TxnIndex < segment.TxnIndexComplete {
			return nil, s, nil
		}
		out = append(out, txns...)
	}
	return out, nil, nil
}

// txnCheck compares a segment's transaction index with its batches. It reads the batches without
// holding the log's lock, because a segment can be as large as 1 GiB.
type txnCheck struct {
	reading
	state       *producers.State // the producer state at the start of the segment
	truncations int64
	found       []segment.AbortedTxn
}

// errCompacted is returned for a segment from which compaction has removed batches. Transactions may
// have begun in these batches.
var errCompacted = errors.New("batches were compacted")

// checkTxnIndex compares the transaction index of a segment with its batches and rebuilds it if they
// differ. The index has no checksum, so entries may be missing or have a wrong last stable offset.
//
// Sometimes the batches do not show what the index must contain: compaction has removed batches, a
// batch is damaged, or the producer state before the segment is unknown. The index is not changed
// then. checkTxnIndex returns the number of bytes that it has read. The error is a read error.
func (l *Log) checkTxnIndex(s *segment.Segment) (read int64, err error) {
	p, err := l.beginTxnCheck(s)
	if p == nil || err != nil {
		return 0, err
	}
	defer p.file.Release()
	switch err = p.replay(); {
	case err == nil:
		err = p.verify(0, p.size)
		read = p.size
	case !indexMayBeWrong(err) && !errors.Is(err, errCompacted):
		return 0, err
	}
	if errors.Is(err, errRetry) {
		return read, nil // the epoch history was rebuilt: the caller tries again
	}
	if err != nil && !indexMayBeWrong(err) && !errors.Is(err, errCompacted) {
		return read, err
	}
	return read, p.conclude(err == nil)
}

// beginTxnCheck prepares the check of a segment. It returns nil if the transaction index cannot be
// compared with the batches.
func (l *Log) beginTxnCheck(s *segment.Segment) (*txnCheck, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil, ErrClosed
	}
	if !l.segs.contains(s) {
		return nil, nil
	}
	st := &producers.State{}
	if s.Base > 0 {
		b, err := vfs.ReadFile(l.dir.FS, l.dir.snapshotName(s.Base), 1<<30)
		if err == nil {
			st, err = producers.Parse(b, s.Base)
		}
		if unusable(err) {
			if _, err := l.producers.txnsOf(s); err != nil {
				return nil, err
			}
			s.TxnIndex = segment.TxnIndexComplete // the index cannot be compared, and is used as it is
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
	}
	l.markUsed()
	f, err := s.Log()
	if err != nil {
		return nil, err
	}
	x, err := s.Index(l.config.Load().IndexIntervalBytes)
	if err != nil {
		return nil, err
	}
	p := &txnCheck{state: st, truncations: l.truncations}
	p.reading = reading{log: l, seg: s, file: l.dir.sequential(f.Acquire(), sizeOf(s)), index: x, epochs: *l.epochs, base: s.Base, size: sizeOf(s), nextBase: l.nextBase(s)}
	return p, nil
}

// replay collects the transactions that the segment's markers abort.
func (p *txnCheck) replay() error {
	next := p.base
	return scanProducers(segment.NewScanner(p.file, 0, p.size), p.file, func(h *segment.Header, b *producers.Batch) error {
		if h.Base != next || int64(h.Count) != int64(h.Last-h.Base)+1 {
			return errCompacted
		}
		if next = h.Next(); b == nil {
			return nil
		}
		if done, ok := p.state.Apply(b); ok && done.Aborted {
			p.found = append(p.found, segment.AbortedTxn{ProducerID: done.ProducerID, First: done.First, Last: done.Last, LastStable: done.LastStable})
		}
		return nil
	})
}

// conclude compares the index with the transactions that were found in the batches, and rebuilds
// the index if they differ. If the parameter `known` is false, not all transactions could be found,
// and the index is not changed.
func (p *txnCheck) conclude(known bool) error {
	l := p.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || l.truncations != p.truncations || !l.segs.contains(p.seg) {
		return nil // the segment changed: the caller tries again
	}
	txns, err := l.producers.txnsOf(p.seg)
	if err != nil {
		return err
	}
	p.seg.TxnIndex = segment.TxnIndexComplete
	if !known || l.failed != nil {
		return nil
	}
	was, newer := txns, txns[len(txns):]
	for i, a := range txns {
		if a.Last >= p.nextBase { // this entry and the later ones were added during the check
			was, newer = txns[:i], txns[i:]
			break
		}
	}
	if slices.Equal(was, p.found) {
		return nil
	}
	l.markUsed()
	// Kafka's higher last stable offsets are no damage. They are lowered nevertheless, because they ignore the next
	// transaction of the same producer, so a search could stop before its abort.
	if !slices.EqualFunc(was, p.found, segment.AbortedTxn.Matches) {
		l.warn("a transaction index did not match the log and was rebuilt",
			fmt.Errorf("%w: %d entries, the batches say %d", segment.ErrTxnIndex, len(was), len(p.found)))
	}
	return p.seg.SetTxns(append(p.found, newer...))
}

// checkMarkersKnown returns an error if the range has transactional records and segment s is incomplete. The marker that aborts
// them may be among the missing records. Callers hold mu.
func (lp *logProducers) checkMarkersKnown(s *segment.Segment, from, to ids.Offset) error {
	l := lp.log
	m := l.defects.holeIn(s)
	if m == nil {
		return nil
	}
	if l.logStart <= from && from < l.start { // remote storage asks only for transactional records
		if m.To <= l.start { // and has searched this segment's copy
			return nil
		}
		return errHole(m)
	}
	for i := max(l.segs.floor(from), 0); i < len(l.segs) && l.segs[i].Base < to; i++ {
		err := l.eachProducerBatch(l.segs[i], from, func(b *producers.Batch) error {
			if b.First >= to {
				return io.EOF
			} else if b.Transactional {
				return errHole(m)
			}
			return nil
		})
		if err != nil && err != io.EOF {
			return err
		}
	}
	return nil
}

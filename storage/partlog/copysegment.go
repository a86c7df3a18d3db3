package partlog

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Refill copies the batches of one sealed segment from other replicas, and installs them as in replacesegments.go.
//
// Invariants of the copy, after each fetch:
//   - The file contains whole batches with valid CRCs, in the order of their offsets, and all inside [base, end).
//   - It covers the offsets from the local start, or from base, up to `next`. Source.Admit decides about gaps.
//   - `next` has grown, and next <= end.
//
// Locks: only the installation blocks appends for longer than the scan of one segment. checkOthers takes mu for one
// segment at a time, and no lock is held during a fetch. So between two turns of either loop, the log may grow, be
// truncated, cleaned, renamed or closed, and its start may move. The copy therefore relies only on the offsets that
// Refill has read first, and isCurrent and isNeedless check them under wmu and mu. The caller must not run two
// Refills of one log at the same time.
//
//	step                                          a crash leaves
//	1. The .log file is written and synced.       the old segment; Open removes the copy
//	2. The cleaner's checkpoint is lowered,       the old segment, and more work for the cleaner
//	   since the copy may be less compacted.
//	3. The copy is installed, without indexes.    the old segment, or a new one whose indexes are rebuilt
//	4. After a hole, the later transaction        the hole's entry in SegmentListFile, so that Open repeats
//	   indexes are rebuilt and the later          this step (finishRefills)
//	   snapshots removed, durably.
//	5. The list shows the segment as complete.    the same, or the final state
//
// Step 4 is needed because, without a commit marker, a later abort seems to cover the committed records. So the hole
// remains until step 4 has succeeded.

// refillSuffix ends the name of the file that Refill writes. It differs from the cleaner's suffix, because a cleaning
// of the same segment may be running. Its end makes each start remove the file, also that of Apache Kafka.
const refillSuffix = ".copy" + segment.CleanedSuffix

// Source supplies the committed batches of other replicas.
type Source interface {
	// Fetch returns batches, beginning with the one that contains the offset or follows it.
	Fetch(from ids.Offset) ([]byte, error)
	// Admit is called for each batch before it is written. Its error ends the copy.
	Admit(*segment.Header) error
}

// Refill replaces a sealed segment by the batches of other replicas. The segment must be committed, so that all
// replicas have the same history up to its end. After an error, a hole remains, and the caller may try again.
func (l *Log) Refill(base ids.Offset, source Source) error {
	r, s, err := l.beginRefill(base, source)
	if err != nil {
		return err
	}
	if err := r.checkOthers(s); err != nil {
		return err
	}
	dir := l.dirOf(refillSuffix)
	if err = r.write(dir); err == nil && l.beforeTruncate != nil {
		err = l.beforeTruncate(l.tp, base)
	}
	if err != nil {
		return errors.Join(l.errf("copy a segment", err), segment.Remove(dir, base, "", deletion.Unfinished))
	}
	err = l.replace(replacement{base: base, old: []ids.Offset{base}, suffix: refillSuffix,
		isCurrent: r.isCurrent, isNeedless: r.isNeedless, installed: r.installed})
	return cmp.Or(err, r.unfinished)
}

// refill is the state of one call of Refill.
type refill struct {
	l      *Log
	source Source

	// These fields describe the log when Refill began.
	base, end   ids.Offset // of the segment
	truncations int64
	partial     bool // the log starts inside the segment, whose first batches stay missing

	// These fields describe the copy.
	next        ids.Offset // of the next fetch
	size        int64      // in bytes
	otherEpochs bool       // a batch contradicts the leader-epoch history, which a recovery has rebuilt without it
	unfinished  error      // why step 4 must be repeated
}

// beginRefill also returns the segment that will be replaced.
func (l *Log) beginRefill(base ids.Offset, source Source) (*refill, *segment.Segment, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s, err := l.sealed(base)
	if err != nil {
		return nil, nil, err
	}
	r := &refill{l: l, source: source, base: base, end: l.nextBase(s), truncations: l.truncations,
		partial: l.startsInside(base), next: max(base, l.start)}
	return r, s, nil
}

// checkOthers returns an error if a damaged batch in another segment would stop the rebuild of the transactions.
// The rebuild reads from the last snapshot up to the replaced segment, and after a hole up to the end of the log.
func (r *refill) checkOthers(replaced *segment.Segment) error {
	l := r.l
	l.mu.Lock()
	st, err := l.producers.stateBefore(r.base)
	segs := slices.Clone(l.segs)
	readsLater := l.defects.holeIn(replaced) != nil || r.partial
	l.mu.Unlock()
	if err != nil {
		return err
	}
	for _, s := range segs {
		if s == replaced && !readsLater {
			break
		}
		if s == replaced {
			continue
		}
		if err := l.findDamageFrom(s, st.End()); err != nil {
			return l.errf("copy a segment", err)
		}
	}
	return nil
}

// findDamageFrom reads a segment from an offset on, as a rebuild of the transactions does. It reports and returns only
// damage, and skips a segment that has left the log.
func (l *Log) findDamageFrom(s *segment.Segment, from ids.Offset) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || !l.segs.contains(s) || l.nextBase(s) <= from {
		return nil
	}
	defer l.unloadAgain(s, s.Loaded())
	if err := l.eachProducerBatch(s, from, func(*producers.Batch) error { return nil }); l.defects.report(err) {
		return err
	}
	return nil
}

// write is step 1. It writes no offset index, whose absence makes Open build the transaction index.
func (r *refill) write(dir *segment.Dir) error {
	out, err := segment.Create(dir, r.base, 0, 0)
	if err != nil {
		return err
	}
	defer out.Unload()
	f, err := out.Log()
	if err != nil {
		return err
	}
	for r.next < r.end {
		from := r.next
		b, err := r.source.Fetch(from)
		if err == nil {
			err = r.add(f, b)
		}
		if err != nil {
			return err
		}
		hasAdvanced := from < r.next && r.next <= r.end
		invariant.Check(hasAdvanced, "%s: a copy up to offset %d went from %d to %d", r.l.tp, r.end, from, r.next)
	}
	return f.Sync()
}

// add verifies fetched batches, and writes those that belong to the segment.
func (r *refill) add(f vfs.File, b []byte) error {
	var decoder segment.Decoder
	n := 0
	for r.next < r.end {
		h, _, err := decoder.Next(b[n:])
		if n > 0 && (n == len(b) || errors.Is(err, batch.ErrIncomplete)) {
			break
		}
		switch {
		case err != nil:
			return fmt.Errorf("the copy of another replica is damaged at offset %d: %w", r.next, err)
		case h.Base >= r.end: // compaction has removed the rest
			r.next = r.end
			continue
		case !r.fits(&h, r.size+int64(n) == 0):
			return fmt.Errorf("another replica has a batch from offset %d to %d, which does not fit into the segment",
				h.Base, h.Last)
		}
		if err := r.source.Admit(&h); err != nil {
			return err
		}
		if e, ok := r.l.EpochForOffset(h.Last); h.Epoch >= 0 && (!ok || e != h.Epoch) {
			r.otherEpochs = true
		}
		n, r.next = n+h.Size, h.Next()
	}
	if r.size+int64(n) > math.MaxInt32 {
		return errors.New("the batches of another replica need more than the 2 GiB of a segment")
	}
	if r.l.space.refuses(Coordinator, n) {
		return ErrDiskFull
	}
	_, err := f.WriteAt(b[:n], r.size)
	r.size += int64(n)
	return err
}

// fits reports whether a batch continues the copy. Only the first batch may begin before `next`, which is then the
// local start.
func (r *refill) fits(h *segment.Header, isFirst bool) bool {
	isInside := r.base <= h.Base && h.Last < r.end
	return isInside && r.next <= h.Last && (isFirst || r.next <= h.Base)
}

// isCurrent reports whether the segment still has the offsets for which the copy was made.
func (r *refill) isCurrent() bool {
	s, err := r.l.sealed(r.base)
	return err == nil && r.l.nextBase(s) == r.end && r.l.truncations == r.truncations
}

// isNeedless reports whether the local start has passed the segment. A rebuild of the transactions would then skip its
// batches.
func (r *refill) isNeedless() bool { return r.end <= r.l.start }

// installed updates what the log has derived from the old segment. It includes step 4.
func (r *refill) installed(s *segment.Segment) error {
	l := r.l
	l.dir.refills++
	var hole *defects.Defect
	if h := l.defects.holeIn(s); h != nil {
		hole = new(*h)
		l.defects.list.Remove(defects.Hole, func(d defects.Defect) bool { return d.Segment == r.base })
	}
	if r.otherEpochs {
		l.epochsRebuilt = false
		l.rebuildEpochsLocked(segment.ErrEpochHistory)
	}
	l.markUsed()
	s.ExpectMarkers()
	if hole == nil && !r.partial {
		return l.producers.rebuildTxns(segment.ErrNoTxnIndex, s)
	}
	if err := r.rebuildOrKeep(hole, s); err != nil {
		return err
	}
	return l.producers.load()
}

// rebuildOrKeep takes step 4. If that fails, it restores the segment's hole, which may be nil.
func (r *refill) rebuildOrKeep(hole *defects.Defect, s *segment.Segment) error {
	err := r.rebuildFrom(s)
	if err != nil && hole != nil {
		r.l.defects.list.Put(*hole)
		r.unfinished = r.l.errf("copy a segment", cmp.Or(r.l.space.asShortage(err), err))
	}
	return err
}

// rebuildFrom rebuilds the transaction indexes from the new segment on, and removes the later snapshots, durably.
func (r *refill) rebuildFrom(s *segment.Segment) error {
	st, err := r.stateBefore()
	if err != nil {
		return err
	}
	if err := r.l.producers.rebuildAfterGap(s, st); err != nil {
		return err
	}
	return r.l.dir.FS.SyncDir(r.l.dir.Path)
}

// findRefilled finds the segments that the list still shows as holes, although they are complete. Their entries must
// survive a recovery that writes the list.
func (o *opening) findRefilled(sealed []listEntry) {
	l := o.log
	for _, e := range sealed {
		if e.isHole && l.defects.list.In(e.base, defects.Hole) == nil {
			list := l.ensureList()
			list.refilled = append(list.refilled, e)
		}
	}
}

// finishRefills repeats step 4 for the segments of findRefilled. It must run before adoptList.
func (o *opening) finishRefills() error {
	l := o.log
	if l.list == nil {
		return nil
	}
	defer func() { l.list.refilled = nil }()
	for _, e := range l.list.refilled {
		if e.next <= l.start {
			continue
		}
		s, err := l.sealed(e.base)
		if err != nil || l.defects.holeIn(s) != nil {
			continue
		}
		l.markInUse() // Tick unloads the segments
		s.ExpectMarkers()
		r := refill{l: l, base: e.base, partial: l.startsInside(e.base)}
		hole := defects.Defect{Kind: defects.Hole, Segment: e.base, From: e.base, To: l.nextBase(s), Size: e.size,
			Certain: true, Flushed: e.isFlushed}
		if err := r.rebuildOrKeep(&hole, s); l.rebuildIsFatal(err) {
			return err
		}
	}
	return nil
}

// startsInside reports whether the log start has passed the base offset of a segment, unless that is 0.
// Callers hold mu.
func (l *Log) startsInside(base ids.Offset) bool { return 0 < base && base < l.logStart }

// rebuildIsFatal reports whether an error of a rebuild of the transactions must stop the log. A shortage, a damaged
// batch and a hole must not.
func (l *Log) rebuildIsFatal(err error) bool {
	return err != nil && l.space.asShortage(err) == nil && !indexMayBeWrong(err) && !errors.Is(err, ErrMissing)
}

// stateBefore returns the producer state from which the new segment is replayed, now and after a restart.
func (r *refill) stateBefore() (*producers.State, error) {
	st, err := r.l.producers.stateBefore(r.base)
	if err != nil || !r.partial {
		return st, err
	}
	if st, err = withoutTransactions(st); err != nil {
		return nil, err
	}
	st.SetEnd(r.base)
	if err := r.l.producers.restoreSnapshot(r.base, st); err != nil {
		return nil, err
	}
	return st, r.l.dir.syncFiles([]string{r.l.dir.snapshotName(r.base)})
}

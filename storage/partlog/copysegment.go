package partlog

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// refillSuffix ends the name of the file that Refill writes. It differs from the cleaner's suffix, because a cleaning
// of the same segment may be running. Its end makes each start remove the file, also that of Apache Kafka.
const refillSuffix = ".copy" + segment.CleanedSuffix

// Source has the committed batches of other replicas.
type Source interface {
	// Fetch returns batches, beginning with the one that has the offset or follows it.
	Fetch(from ids.Offset) ([]byte, error)
	// Admit is called for each batch before it is written. Its error ends the copy.
	Admit(*segment.Header) error
}

// Refill replaces a sealed segment by the batches of other replicas. The segment must be committed, so that all replicas have
// the same history up to its end. Appends and reads continue meanwhile. After an error the segment is unchanged.
func (l *Log) Refill(base ids.Offset, source Source) error {
	l.mu.Lock()
	s, err := l.sealed(base)
	r := refill{l: l, source: source, base: base, next: max(base, l.start), partial: l.startsInside(base)}
	r.truncations = l.truncations
	if err == nil {
		r.end = l.nextBase(s)
	}
	l.mu.Unlock()
	if err == nil {
		err = r.checkOthers(s)
	}
	if err != nil {
		return err
	}
	dir := l.CleanedDir()
	dir.NameSuffix = refillSuffix
	if err = r.write(dir); err == nil && l.beforeTruncate != nil {
		err = l.beforeTruncate(l.tp, base) // the other replica may not have compacted these records yet
	}
	if err != nil {
		return errors.Join(l.errf("copy a segment", err), segment.Remove(dir, base, "", deletion.Unfinished))
	}
	return l.replace(replacement{base: base, old: []ids.Offset{base}, suffix: refillSuffix,
		isCurrent: r.isCurrent, isNeedless: r.isNeedless, installed: r.installed})
}

// refill is the state of one call of Refill.
type refill struct {
	l               *Log
	source          Source
	base, next, end ids.Offset
	size            int64
	truncations     int64 // Log.truncations at the beginning
	partial         bool  // the log starts inside the segment, whose first batches stay missing
	otherEpochs     bool  // a recovery has rebuilt the leader-epoch history without these batches
}

// checkOthers returns an error if a damaged batch in another segment would stop the rebuild of the transactions halfway.
func (r *refill) checkOthers(replaced *segment.Segment) error {
	l := r.l
	l.mu.Lock()
	st, err := l.producers.stateBefore(r.base)
	segs, gap := slices.Clone(l.segs), l.defects.holeIn(replaced) != nil || r.partial
	l.mu.Unlock()
	for i := 0; err == nil && i < len(segs) && (gap || segs[i] != replaced); i++ {
		l.mu.Lock()
		if s := segs[i]; s != replaced && !l.closed && l.segs.contains(s) && l.nextBase(s) > st.End() {
			loaded := s.Loaded()
			if found := l.eachProducerBatch(s, st.End(), func(*producers.Batch) error { return nil }); l.defects.report(found) {
				err = l.errf("copy a segment", found)
			}
			l.unloadAgain(s, loaded)
		}
		l.mu.Unlock()
	}
	return err
}

// write writes only the log file. If a crash follows its renaming, the lack of an offset index makes Open build the
// transaction index.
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
		b, err := r.source.Fetch(r.next)
		if err == nil {
			err = r.add(f, b)
		}
		if err != nil {
			return err
		}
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
		case h.Last < r.next || h.Base < r.base || h.Next() > r.end || h.Base < r.next && r.size+int64(n) > 0:
			return fmt.Errorf("another replica has a batch from offset %d to %d, which does not fit into the segment", h.Base, h.Last)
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

// isCurrent reports whether the segment still has the offsets for which the copy was made.
func (r *refill) isCurrent() bool {
	s, err := r.l.sealed(r.base)
	return err == nil && r.l.nextBase(s) == r.end && r.l.truncations == r.truncations
}

// isNeedless reports whether the local start has passed the segment. A rebuild of the transactions would then skip its
// batches.
func (r *refill) isNeedless() bool { return r.end <= r.l.start }

// installed is called under the log's locks when the new segment has replaced the old one.
func (r *refill) installed(s *segment.Segment) error {
	l := r.l
	l.dir.refills++
	wasMissing := l.defects.list.Remove(defects.Hole, func(d defects.Defect) bool { return d.Segment == r.base })
	if r.otherEpochs {
		l.epochsRebuilt = false
		l.rebuildEpochsLocked(segment.ErrEpochHistory)
	}
	l.markUsed()
	s.ExpectMarkers()
	if !wasMissing && !r.partial {
		return l.producers.rebuildTxns(segment.ErrNoTxnIndex, s)
	}
	if err := r.rebuildFrom(s); err != nil {
		return err
	}
	return l.producers.load()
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
	return r.l.syncEntries()
}

// finishRefills repeats rebuildFrom for each segment that the list still shows as a hole, although it is complete.
// It must run before adoptList, which removes these entries.
func (o *opening) finishRefills() error {
	l := o.log
	for _, e := range o.list.sealed {
		if o.CleanShutdown || e.size >= 0 || e.next <= l.start {
			continue
		}
		s, err := l.sealed(e.base)
		if err != nil || l.defects.holeIn(s) != nil {
			continue
		}
		l.markInUse() // Tick unloads the segments
		s.ExpectMarkers()
		r := refill{l: l, base: e.base, partial: l.startsInside(e.base)}
		if err := r.rebuildFrom(s); l.rebuildIsFatal(err) {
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

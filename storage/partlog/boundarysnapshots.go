package partlog

import (
	"errors"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/segment"
)

// A log keeps producer snapshots between its segments. A roll writes them, but a recovery or a refill may drop them.
//
// Such a snapshot is all that remains of the earlier batches once retention has removed them. Without it, an abort marker would seem
// to end no transaction, and consumers would get the aborted records from remote storage.

// restoreSnapshot writes the snapshot at a segment's base again, without a sync. Callers hold mu.
func (lp *logProducers) restoreSnapshot(base ids.Offset, st *producers.State) error {
	if err := writeFile(lp.log.dir.FS, lp.log.dir.snapshotName(base), st.Encode(), false); err != nil {
		return err
	}
	if i, found := slices.BinarySearch(lp.snapshots, base); !found {
		lp.snapshots = slices.Insert(lp.snapshots, i, base)
	}
	lp.log.dir.fileCount++
	return nil
}

// replayIsExact reports whether the batches in [from, to) lead to the true producer state. `from` is the end of the state that
// they are applied to. Callers hold mu.
func (lp *logProducers) replayIsExact(from, to ids.Offset) bool {
	overlaps := func(d defects.Defect) bool { return d.Kind == defects.Hole && d.From < to && from < d.To }
	if slices.ContainsFunc(lp.log.defects.list, overlaps) {
		return false
	}
	_, found := slices.BinarySearch(lp.snapshots, from)
	return found || from == 0
}

// withoutTransactions returns a state in which no transaction is open. It is for a gap before the log start: no reader needs the earlier
// records, and a transaction whose marker was in the gap would never end.
func withoutTransactions(st *producers.State) (*producers.State, error) {
	all := st.All()
	for i := range all {
		all[i].TxnFirst = ids.NoOffset
	}
	return producers.Parse(producers.EncodeInfo(all), st.End())
}

// keepBefore makes sure of the snapshot at an offset, before retention removes the segments below it. After an error they
// must stay. Callers hold wmu and mu.
func (lp *logProducers) keepBefore(base ids.Offset) error {
	st, err := lp.stateBefore(base)
	if err == nil && st.End() < base && lp.replayIsExact(st.End(), base) {
		if err = lp.replayUpTo(st, base); err == nil {
			err = lp.restoreSnapshot(base, st)
		}
	}
	if err == nil || indexMayBeWrong(err) || errors.Is(err, ErrMissing) { // damaged segments must expire too
		return nil
	}
	err = lp.log.failUnlessTemporary("write a producer snapshot", err)
	if lp.log.failed == nil && lp.mayForget(st, base, err) {
		return nil
	}
	return err
}

// mayForget reports whether retention goes on although a shortage has prevented the snapshot. Only retention may end that shortage,
// so it stops only if readable records may belong to an open transaction.
func (lp *logProducers) mayForget(st *producers.State, base ids.Offset, shortage error) bool {
	if !lp.log.config.Load().Tiered || lp.log.logStart >= base {
		return true
	}
	if st == nil || st.End() < base || !errors.Is(shortage, ErrDiskFull) {
		return false
	}
	_, open := st.Oldest()
	return !open
}

// replayUpTo applies the batches between the end of a state and a segment's base. Callers hold mu.
func (lp *logProducers) replayUpTo(st *producers.State, base ids.Offset) error {
	for _, s := range lp.log.segs {
		if from := st.End(); s.Base < base && lp.log.nextBase(s) > from {
			err := lp.log.eachProducerBatch(s, from, func(batch *producers.Batch) error {
				st.Apply(batch)
				return nil
			})
			if err != nil {
				return err
			}
		}
	}
	st.SetEnd(base)
	return nil
}

// LacksRemoteTransactions reports whether the log does not know which transactions are open at its local start, for example because an
// operator has removed the snapshots. Its transaction indexes may then be incomplete, until SetRemoteTransactions is called.
func (l *Log) LacksRemoteTransactions() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.lacksRemoteTransactions()
}

func (lp *logProducers) lacksRemoteTransactions() bool {
	l := lp.log
	i := l.segs.floor(l.start)
	_, found := slices.BinarySearch(lp.snapshots, l.start)
	return l.logStart < l.start && !found && i >= 0 && l.segs[i].Base == l.start
}

// reachesBefore reports whether an open or aborted transaction may seem to span the local start. A replay across a removed segment
// concludes that if the segment had the marker. Callers hold mu.
func (lp *logProducers) reachesBefore(start ids.Offset) bool {
	if lp.load() != nil {
		return true
	}
	if first, open := lp.unstableOffset(); open && first < start {
		return true
	}
	return slices.ContainsFunc(lp.log.segs[lp.log.segs.floor(start):], func(s *segment.Segment) bool {
		defer lp.log.unloadAgain(s, s.Loaded())
		txns, err := s.Txns()
		return err != nil || slices.ContainsFunc(txns, func(a segment.AbortedTxn) bool { return a.First < start })
	})
}

// RemoteProducers is the producer state at the local start according to remote storage.
type RemoteProducers struct {
	Snapshot []byte // empty if there is no producer
	Lost     bool   // the store cannot tell, so what the log knows of transactions stays
}

// SetRemoteTransactions takes the producer state at the local start from remote storage. It does nothing if the local start
// or the TruncationCount has changed.
func (l *Log) SetRemoteTransactions(start ids.Offset, truncations int64, r RemoteProducers) error {
	if len(r.Snapshot) == 0 {
		r.Snapshot = producers.EncodeInfo(nil)
	}
	st, err := producers.Parse(r.Snapshot, start)
	if err != nil {
		return err
	}
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil || start != l.start || truncations != l.truncations || !l.producers.lacksRemoteTransactions() {
		return err
	}
	l.markUsed()
	first := l.segs[l.segs.floor(start)]
	_, open := st.Oldest()
	rebuilds := l.defects.holeIn(first) == nil && (open || !r.Lost && l.producers.reachesBefore(start))
	if rebuilds {
		replayed, _ := producers.Parse(r.Snapshot, start)
		if err = l.producers.rebuildAfterGap(first, replayed); err == nil {
			err = l.dir.syncNames(l.dir.Path)
		}
	}
	if err == nil { // the snapshot comes last, because it tells the next start that the indexes are complete
		err = l.producers.restoreSnapshot(start, st)
	}
	if err == nil {
		err = l.dir.syncFiles([]string{l.dir.snapshotName(start)})
	}
	if err == nil {
		err = l.producers.load()
	}
	if err != nil {
		l.producers.snapshots = slices.DeleteFunc(l.producers.snapshots, func(off ids.Offset) bool { return off == start })
		_ = deletion.Remove(l.dir.FS, l.dir.snapshotName(start), deletion.NoRecords) // it may not have been created
		return l.failUnlessTemporary("restore the open transactions", err)
	}
	return nil
}

// snapshotAt returns the producer snapshot at the base offset of a segment. It reads batches only if the
// snapshot's file is missing. Callers hold mu.
func (lp *logProducers) snapshotAt(base ids.Offset) ([]byte, error) {
	st, err := lp.stateBefore(base)
	if err != nil {
		return nil, err
	}
	if err := lp.replayUpTo(st, base); err != nil {
		return nil, err
	}
	return st.Encode(), nil
}

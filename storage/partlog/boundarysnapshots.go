package partlog

import (
	"errors"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/producers"
)

// The producer snapshot at a segment's base is all that remains of the earlier batches once retention has removed them. Without it, an
// abort marker would seem to end no transaction, and consumers would get the aborted records from remote storage. A roll writes
// this snapshot, but a recovery or a refill may drop it.

// restoreSnapshot writes the snapshot at a segment's base again, without a sync. Callers hold mu.
func (l *Log) restoreSnapshot(base ids.Offset, st *producers.State) error {
	if err := writeFile(l.dir.FS, l.snapshotName(base), st.Encode(), false); err != nil {
		return err
	}
	if i, found := slices.BinarySearch(l.snapshots, base); !found {
		l.snapshots = slices.Insert(l.snapshots, i, base)
	}
	l.fileCount++
	return nil
}

// replayIsExact reports whether the batches in [from, to) lead to the true producer state. `from` is the end of the state that
// they are applied to. Callers hold mu.
func (l *Log) replayIsExact(from, to ids.Offset) bool {
	if l.list != nil && slices.ContainsFunc(l.list.missing, func(m Missing) bool { return m.From < to && from < m.To }) {
		return false
	}
	_, found := slices.BinarySearch(l.snapshots, from)
	return found || from == 0
}

// keepProducersBefore makes sure of the snapshot at an offset, before retention removes the segments below it. After an error they
// must stay. Callers hold wmu and mu.
func (l *Log) keepProducersBefore(base ids.Offset) error {
	st, err := l.stateBefore(base)
	if err == nil && st.End() < base && l.replayIsExact(st.End(), base) {
		if err = l.replayUpTo(st, base); err == nil {
			err = l.restoreSnapshot(base, st)
		}
	}
	if err == nil || indexMayBeWrong(err) || errors.Is(err, ErrMissing) { // damaged segments must expire too
		return nil
	}
	err = l.failUnlessTemporary("write a producer snapshot", err)
	if l.failed == nil && l.mayForget(st, base, err) {
		return nil
	}
	return err
}

// mayForget reports whether retention goes on although a shortage has prevented the snapshot. Only retention may end that shortage,
// so it stops only if readable records may belong to an open transaction.
func (l *Log) mayForget(st *producers.State, base ids.Offset, shortage error) bool {
	if !l.config.Load().Tiered || l.logStart >= base {
		return true
	}
	if st == nil || st.End() < base || !errors.Is(shortage, ErrDiskFull) {
		return false
	}
	_, open := st.Oldest()
	return !open
}

// replayUpTo applies the batches between the end of a state and a segment's base. Callers hold mu.
func (l *Log) replayUpTo(st *producers.State, base ids.Offset) error {
	for _, s := range l.segs {
		if from := st.End(); s.Base < base && l.nextBase(s) > from {
			err := l.eachProducerBatch(s, from, func(b *producers.Batch) error {
				st.Apply(b)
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

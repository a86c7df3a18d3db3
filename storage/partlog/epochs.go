package partlog

import (
	"errors"
	"io"
	"slices"
	"sort"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/segment"
)

// rebuildEpochs rebuilds the leader-epoch history from the batches if one of the errors is
// ErrEpochHistory. It reports whether the history changed, so that the caller can try
// again.
func (l *Log) rebuildEpochs(errs ...error) bool {
	if !errors.Is(errors.Join(errs...), segment.ErrEpochHistory) {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.rebuildEpochsLocked(errs...)
}

// rebuildEpochsLocked is rebuildEpochs for callers that hold mu. It reads all batch headers, but only
// once per process. After that, a batch that contradicts the history is considered damaged.
func (l *Log) rebuildEpochsLocked(errs ...error) bool {
	if err := errors.Join(errs...); !errors.Is(err, segment.ErrEpochHistory) || l.epochsRebuilt {
		return false
	}
	l.epochsRebuilt = true
	h, err := l.readEpochs()
	if err != nil {
		l.warn("the leader-epoch history cannot be rebuilt from the log", err)
		return false
	}
	h = withEpochsOfHoles(h, l.defects.holes(), l.epochs.Entries())
	if last, ok := l.epochs.Latest(); ok && last.Start >= l.end {
		h.Assign(last.Epoch, last.Start) // the epoch of a leader that has not written yet
	}
	h.TruncateStart(l.logStart)
	if slices.Equal(h.Entries(), l.epochs.Entries()) {
		return false
	}
	l.markUsed()
	l.epochs, l.epochsDirty = h, true
	l.warn("the leader-epoch history did not match the log and was rebuilt", errors.Join(errs...))
	return true
}

// readEpochs returns the leader-epoch history according to the headers of all batches.
func (l *Log) readEpochs() (*epochs.History, error) {
	remote := RemotePart{Start: l.logStart, End: l.start, Epochs: l.epochs.Entries()}
	r := epochReader{history: remote.history(), pending: epochs.Entry{Epoch: ids.NoEpoch}}
	for _, s := range l.segs {
		if err := r.read(l, s); err != nil {
			return nil, err
		}
	}
	r.confirm()
	return r.history, nil
}

// withEpochsOfHoles adds the epochs that `known` has in the holes to a history from the batches. It returns h itself if
// nothing is missing.
//
// Without them, an epoch that begins in a hole would seem to begin after it. A follower would then keep the records
// that this epoch has replaced, and join the ISR, and the hole would be filled with them.
func withEpochsOfHoles(h *epochs.History, holes defects.List, known []epochs.Entry) *epochs.History {
	for _, hole := range holes {
		for _, e := range epochsIn(known, hole.From, hole.To) {
			current, _ := h.ForOffset(e.Start)
			contradictsBatches := slices.ContainsFunc(h.Entries(), func(later epochs.Entry) bool {
				return later.Start >= e.Start && later.Epoch < e.Epoch
			})
			if current < e.Epoch && !contradictsBatches {
				h = withEpochOf(h, &segment.Header{Epoch: e.Epoch, Base: e.Start, Last: e.Start})
			}
		}
	}
	return h
}

// epochsIn returns the epochs of the offsets [from, to). None of them begins before `from`.
func epochsIn(all []epochs.Entry, from, to ids.Offset) (found []epochs.Entry) {
	after := sort.Search(len(all), func(i int) bool { return all[i].Start > from })
	for _, e := range all[max(after-1, 0):] {
		if e.Start = max(e.Start, from); e.Start >= to {
			break
		}
		found = append(found, e)
	}
	return found
}

// epochReader builds a history. If a batch has a larger epoch than the batch after it, the larger epoch is damaged and is ignored.
type epochReader struct {
	history *epochs.History
	pending epochs.Entry // of the last batch
}

func (r *epochReader) confirm() {
	if last, _ := r.history.Latest(); r.pending.Epoch > last.Epoch {
		r.history.Assign(r.pending.Epoch, r.pending.Start)
	}
}

// read adds the epochs of a segment's batches, up to the first damaged header.
func (r *epochReader) read(l *Log, s *segment.Segment) error {
	defer l.unloadAgain(s, s.Loaded())
	f, err := s.Log()
	if err != nil {
		return err
	}
	sc := segment.NewScanner(f, 0, sizeOf(s))
	defer sc.Close()
	for {
		b, _, err := sc.Next()
		if err == io.EOF || errors.Is(err, segment.ErrCorrupt) {
			return nil
		}
		if err != nil {
			return err
		}
		if b.Epoch >= r.pending.Epoch {
			r.confirm()
		}
		r.pending = epochs.Entry{Epoch: b.Epoch, Start: b.Base}
	}
}

// AssignEpochStart adds a new leader epoch to the leader-epoch history. The epoch begins at the given
// offset, which is the new leader's end offset. The next flush makes the history durable.
func (l *Log) AssignEpochStart(epoch ids.LeaderEpoch, start ids.Offset) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	if l.epochs.Assign(epoch, start) {
		l.epochsDirty = true
	}
	return nil
}

// EndOffsetForEpoch returns the largest known epoch that is not larger than the given epoch, and the
// offset at which the returned epoch ends. If there is no such epoch, it returns NoEpoch and NoOffset.
// This is the answer to OffsetForLeaderEpoch.
func (l *Log) EndOffsetForEpoch(epoch ids.LeaderEpoch) ids.OffsetAndEpoch {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.epochs.EndOffset(epoch, l.end)
}

// EpochForOffset returns the leader epoch of the record at the given offset.
func (l *Log) EpochForOffset(off ids.Offset) (ids.LeaderEpoch, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.epochs.ForOffset(off)
}

// LatestEpoch returns the newest leader epoch.
func (l *Log) LatestEpoch() (ids.LeaderEpoch, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e, ok := l.epochs.Latest()
	return e.Epoch, ok
}

package producers

import "github.com/gregorbroker/gregor/protocol/ids"

// An entry does not always tell which sequence number comes next. The state then accepts any, as from a producer without
// an entry, and still refuses older epochs, older coordinators and the sequence numbers that it knows to be used.
//
//   - The entry was created by a marker. Before transaction version 2, sequence numbers continue after a marker, and the
//     batches before it may be deleted or expired.
//   - The entry is an open transaction that was found in remote storage. It has neither batches nor the true epoch.
//   - The entry is from before a gap. A cleaner keeps the last batch of a producer only until the producer expires, and may
//     then leave an earlier batch.

// gap describes the latest offsets that the log lacks.
type gap struct {
	end       ids.Offset // 0 if there is no gap
	expiredMs int64      // only producers without a later timestamp can have lost their last batch
}

// NoteGap records that batches before `end` were not applied, because the log lacks them. They may include the last
// batches of producers whose timestamps are at most expiredMs.
func (s *State) NoteGap(end ids.Offset, expiredMs int64) {
	s.gap = gap{max(s.gap.end, end), max(s.gap.expiredMs, expiredMs)}
}

// mayLackBatches reports whether the producer may have written batches that the state has not seen.
func (s *State) mayLackBatches(p *producer) bool {
	last, timestamp := ids.NoOffset, p.lastTimestamp
	if w := p.newest(); w != nil {
		last, timestamp = w.last, w.timestamp
	}
	if p.txnFirst != ids.NoOffset { // a producer with an open transaction does not expire
		return p.n == 0
	}
	return p.epoch == noEpoch || s.gap.end > 0 && last < s.gap.end && timestamp <= s.gap.expiredMs
}

// knowsSequence reports whether the state knows the sequence number with which a producer must continue in an epoch.
func (s *State) knowsSequence(p *producer, epoch int16) bool {
	return !s.mayLackBatches(p) && (epoch != p.epoch || p.n > 0 || p.epochUnused)
}

// isUnusedAfter reports whether the marker's epoch is known to have no batch. It must be called before the marker is applied.
func (s *State) isUnusedAfter(p *producer, marker *Batch) bool {
	return !s.mayLackBatches(p) && (marker.Epoch > p.epoch || marker.Epoch == p.epoch && p.epochUnused)
}

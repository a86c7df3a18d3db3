package mirror

import (
	"cmp"
	"context"
	"errors"

	"github.com/gregorbroker/gregor/tools/transfer"
	"github.com/gregorbroker/gregor/tools/transfer/continuity"
)

// applyEarly makes the changes that cannot skip a result, while a round waits for its records. Such a wait can last for hours.
//
//   - A group without an offset gets the copy's log start. After a failover, its consumers would otherwise begin at the log end.
//   - A group that the source has reset to an earlier offset is reset too.
//   - A compacted copy deletes the records before a gap, because their tombstones may have been in the gap.
func (m *Mirror) applyEarly(ctx context.Context, pending *round, sent groups) error {
	ctx, cancel := context.WithTimeout(ctx, transfer.RequestTimeout)
	defer cancel()
	s := m.state.Load()
	source := s.inActiveCopies(m.readRoundWithQueues(ctx, sent).groups)
	readers, present, unread := m.readPresent(ctx, source.sorted())
	changes := groups{}
	for _, g := range readers {
		for tp, o := range source[g] {
			o.state = "" // the results of its finished jobs may not be copied yet
			if pending.groups[g][tp].at > o.at {
				pending.groups[g][tp] = o
			}
			have, hasOffset := present[g][tp]
			if hasOffset && (have.isOwn || have.at <= o.at) {
				continue
			}
			if !hasOffset {
				o = offset{at: s.partition(tp).read().copyStart}
			}
			changes.set(g, tp, o)
			delete(sent[g], tp)
		}
	}
	first := unread
	for _, err := range m.commitAll(ctx, s, changes, sent) {
		if !errors.Is(err, errHasMembers) {
			first = cmp.Or(first, err)
		}
	}
	return errors.Join(first, m.moveStarts(ctx, s, s.gapsOfCompacted()))
}

// gapsOfCompacted returns the end of the last gap for each compacted copy that still has earlier records.
func (s *state) gapsOfCompacted() map[*partition]int64 {
	ends := map[*partition]int64{}
	for name, t := range s.copies {
		if !t.isActive || s.source.topics[name].tombstoneLife == continuity.NotCompacted {
			continue
		}
		for _, shared := range t.partitions {
			if at := shared.read(); at.gapEnd > at.copyStart {
				ends[shared] = at.gapEnd
			}
		}
	}
	return ends
}

package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/transfer"
)

const commitsAtOnce = 16

// applyRound returns the groups that it has left alone, because they have members on the destination and are behind there.
func (m *Mirror) applyRound(ctx context.Context, r *round, sent groups, isThorough bool) (inUse []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, transfer.RequestTimeout)
	defer cancel()
	s, readers := m.state.Load(), r.groups.sorted()
	var present groups
	var unread error
	isNew := slices.ContainsFunc(readers, func(g reader) bool { return sent[g] == nil })
	if isThorough || isNew {
		present, unread = readGroups(ctx, m.Destination.Client, readers, m.Topics)
	}
	if unread != nil {
		unread = fmt.Errorf("the destination: %w", unread)
	}
	if unread != nil && logread.IsTemporary(unread) { // a consumer that has moved must not be rewound
		readers = slices.DeleteFunc(readers, func(g reader) bool { return present[g] == nil })
	}
	changes, errs := make([]offsets, len(readers)), make([]error, len(readers))
	for i, g := range readers {
		own := present[g]
		if r.active[g] { // the group still runs on the source, so its commits on the destination were a trial
			own = nil
		}
		changes[i] = s.chooseOffsets(r.groups[g], sent[g], own, isThorough)
	}
	parallel.For(commitsAtOnce, len(readers), func(i int) {
		errs[i] = commit(ctx, m.Destination.Client, readers[i], changes[i], s.destination.topics)
	})
	for i, g := range readers {
		if errs[i] == nil && g.isQueue && isAhead(present[g], changes[i]) {
			m.Notice(fmt.Sprintf("The queue %s was ahead on the destination, and now begins where it does on the source. Later jobs run again.", g.name))
		}
		if errors.Is(errs[i], errHasMembers) {
			errs[i] = nil
			if isBehind(present[g], changes[i]) {
				inUse = append(inUse, g.name)
			}
		}
		if errs[i] == nil {
			sent[g] = r.groups[g]
		}
	}
	if errors.Is(cmp.Or(errs...), kerr.PolicyViolation) {
		m.surveySoon.raise()
	}
	return inUse, cmp.Or(unread, cmp.Or(errs...), m.moveStarts(ctx, s, r.starts))
}

func isBehind(present, wanted offsets) bool {
	for tp, o := range wanted {
		if have, has := present[tp]; !has || have.at < o.at {
			return true
		}
	}
	return false
}

// isAhead reports whether a queue has finished more jobs than its source.
func isAhead(present, wanted offsets) bool {
	for tp, o := range wanted {
		if have := present[tp]; have.at > o.at && have.unfinished < o.unfinished {
			return true
		}
	}
	return false
}

// chooseOffsets returns what must be committed of one group. An offset that has not moved on the source does not rewind
// a consumer that has already moved to the destination.
func (s *state) chooseOffsets(source, sent, present offsets, isThorough bool) offsets {
	chosen := offsets{}
	for tp, o := range source {
		t := s.copies[tp.Topic]
		if t == nil || !t.isActive || tp.Partition < 0 || int(tp.Partition) >= len(t.partitions) {
			continue
		}
		last, wasSent := sent[tp]
		hasMoved := wasSent && !isSamePlace(last, o)
		isAheadHere := present[tp].isOwn && present[tp].at > o.at
		if hasMoved || (isThorough || !wasSent) && !isAheadHere {
			o.at = min(o.at, t.partitions[tp.Partition].read().copied) // a consumer beyond the end might go to a later end
			chosen[tp] = o
		}
	}
	return chosen
}

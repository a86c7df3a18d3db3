package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/transfer"
)

const commitsAtOnce = 16

// applyRound commits a round's offsets and moves its log starts. It returns the groups that stay behind on the destination,
// because they have members there.
func (m *Mirror) applyRound(ctx context.Context, r *round, sent groups, isThorough bool) (inUse []string, first error) {
	ctx, cancel := context.WithTimeout(ctx, transfer.RequestTimeout)
	defer cancel()
	s := m.state.Load()
	source := s.inActiveCopies(r.groups)
	readers := source.sorted()
	var present groups
	hasNewOffsets := slices.ContainsFunc(readers, func(g reader) bool { return len(sent[g]) < len(source[g]) })
	followsStarts := slices.ContainsFunc(readers, func(g reader) bool { return s.followsAnyStart(source[g], sent[g]) })
	if isThorough || hasNewOffsets || followsStarts {
		readers, present, first = m.readPresent(ctx, readers)
	}
	changes := make(groups, len(readers))
	for _, g := range readers {
		own := present[g]
		if r.active[g] { // the group still runs on the source, so its commits on the destination were a trial
			own = nil
		}
		changes[g] = s.chooseOffsets(source[g], sent[g], own, isThorough)
	}
	errs := m.commitAll(ctx, s, changes, sent)
	for _, g := range readers {
		switch err := errs[g]; {
		case errors.Is(err, errHasMembers):
			if isBehind(present[g], changes[g]) {
				inUse = append(inUse, g.name)
			}
		case err != nil:
			first = cmp.Or(first, err)
			continue
		case g.isQueue && isAhead(present[g], changes[g]):
			m.Notice(fmt.Sprintf("The queue %s was ahead on the destination, and now begins where it does on the source. Later jobs run again.", g.name))
		}
		sent[g] = source[g]
	}
	err := m.moveStarts(ctx, s, r.starts)
	return inUse, cmp.Or(first, err)
}

// readPresent returns the offsets of groups on the destination. It leaves out the groups that may have offsets which it could
// not read, because a consumer that has moved must not be rewound.
func (m *Mirror) readPresent(ctx context.Context, readers []reader) (known []reader, present groups, err error) {
	present, err = readGroups(ctx, m.Destination.Client, readers, m.Topics)
	if err == nil {
		return readers, present, nil
	}
	if logread.IsTemporary(err) {
		readers = slices.DeleteFunc(readers, func(g reader) bool { return present[g] == nil })
	}
	return readers, present, fmt.Errorf("the destination: %w", err)
}

// commitAll returns a result for each group. A new queue gets its settings first, because it would run scheduled jobs at once
// without them. Its offsets follow even if that fails, because it would skip jobs without those.
func (m *Mirror) commitAll(ctx context.Context, s *state, changes, sent groups) map[reader]error {
	readers := changes.sorted()
	hasNewQueue := slices.ContainsFunc(readers, func(g reader) bool { return g.isQueue && sent[g] == nil })
	if hasNewQueue && m.step == "" {
		m.noticeError(ctx, "Settings of groups", m.followGroupSettings(ctx, m.activePairs(s.survey)[0]))
	}
	errs := make([]error, len(readers))
	parallel.For(commitsAtOnce, len(readers), func(i int) {
		errs[i] = commit(ctx, m.Destination.Client, readers[i], changes[readers[i]], s.destination.topics)
	})
	results := make(map[reader]error, len(readers))
	for i, err := range errs {
		results[readers[i]] = err
		if errors.Is(err, kerr.PolicyViolation) {
			m.surveySoon.raise()
		}
	}
	return results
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

// chooseOffsets returns the offsets of one group that must be committed. An offset that has not moved on the source does not rewind
// a consumer that has already moved to the destination.
func (s *state) chooseOffsets(source, sent, present offsets, isThorough bool) offsets {
	chosen := offsets{}
	for tp, o := range source {
		last, wasSent := sent[tp]
		hasMoved := wasSent && !isSamePlace(last, o)
		isAheadHere := present[tp].isOwn && present[tp].at > o.at
		isDue := (isThorough || !wasSent) && !isAheadHere
		if isAheadHere && s.followsStart(tp, last, o) {
			continue
		}
		if hasMoved || isDue {
			if o.at == 0 && o.mayBeLogStart() { // the answer while the partition has no leader
				o.at = s.partition(tp).read().sourceStart
			}
			o.end = s.partition(tp).read().copied
			o.at = min(o.at, o.end) // after an offset beyond the end, a consumer might reset to a later end
			chosen[tp] = o
		}
	}
	return chosen
}

// mayBeLogStart reports whether an offset can be the answer for a partition that is new to its group. That answer is the
// present start of the log, so it changes although the group has not moved.
func (o offset) mayBeLogStart() bool { return !o.isOwn && o.unfinished < 0 }

// followsStart reports whether retention may be the only reason why an offset has changed.
func (s *state) followsStart(tp ids.TopicPartition, last, now offset) bool {
	return last.at != now.at && last.mayBeLogStart() && now.mayBeLogStart() && last.at <= s.partition(tp).read().sourceStart
}

func (s *state) followsAnyStart(source, sent offsets) bool {
	for tp, o := range source {
		if last, wasSent := sent[tp]; wasSent && s.followsStart(tp, last, o) {
			return true
		}
	}
	return false
}

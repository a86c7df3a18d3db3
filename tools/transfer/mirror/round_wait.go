package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// roundPoll is the shortest pause of a round that waits for the copies.
const roundPoll = 50 * time.Millisecond

// awaitRecords calls `waiting` from time to time with the reason. It returns that if the context ends.
//
// A copy may pass over records that the source has purged meanwhile. Their results are later than the round, which then
// waits for these too.
func (m *Mirror) awaitRecords(ctx context.Context, r *round, waiting func(error)) error {
	for {
		if err := m.awaitCopies(ctx, r, waiting); err != nil {
			return err
		}
		ends, maySkip := m.state.Load().readEnds(r.ends)
		if !maySkip {
			return nil
		}
		r.ends, r.time = ends, time.Now()
	}
}

// readEnds returns the ends of the copies, and whether a source now begins after an earlier end.
func (s *state) readEnds(earlier map[*partition]int64) (ends map[*partition]int64, isPassed bool) {
	ends = make(map[*partition]int64, len(earlier))
	for _, t := range s.copies {
		for _, shared := range t.partitions {
			p := shared.read()
			ends[shared] = p.copied
			isPassed = isPassed || t.isActive && p.sourceStart > earlier[shared]
		}
	}
	return ends, isPassed
}

func (m *Mirror) awaitCopies(ctx context.Context, r *round, waiting func(error)) (err error) {
	limited, cancel := context.WithTimeout(ctx, startWait)
	defer cancel()
	if r.topics, err = listSite(limited, m.Source.Client, m.Topics); err != nil {
		return fmt.Errorf("the source: %w", err)
	}
	listed, before := time.Now(), m.state.Load()
	if before.lacksTopicsOf(r.topics) {
		m.surveySoon.raise()
	}
	for {
		s := m.state.Load()
		hold := m.holdOf(s, r, s.time.After(listed))
		if hold == nil {
			return nil
		}
		waiting(hold)
		if !sleep.For(ctx, min(max(time.Since(listed)/10, roundPoll), roundInterval)) {
			return hold
		}
	}
}

func (s *survey) lacksTopicsOf(later *site) bool {
	for name, t := range later.topics {
		if known := s.source.topics[name]; known == nil || len(known.Partitions) < len(t.Partitions) {
			return true
		}
	}
	return false
}

// holdOf returns nil if the copies have all records of a round, and otherwise the first reason why they do not.
func (m *Mirror) holdOf(s *state, r *round, isSurveyLater bool) error {
	var behind error
	for _, name := range r.topics.names() {
		p, t, listed := s.pairs[name], s.copies[name], r.topics.topics[name]
		isDeleted := isSurveyLater && (p == nil || p.source == nil)
		isActive := t != nil && t.isActive
		switch {
		case isDeleted, p != nil && (p.role == promoted || p.role == abandoned || p.role == fenced):
			continue
		case !isActive && name == ids.SchemasTopic && m.step == "": // it has no results of applications
			continue
		case !isActive || len(t.partitions) < len(listed.Partitions) && (!isSurveyLater || p.mustGrow()):
			return fmt.Errorf("%s is not copied: %w", name, cmp.Or(m.problemOf(p), errNotCreated))
		}
		for i := range min(len(listed.Partitions), len(t.partitions)) {
			at := t.partitions[i].read()
			// A leader that was replaced may not know it, and lack the last records. A later survey has the newer epoch.
			epoch := listed.Partitions[i].LeaderEpoch
			if isSurveyLater {
				epoch = p.source.Partitions[i].LeaderEpoch
			}
			if at.completeAt.After(r.time) && at.completeEpoch >= epoch {
				continue
			}
			if err := at.problem(time.Now()); err != nil {
				return fmt.Errorf("%s-%d is behind: %w", name, i, err)
			}
			if at.err != nil && m.step != "" { // a switch may end before the error has lasted
				behind = fmt.Errorf("%s-%d is behind: %w", name, i, at.err)
			}
			behind = cmp.Or(behind, fmt.Errorf("%s-%d is behind", name, i))
		}
	}
	return behind
}

var errNotCreated = errors.New("its copy is not created yet")

// problemOf says why a topic, or a partition of it, has no copy. The pair may be nil.
func (m *Mirror) problemOf(p *pair) error {
	if p == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isActive(p) {
		return m.refusals[p.name]
	}
	return cmp.Or(m.refusals[p.name], p.problem())
}

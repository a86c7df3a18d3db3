package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
)

// Status returns the state of the named topics, or of all that a mirror has to do with, sorted by name. It asks only the destination.
func Status(ctx context.Context, cl *kgo.Client, names ...string) ([]TopicStatus, error) {
	chosen := Selection{Names: slices.Sorted(slices.Values(names)), hasReserved: true}
	s, err := readSite(ctx, cl, chosen)
	if err == nil {
		err = s.checkDescribed(chosen.isNamed)
	}
	if err != nil {
		return nil, err
	}
	pairs := s.closedCopies()
	stored, err := readReports(ctx, cl)
	if err != nil {
		return nil, fmt.Errorf("group %s: %w", ReportGroup, err)
	}
	reports := stored.byTopic()
	wouldBeMissing := func(name string) bool {
		r, hasReport := reports[name]
		return hasReport && r.MovedFrom == "" && s.topics[name].closedFor == ""
	}
	if err := s.checkDescribed(wouldBeMissing); err != nil {
		return nil, err
	}
	byName, now := map[string]TopicStatus{}, time.Now()
	for _, t := range reports.blocked() {
		if chosen.Has(t.Topic) && now.Sub(t.Reported) <= SilentAfter {
			byName[t.Topic] = t
		}
	}
	for _, t := range reports.moved(now) {
		isMoveOver := len(pairs) == 0 && len(names) == 0 && now.Sub(t.Reported) > SilentAfter
		if s.topics[t.Topic] != nil && (!isMoveOver || t.NeedsAction()) {
			byName[t.Topic] = t
		}
	}
	for _, p := range pairs {
		byName[p.name] = statusOf(p, reports.of(p), now)
	}
	return slices.SortedFunc(maps.Values(byName), compareTopics), nil
}

func compareTopics(a, b TopicStatus) int { return strings.Compare(a.Topic, b.Topic) }

// Status returns the present state of the topics that a running mirror should copy, sorted by name.
func (m *Mirror) Status() (list []TopicStatus) {
	s, now := m.state.Load(), time.Now()
	blocked, moved := m.blockedTopics(s), m.movedTopics(s, now)
	list = slices.Collect(maps.Values(moved))
	for _, p := range s.sorted() {
		if moved[p.name].HasMoved {
			continue
		}
		isLeftBehind := p.role == changing // a switch has opened only the other topics
		switch {
		case s.isOver && !isLeftBehind:
		case blocked[p.name] != nil && !p.hasReport(s.survey):
			list = append(list, statusWithoutCopy(p.name, s.source.id, Blocked, shortText(blocked[p.name]), now))
		case p.role != promoted && p.role != abandoned:
			t := statusOf(p, m.reportOf(s, p, now), now)
			t.Source = s.source.id
			list = append(list, t)
		}
	}
	if err := blocked[ids.SchemasTopic]; err != nil && s.pairs[ids.SchemasTopic] == nil && !s.isOver {
		list = append(list, statusWithoutCopy(ids.SchemasTopic, s.source.id, Blocked, shortText(err), now))
	}
	slices.SortFunc(list, compareTopics)
	return list
}

// movedTopics returns the moveWatcher's results for the moved topics that are still open.
func (m *Mirror) movedTopics(s *state, now time.Time) map[string]TopicStatus {
	m.mu.Lock()
	defer m.mu.Unlock()
	moved := map[string]TopicStatus{}
	for name, r := range m.promoted {
		present := s.destination.topics[name]
		isOpen := present != nil && present.closedFor == ""
		if r.MovedFrom == "" || !isOpen {
			continue
		}
		t := statusOfMoved(name, r, now)
		if t.State == Moved && now.Sub(r.Time) > SilentAfter { // this process should have checked it
			t.State = Behind
		}
		moved[name] = t
	}
	return moved
}

// blockedTopics returns the causes for the topics that get no copy until the operator acts.
func (m *Mirror) blockedTopics(s *state) map[string]error {
	m.mu.Lock()
	defer m.mu.Unlock()
	blocked := map[string]error{}
	for name, p := range s.pairs {
		var cause error
		switch p.role {
		case missing, unrelated:
			cause = m.refusals[name]
		case unreadable:
			cause = p.problem()
		case foreign:
			cause = logread.Permanent(p.problem())
		case promoted:
			if r, isKnown := m.promoted[name]; isKnown && r.MovedFrom == "" {
				cause = logread.Permanent(p.problem())
			}
		}
		if cause != nil && !logread.IsTemporary(cause) {
			blocked[name] = cause
		}
	}
	if m.schemas.err != nil && s.pairs[ids.SchemasTopic] == nil {
		blocked[ids.SchemasTopic] = m.schemas.err
	}
	return blocked
}

// OffsetsAge returns the age of the copied offsets, or the age of the mirror before its first round. It returns false if
// the mirror copies no offsets.
func (m *Mirror) OffsetsAge() (time.Duration, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(cmp.Or(m.offsets.time, m.started)), !m.NoGroups && m.state.Load().hasActiveCopy()
}

// noticeState logs each topic whose state or problem has changed.
func (m *Mirror) noticeState(ctx context.Context, s *state) {
	for _, t := range m.Status() {
		if t.Gap() != "" && t.SkippedAt.After(m.started) {
			m.notice("gap "+t.Topic, "%s: the source has deleted records before the mirror could read them; 'gregor mirror status' counts them", t.Topic)
		}
		switch subject := "topic " + t.Topic; {
		case t.Problem != "":
			m.notice(subject, "%s: %s", t.Topic, t.Problem)
		case t.State == Moved:
			m.notice(subject, "%s: has moved", t.Topic)
		case t.LagSeconds >= 0:
			m.notice(subject, "%s: follows the source", t.Topic)
		default:
			m.notice(subject, "%s: makes the first copy", t.Topic)
		}
	}
	if s.isOver {
		m.notice("over", "The mirror is idle: %v.", errOver)
		return
	}
	m.notice("over", "")
	if len(s.pairs) == 0 {
		m.notice("none", "The source has none of the chosen topics yet, or the user may not describe them.")
	}
	m.mu.Lock()
	progress := m.offsets
	m.mu.Unlock()
	if progress.err == nil || time.Since(cmp.Or(progress.time, m.started)) > problemAfter {
		m.noticeError(ctx, "Offsets of groups", progress.err)
	}
}

var errOver = errors.New("the destination's topics are open, so nothing is copied; " +
	"stop this mirror, choose only topics that have not moved, or check that --source names the right cluster")

package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// SilentAfter is the age of a report from which its mirror counts as gone.
const SilentAfter = 30 * time.Second

// The values of TopicStatus.State.
const (
	Copying   = "copying"
	Stopped   = "stopped"   // a partition needs the operator
	Silent    = "silent"    // no mirror has reported for SilentAfter
	Closed    = "closed"    // no mirror has ever reported, as on the source of a planned switch
	Switching = "switching" // a promotion or a demotion is not finished
	Orphaned  = "orphaned"  // the source has deleted the topic
	Blocked   = "blocked"   // it has no copy; a report names only the first few
)

// TopicStatus says how far a copy is. Its JSON names must not change, because scripts use them.
type TopicStatus struct {
	Topic  string `json:"topic"`
	Source string `json:"source"` // the cluster's id
	State  string `json:"state"`
	// LagRecords counts offsets, so also markers. It is -1 without a report.
	LagRecords int64 `json:"lagRecords"`
	// LagSeconds is the time since the source had nothing that the copy lacks. It is -1 during the first copy.
	LagSeconds float64 `json:"lagSeconds"`
	// OffsetsAgeSeconds is the age of the offsets of groups and queues. It is -1 if none have been copied.
	OffsetsAgeSeconds float64   `json:"offsetsAgeSeconds"`
	StoppedPartitions int       `json:"stoppedPartitions"`
	Reported          time.Time `json:"reported,omitzero"`
	// Problem and OffsetsProblem say what holds the records and the offsets up.
	Problem        string `json:"problem,omitempty"`
	OffsetsProblem string `json:"offsetsProblem,omitempty"`
}

// NeedsAction reports whether the copy does not follow its source until somebody acts.
func (t TopicStatus) NeedsAction() bool { return t.State != Copying && t.State != Orphaned }

// Status returns the copies among the named topics, or among all, sorted by name. It asks only the destination.
func Status(ctx context.Context, cl *kgo.Client, names ...string) ([]TopicStatus, error) {
	pairs, err := readCopies(ctx, cl, Selection{Names: slices.Sorted(slices.Values(names))}, true)
	if err != nil || len(pairs) == 0 {
		return nil, err
	}
	reports, err := readReports(ctx, cl)
	if err != nil {
		return nil, fmt.Errorf("group %s: %w", ReportGroup, err)
	}
	var list []TopicStatus
	for _, p := range pairs {
		r := reports.of(p)
		t := statusOf(p, r, time.Now())
		list = append(list, t)
		isCurrent := len(names) == 0 && t.State != Silent && t.State != Switching
		for name, problem := range r.Blocked {
			if isCurrent && !slices.Contains(namesOf(pairs), name) {
				list = append(list, TopicStatus{Topic: name, Source: t.Source, State: Blocked, Reported: r.Time, Problem: problem,
					LagRecords: -1, LagSeconds: -1, OffsetsAgeSeconds: -1})
			}
		}
	}
	slices.SortFunc(list, func(a, b TopicStatus) int { return strings.Compare(a.Topic, b.Topic) })
	return list, nil
}

// readCopies returns the closed copies of a cluster, without their sources. A topic that cannot be described is an
// error, unless it may be left out.
func readCopies(ctx context.Context, cl *kgo.Client, chosen Selection, mayLeaveOut bool) (pairs []*pair, _ error) {
	chosen.hasReserved = true
	s, err := readSite(ctx, cl, chosen)
	if err != nil {
		return nil, err
	}
	for _, name := range s.names() {
		t := s.topics[name]
		if t.err != nil && !isDeletedTopic(t.err) && (chosen.isNamed(name) || !mayLeaveOut) {
			return nil, fmt.Errorf("topic %s: %w", name, t.err)
		}
		if o, isCopy := parseOrigin(t.closedFor); isCopy && o.step != replacing {
			pairs = append(pairs, &pair{name: name, copy: t, origin: o})
		}
	}
	return pairs, nil
}

func statusOf(p *pair, r report, now time.Time) TopicStatus {
	t := TopicStatus{Topic: p.name, Source: p.origin.cluster, State: Copying, LagRecords: r.Lag, StoppedPartitions: r.Stopped,
		Reported: r.Time, Problem: r.Problem, OffsetsProblem: r.OffsetsProblem}
	at := r.Time // a fresh report must not add its own age to the lag
	switch {
	case p.origin.step != "":
		t.State, t.Problem, at = Switching, (&pair{role: changing, origin: p.origin}).problem().Error(), now
	case r.Time.IsZero():
		t.State, t.Problem = Closed, "no mirror copies it; 'gregor mirror run' does, and 'gregor mirror promote --failover' opens it"
	case now.Sub(r.Time) > SilentAfter:
		t.State, at = Silent, now
		t.Problem = strings.TrimSuffix(fmt.Sprintf("no mirror has reported since %s; %s", r.Time.Format(time.RFC3339), r.Problem), "; ")
	case r.IsOrphaned:
		t.State = Orphaned
	case r.Stopped > 0, r.IsDenied:
		t.State = Stopped
	}
	if r.Time.IsZero() {
		t.LagRecords = -1
	}
	t.LagSeconds, t.OffsetsAgeSeconds = secondsBetween(r.CompleteAt, at), secondsBetween(r.OffsetsAt, at)
	if r.NoGroups {
		t.OffsetsAgeSeconds = -1
	}
	return t
}

func secondsBetween(from, to time.Time) float64 {
	if from.IsZero() {
		return -1
	}
	return float64(max(to.Sub(from).Milliseconds(), 0)) / 1000
}

// Status returns the present state of the topics that a running mirror should copy, sorted by name.
func (m *Mirror) Status() (list []TopicStatus) {
	s, now := m.state.Load(), time.Now()
	isOver := s.isOver()
	for _, p := range s.sorted() {
		isLeftBehind := p.role == changing // a switch has opened only the other topics
		if isOver && !isLeftBehind || p.role == promoted || p.role == abandoned {
			continue
		}
		t := statusOf(p, m.reportOf(s, p, now), now)
		t.Source = s.source.id
		if t.State == Copying && p.role != copied && p.role != fromRegistry && t.Problem != "" {
			t.State = Blocked
		}
		list = append(list, t)
	}
	list = append(list, m.blockedSchemas(s.survey)...)
	slices.SortFunc(list, func(a, b TopicStatus) int { return strings.Compare(a.Topic, b.Topic) })
	return list
}

// OffsetsAge returns the age of the copied offsets, or that of the mirror before its first round. It returns false if
// the mirror copies none.
func (m *Mirror) OffsetsAge() (time.Duration, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(cmp.Or(m.offsets.time, m.started)), !m.NoGroups && m.state.Load().hasActiveCopy()
}

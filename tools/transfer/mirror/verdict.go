package mirror

import (
	"fmt"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/tools/human"
)

const (
	// SilentAfter is the age of a report from which its mirror counts as gone.
	SilentAfter = 30 * time.Second
	// MaxLag is the largest age of a healthy copy, and of its groups' offsets.
	MaxLag = 5 * time.Minute
)

// The values of TopicStatus.State. The state is the only verdict on a topic: status, doctor, the console and the alerts all show it.
const (
	Copying       = "copying"
	Behind        = "behind"         // an error lasts, or the records are older than MaxLag
	OffsetsBehind = "offsets-behind" // the records follow, but the offsets of groups do not
	Stopped       = "stopped"        // a partition needs the operator
	Silent        = "silent"         // no mirror has reported for SilentAfter
	Closed        = "closed"         // no mirror has ever reported, as on the source of a planned switch
	Switching     = "switching"      // a promotion or a demotion is not finished
	Orphaned      = "orphaned"       // the source has deleted the topic
	Blocked       = "blocked"        // the topic has no copy; a report names only the first few
	Moved         = "moved"          // the topic was promoted before the others
	Split         = "split"          // the topic has moved, but the source has got more records
)

// TopicStatus says how far a copy is. Its JSON names must not change, because scripts use them.
type TopicStatus struct {
	Topic  string `json:"topic"`
	Source string `json:"source"` // the cluster's id
	State  string `json:"state"`
	// LagRecords counts offsets, so also markers. It is -1 without a report.
	LagRecords int64 `json:"lagRecords"`
	// LagSeconds is the time since the copy last had all records of the source. It is -1 during the first copy.
	LagSeconds float64 `json:"lagSeconds"`
	// OffsetsAgeSeconds is the age of the offsets of groups and queues. It is -1 if none have been copied.
	OffsetsAgeSeconds float64 `json:"offsetsAgeSeconds"`
	StoppedPartitions int     `json:"stoppedPartitions"`
	// SkippedOffsets counts the offsets that the source deleted before they were copied. SkippedAt is the time of the last such gap.
	SkippedOffsets int64     `json:"skippedOffsets"`
	SkippedAt      time.Time `json:"skippedAt,omitzero"`
	Reported       time.Time `json:"reported,omitzero"`
	// Problem and OffsetsProblem say what delays the records and the offsets.
	Problem        string `json:"problem,omitempty"`
	OffsetsProblem string `json:"offsetsProblem,omitempty"`
	// HasMoved marks an open topic. Its state is Moved, Split, or Behind while the mirror cannot read the old topic.
	HasMoved bool `json:"-"`
	// IsSourceLost marks a copy whose source has lost all topics.
	IsSourceLost bool `json:"-"`
}

// NeedsAction reports whether the state is a fault.
func (t TopicStatus) NeedsAction() bool {
	return t.State != Copying && t.State != Orphaned && t.State != Moved
}

// Gap describes the skipped offsets of a topic that had a gap within a day, and is "" otherwise.
func (t TopicStatus) Gap() string {
	if t.SkippedOffsets == 0 || t.Reported.Sub(t.SkippedAt) > 24*time.Hour {
		return ""
	}
	return fmt.Sprintf("the source deleted %s before the mirror could read them, last at %s; the copy continues at the source's log start",
		human.Count(int(t.SkippedOffsets), "offset", "offsets"), t.SkippedAt.Format(time.RFC3339))
}

func statusWithoutCopy(topic, source, state, problem string, reported time.Time) TopicStatus {
	return TopicStatus{Topic: topic, Source: source, State: state, Problem: problem, Reported: reported,
		LagRecords: -1, LagSeconds: -1, OffsetsAgeSeconds: -1}
}

// statusOfMoved keeps a topic split until a mirror has seen its old topic without the later records. An old report alone is no
// fault, because the operator may exclude a moved topic, and stops the mirror after the last stage.
func statusOfMoved(topic string, r report, now time.Time) TopicStatus {
	from, _ := parseOrigin(r.MovedFrom)
	t := statusWithoutCopy(topic, from.cluster, Moved, "", r.Time)
	t.HasMoved = true
	switch {
	case now.Sub(r.Time) > SilentAfter:
		t.Problem = "no mirror has checked the old topic since " + r.Time.Format(time.RFC3339)
	case r.Problem != "":
		t.State, t.Problem = Behind, "the mirror cannot check the old topic: "+r.Problem
	default:
		t.LagRecords = 0
	}
	if r.Lag > 0 {
		const split = "the old topic has got records since the switch, which only the source has; " +
			"move their producer, send the records again, and delete them on the source"
		t.State, t.LagRecords = Split, r.Lag
		t.Problem = strings.TrimSuffix(split+"; "+t.Problem, "; ")
	}
	return t
}

// statusOf judges a closed copy by its last report.
func statusOf(p *pair, r report, now time.Time) TopicStatus {
	t := TopicStatus{Topic: p.name, Source: p.origin.cluster, LagRecords: r.Lag, StoppedPartitions: r.Stopped,
		SkippedOffsets: r.Skipped, SkippedAt: r.SkippedAt, Reported: r.Time, Problem: r.Problem, OffsetsProblem: r.OffsetsProblem}
	t.IsSourceLost = r.IsSourceLost
	at := now
	switch {
	case p.origin.step != "":
		t.State, t.Problem = Switching, (&pair{role: changing, origin: p.origin}).problem().Error()
	case r.Time.IsZero():
		t.State, t.Problem = Closed, "no mirror copies it; 'gregor mirror run' does, and 'gregor mirror promote --failover' opens it"
	case now.Sub(r.Time) > SilentAfter:
		t.State = Silent
		t.Problem = strings.TrimSuffix(fmt.Sprintf("no mirror has reported since %s; %s", r.Time.Format(time.RFC3339), r.Problem), "; ")
	default:
		t.State, at = r.state(), r.Time // a fresh report must not add its own age to the lag
	}
	if t.State == Behind && t.Problem == "" {
		t.Problem = "the mirror reports no error, so the mirror or its network link may be too slow"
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

// state judges the report of a running mirror.
func (r report) state() string {
	isOld := func(t time.Time) bool { return !t.IsZero() && r.Time.Sub(t) > MaxLag }
	isFailing := r.Problem != "" && !r.IsDelayed
	lacksOffsets := r.OffsetsAt.IsZero() && r.OffsetsProblem != "" && !r.AwaitsFirstCopy
	switch {
	case r.IsOrphaned:
		return Orphaned
	case r.Stopped > 0, r.IsDenied:
		return Stopped
	case isFailing, isOld(r.CompleteAt):
		return Behind
	case !r.NoGroups && (lacksOffsets || isOld(r.OffsetsAt)):
		return OffsetsBehind
	}
	return Copying
}

func secondsBetween(from, to time.Time) float64 {
	if from.IsZero() {
		return -1
	}
	return float64(max(to.Sub(from).Milliseconds(), 0)) / 1000
}

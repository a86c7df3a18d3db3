// Package failures is the part of a share partition's state that describes its failed jobs: the jobs that were dropped
// without a dead letter, the letters that were redriven, and the jobs that a redrive has returned. It is pure.
//
// A redrive is one change of that state, which makes the jobs unfinished and marks their letters. So no crash can come
// between the two.
package failures

import (
	"errors"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
)

// The state shares one batch of 1 MiB with the delivery states, which can need 960 kB.
const (
	// MaxDropped limits the spans of State.Dropped and State.Deleted.
	MaxDropped = 5000
	// maxRedriveBytes limits the encoded size of the other fields.
	maxRedriveBytes = 40_000
)

// DropResolutionMs is the step to which the time of a dropped job is rounded down, so that neighbouring jobs share a span.
const DropResolutionMs = 60_000

// State describes the failed jobs of one share partition.
type State struct {
	// Redrive is the number of the last redrive, or 0. It identifies the content of Sent and Copies.
	Redrive int64
	// RedrivenIn is the leader epoch of that redrive.
	RedrivenIn ids.LeaderEpoch
	// Dropped has the jobs that were given up without a dead letter, with the time and the cause.
	Dropped Spans
	// Forgotten counts the dropped jobs for which Dropped has had no room, except for rejected ones.
	Forgotten Forgotten
	// Returned covers the unfinished jobs that a redrive has returned, with its time. It may also cover finished jobs.
	Returned Spans
	// Deleted has the returned jobs that the log has deleted before they were finished. Their letters count as not sent.
	Deleted Spans
	Sent    []Letters
	Waiting Waiting
	// Copies is nil unless a redrive has appended copies, and has not yet reported the end of their transaction.
	Copies *Copies
	// Rewritten covers the offsets at which the log may have other records than those that the letters describe.
	Rewritten Spans
	// LogStart is an offset before which the log has no records.
	LogStart ids.Offset
	// FormerIDs are the ids that the topic had before restores and failovers, the oldest first. Letters may have them.
	FormerIDs []ids.TopicID
}

// Forgotten is a number of jobs somewhere in the offsets from First to Last.
type Forgotten struct {
	Jobs        int64
	First, Last ids.Offset
}

// maxFormerIDs limits State.FormerIDs.
const maxFormerIDs = 16

// ForCopy returns the state for a copy of the topic with this id.
func (s State) ForCopy(id ids.TopicID) State {
	if !s.IsZero() && !slices.Contains(s.FormerIDs, id) {
		s.FormerIDs = slices.Concat(s.FormerIDs[max(0, len(s.FormerIDs)+1-maxFormerIDs):], []ids.TopicID{id})
	}
	return s
}

// Lost returns the returned jobs that the log has deleted before they were finished, also if no fetch has noticed that
// yet. Returned must contain only unfinished jobs, as in the response to DescribeShareGroupOffsets.
func (s *State) Lost(logStart ids.Offset) Spans {
	lost := slices.Clone(s.Deleted)
	for _, jobs := range s.Returned.Within(0, logStart-1) {
		lost.Add(jobs)
	}
	return lost
}

// Letters are redriven letters in one partition of a dead-letter topic. Their spans also cover the letters of other
// share partitions, and say nothing about those.
type Letters struct {
	// Series identifies the topic. It comes from the letters, so it stays valid after a rename or a restore.
	Series    ids.TopicID `json:"series"`
	Partition int32       `json:"partition"`
	// Offsets have the timestamp of their newest letter. A later letter at the same offset, after a loss, is not covered.
	Offsets Spans `json:"offsets"`
}

// Waiting counts the letters that were neither redriven nor skipped by an operator.
type Waiting struct {
	Count int64      `json:"count"`
	End   ids.Offset `json:"end"` // in the dead-letter topic, after the last of them
	// FailedAtMs is when the last of them was written that no member has rejected, or 0.
	FailedAtMs int64 `json:"-"`
}

// Within returns an upper bound for those of the letters that a partition with these offsets still contains.
func (w Waiting) Within(start, end ids.Offset) int64 {
	if w.End > end { // the topic was replaced
		return 0
	}
	return max(0, min(w.Count, int64(w.End-start)))
}

// Add counts letters that were written from an offset on, in a log that begins at logStart.
func (w *Waiting) Add(added Waiting, logStart, from ids.Offset) {
	if earlier := w.Within(logStart, from); earlier > 0 {
		added.Count, added.FailedAtMs = added.Count+earlier, max(added.FailedAtMs, w.FailedAtMs)
	}
	*w = added
}

// Step is one part of a redrive.
type Step struct {
	Jobs   Spans     `json:"jobs,omitempty"`   // their records are delivered again
	Copied Spans     `json:"copied,omitempty"` // the jobs that were appended as copies instead
	Sent   []Letters `json:"sent,omitempty"`
	Taken  int64     `json:"taken,omitempty"` // of Waiting.Count
}

// Copies is a step that takes effect only if the transaction of its copies has committed.
type Copies struct {
	Step
	// Offset and TimestampMs identify one of the copies.
	Offset      ids.Offset `json:"offset"`
	TimestampMs int64      `json:"timestampMs"`
}

// Change is a step, with its condition.
type Change struct {
	// After must be State.Redrive, which then becomes Number. So a change that arrives late or twice has no effect.
	After  int64 `json:"after"`
	Number int64 `json:"number"`
	Step
	Copies *Copies `json:"copies,omitempty"` // replaces State.Copies
	// LettersStart is the log start of the partition of Sent. Earlier letters are forgotten.
	LettersStart ids.Offset `json:"lettersStart,omitempty"`
	// Left, unless it is nil, is the result of reading all letters before its End.
	Left *Waiting `json:"left,omitempty"`
}

// IsValid reports whether a client may send the change.
func (c *Change) IsValid() bool {
	hasValidLeft := c.Left == nil || c.Left.Count >= 0 && c.Left.End >= 0
	hasValidCopies := c.Copies == nil || c.Copies.isValid()
	return c.Number != 0 && c.Number != c.After && c.isValid() && hasValidCopies && hasValidLeft
}

func (s *Step) isValid() bool {
	return s.Jobs.IsValid() && s.Copied.IsValid() && s.Taken >= 0 && areValid(s.Sent)
}

func areValid(list []Letters) bool {
	return !slices.ContainsFunc(list, func(l Letters) bool { return !l.Offsets.IsValid() })
}

// ErrScattered means that the state has no room for another redrive.
var ErrScattered = errors.New("the queue remembers too many separate redrives of this partition; " +
	"redrive its other letters without a filter, or remove them with 'gregor topic empty'")

// After returns the state after a valid change. The argument `returned` covers the change's jobs, as State.Returned.
func (s *State) After(c *Change, returned Spans, leader ids.LeaderEpoch) (State, error) {
	next := s.Clone()
	next.Redrive, next.RedrivenIn, next.Copies = c.Number, leader, c.Copies
	for _, jobs := range slices.Concat(c.Jobs, c.Copied) {
		next.Dropped.Remove(jobs.First, jobs.Last)
		next.Deleted.Remove(jobs.First, jobs.Last)
	}
	for _, jobs := range c.Copied {
		next.Returned.Remove(jobs.First, jobs.Last)
	}
	for _, jobs := range returned {
		next.Returned.Add(jobs)
	}
	for _, l := range c.Sent {
		next.addSent(l, c.LettersStart)
	}
	next.Waiting.Count = max(0, next.Waiting.Count-c.Taken)
	if c.Left != nil && next.Waiting.End <= c.Left.End {
		next.Waiting.Count, next.Waiting.End = c.Left.Count, c.Left.End
	}
	if !next.fits() {
		return State{}, ErrScattered
	}
	return next, nil
}

func (s *State) fits() bool {
	rest := *s
	rest.Dropped, rest.Deleted = nil, nil
	return len(s.Dropped)+len(s.Deleted) <= MaxDropped+MaxDropped/10 && len(rest.Encode()) <= maxRedriveBytes
}

func (s *State) indexOf(series ids.TopicID, partition int32) int {
	return slices.IndexFunc(s.Sent, func(l Letters) bool { return l.Series == series && l.Partition == partition })
}

func (s *State) addSent(added Letters, lettersStart ids.Offset) {
	i := s.indexOf(added.Series, added.Partition)
	if i < 0 {
		i = len(s.Sent)
		s.Sent = append(s.Sent, Letters{Series: added.Series, Partition: added.Partition})
	}
	offsets := &s.Sent[i].Offsets
	*offsets = (*offsets)[offsets.search(lettersStart):]
	for _, span := range added.Offsets {
		offsets.Add(span)
	}
}

// Letter identifies a dead letter of the share partition.
type Letter struct {
	Series      ids.TopicID
	Partition   int32
	Offset      ids.Offset
	TimestampMs int64
}

// IsMarked reports whether a redrive has taken a letter.
func (s *State) IsMarked(l Letter) bool {
	i := s.indexOf(l.Series, l.Partition)
	if i < 0 {
		return false
	}
	span, found := s.Sent[i].Offsets.Find(l.Offset)
	return found && l.TimestampMs <= span.AtMs
}

// Apply merges the changes that happen between redrives: further dropped jobs, the waiting letters and the log start.
// The argument `start` is the start offset of the share partition. Apply reuses the memory of the spans.
func (s *State) Apply(u *State, start ids.Offset) {
	if u.Waiting != (Waiting{}) {
		s.Waiting = u.Waiting
	}
	for _, jobs := range u.Dropped {
		s.Dropped.Add(jobs)
	}
	s.LogStart = max(s.LogStart, u.LogStart)
	s.Dropped.Remove(0, s.LogStart-1)
	if s.Forgotten.Last < s.LogStart {
		s.Forgotten = Forgotten{}
	}
	s.Returned.Remove(0, start-1)
	s.shed()
}

// shed forgets the oldest dropped jobs if there are too many, and first those that a member has rejected. It frees a
// tenth of the room, so that it seldom runs.
func (s *State) shed() {
	if len(s.Dropped)+len(s.Deleted) <= MaxDropped {
		return
	}
	s.Deleted = s.Deleted[max(0, len(s.Deleted)-MaxDropped/2):]
	excess := len(s.Dropped) + len(s.Deleted) - MaxDropped*9/10
	s.Dropped = slices.DeleteFunc(s.Dropped, func(jobs Span) bool {
		isShed := excess > 0 && jobs.Cause == jobformat.Rejected
		if isShed {
			excess--
		}
		return isShed
	})
	if excess <= 0 {
		return
	}
	f, shed := &s.Forgotten, s.Dropped[:excess]
	if f.Jobs == 0 {
		f.First = shed[0].First
	}
	*f = Forgotten{f.Jobs + shed.Size(), min(f.First, shed[0].First), max(f.Last, shed[excess-1].Last)}
	s.Dropped = slices.Delete(s.Dropped, 0, excess)
}

// Reset is called when the group begins again at an offset. The jobs from there on run anyway.
func (s *State) Reset(start ids.Offset) {
	s.Dropped = s.Dropped.Within(0, start-1)
	s.Returned = nil
	if start <= s.Forgotten.First {
		s.Forgotten = Forgotten{}
	}
	if s.Waiting.End > 0 {
		s.Redrive++ // the next letter of a job is no duplicate
	}
}

// Truncate is called when the log has lost its records from an offset on. It keeps the memory of the spans unchanged.
func (s *State) Truncate(end ids.Offset) {
	s.Dropped, s.Returned = s.Dropped.Within(0, end-1), s.Returned.Within(0, end-1)
	s.Rewritten = slices.Clone(s.Rewritten)
	s.Rewritten.Add(Span{First: end, Last: maxOffset - 1})
	s.LogStart = min(s.LogStart, end)
	s.Redrive++ // a redrive that has trusted these offsets must begin again
}

// Clone returns a state that shares no memory that a method changes.
func (s *State) Clone() State {
	out := *s
	out.Dropped, out.Returned, out.Deleted = slices.Clone(s.Dropped), slices.Clone(s.Returned), slices.Clone(s.Deleted)
	out.Sent = slices.Clone(s.Sent)
	for i := range out.Sent {
		out.Sent[i].Offsets = slices.Clone(out.Sent[i].Offsets)
	}
	return out
}

// IsZero reports whether the state says nothing.
func (s *State) IsZero() bool {
	lists := len(s.Dropped) + len(s.Returned) + len(s.Deleted) + len(s.Sent) + len(s.Rewritten) + len(s.FormerIDs)
	countsJobs := s.Forgotten.Jobs != 0 || s.Waiting != Waiting{}
	hasRedrive := s.Redrive != 0 || s.Copies != nil
	return lists == 0 && !countsJobs && !hasRedrive
}

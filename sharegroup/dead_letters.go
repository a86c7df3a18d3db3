package sharegroup

import (
	"time"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/internal/backoff"
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// Delays between attempts to write dead letters.
const (
	firstLetterRetry = 20 * time.Millisecond
	lastLetterRetry  = 2 * time.Second
)

// LetterWrite is one attempt to write the dead letters of a share partition.
type LetterWrite struct {
	Key      deliverystate.Key
	Leader   ids.LeaderEpoch
	Letters  []window.DeadLetter // by offset
	Redrive  int64               // failures.State.Redrive
	Failures int                 // attempts in a row that have failed
	WaitedMs int64               // time for which letters have waited and none was finished
	Last     bool                // no attempt follows, because the group's offsets were changed or deleted
}

// LetterResult is the result of a LetterWrite.
type LetterResult struct {
	// Finished are the records that were written, were given up, or need no letter.
	Finished      []window.DeadLetter
	Written, Lost int64 // numbers of records
	Err           error // why other records are not finished
	Batches       []WrittenLetters
}

// WrittenLetters describes a batch in the dead-letter topic.
type WrittenLetters struct {
	LogStart, From ids.Offset
	failures.Waiting
}

// letterQueue is the state of a partition's attempts to write dead letters.
type letterQueue struct {
	writing  bool  // an attempt is in progress, or waits for its timer; there is at most one
	since    int64 // when the first attempt began, or the last one that finished records ended, in ms
	failures int
	err      error // of the last attempt
}

// Resume loads a share partition whose dead letters wait, even if the group has no session. The parameter `leader` is
// the epoch in which this broker leads the partition.
func (s *Service) Resume(k deliverystate.Key, leader ids.LeaderEpoch) { s.partition(k, leader, true) }

// writeDeadLetters begins to write the records whose state is archiving to the dead-letter topic. It must also
// work when the group has no members: the last member can reject a record and leave at once. The caller holds p.mu.
func (p *Partition) writeDeadLetters() {
	if !p.letters.writing && p.service.WriteDeadLetters != nil {
		p.letters = letterQueue{since: p.service.Clock()}
		p.attemptLetters()
	}
}

// attemptLetters starts an attempt if letters wait. The caller holds p.mu.
func (p *Partition) attemptLetters() {
	w := LetterWrite{Key: p.key, Leader: p.leader, Failures: p.letters.failures, WaitedMs: p.service.Clock() - p.letters.since, Last: p.stale.Load()}
	w.Redrive = p.failed.Redrive
	if p.err == nil && !p.resigned.Load() || w.Last { // otherwise the next leader writes them
		w.Letters = p.window.DeadLetters()
	}
	if len(w.Letters) == 0 {
		p.letters = letterQueue{}
		return
	}
	p.letters.writing = true
	p.service.WriteDeadLetters(w, p.archive)
}

// archive changes the state of the finished records from archiving to archived, and continues with the others.
func (p *Partition) archive(r LetterResult) {
	p.counters.deadLetters.Add(r.Written)
	p.counters.lostDeadLetters.Add(r.Lost)
	p.mu.Lock()
	p.failed.noteLetters(r.Batches)
	if changes := p.window.Archive(r.Finished); len(changes) > 0 && p.err == nil {
		p.store(deliverystate.Combine(nil, changes, ids.NoOffset), func(error) {})
	}
	if len(r.Finished) > 0 {
		p.letters.since = p.service.Clock()
	}
	if p.letters.err = r.Err; r.Err == nil {
		p.letters.failures = 0
		p.attemptLetters()
	} else {
		p.letters.failures++
		time.AfterFunc(backoff.Delay(firstLetterRetry, lastLetterRetry, p.letters.failures), p.retryLetters)
	}
	p.mu.Unlock()
	if len(r.Finished) > 0 {
		p.changed()
	}
}

// retryLetters starts the attempt after a failed one. It also checks the stored state, so that the attempts
// end when the group is deleted.
func (p *Partition) retryLetters() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err == nil && !p.check.running {
		p.checkState()
	}
	p.attemptLetters()
}

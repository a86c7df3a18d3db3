package sharegroup

import (
	"errors"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// ErrRedriven means that a failures.Change is based on an earlier state.
var ErrRedriven = errors.New("another redrive or an election has changed the queue meanwhile")

// ErrPausedAndFull is window.ErrNoRoom for a group whose members cannot make room.
var ErrPausedAndFull = errors.New("20,000 jobs of the partition are waiting, and the queue is paused; run 'gregor share resume' first")

// failedJobs is a partition's failures.State, with the changes that are not stored yet.
type failedJobs struct {
	failures.State
	unstored failures.State // the changes that the next write must contain
	// version counts the changes that only a write of the whole state can store. Each write is whole until
	// storedVersion has caught up, because a partial one would move the start offset back without the finished records.
	version, storedVersion int64
}

// Redrive carries out a valid change, and calls done when it is stored. The parameter `leader` is the epoch in which this
// broker leads the partition.
func (s *Service) Redrive(k deliverystate.Key, leader ids.LeaderEpoch, c *failures.Change, done func(error)) {
	s.withLoaded(k, leader, func(p *Partition, settings *window.Settings) func() {
		if err := p.err; err != nil {
			return func() { done(err) }
		}
		refused := p.redrive(c)
		if refused == window.ErrNoRoom && settings.Paused {
			refused = ErrPausedAndFull
		}
		if refused != nil && p.failed.storedVersion == p.failed.version {
			return func() { done(refused) }
		}
		// After a refusal, this write lets the sender read the state that it has missed.
		p.store(nil, func(err error) {
			if refused != nil {
				err = refused
			}
			done(err)
		})
		return p.changed
	})
}

// redrive changes nothing if it returns an error. The caller holds p.mu.
func (p *Partition) redrive(c *failures.Change) error {
	f := &p.failed
	if f.Redrive == c.Number { // the request was repeated
		return nil
	}
	if f.Redrive != c.After {
		return ErrRedriven
	}
	if err := p.window.CheckReopen(c.Jobs); err != nil {
		return err
	}
	p.noteDropped()
	next, err := f.After(c, p.window.Cover(c.Jobs, p.service.Now().UnixMilli()), p.leader)
	if err != nil {
		return err
	}
	p.window.Reopen(c.Jobs)
	p.redrives.Add(1)
	f.State, f.unstored = next, failures.State{}
	f.version++
	return nil
}

// noteDropped takes the jobs that the window has given up without a dead letter. The caller holds p.mu.
func (p *Partition) noteDropped() {
	f := &p.failed
	dropped := failures.State{Dropped: p.withTime(p.window.TakeDropped())}
	f.unstored.Apply(&dropped, 0)
	f.Apply(&dropped, p.window.Start())
}

func (p *Partition) withTime(dropped failures.Spans) failures.Spans {
	for i := range dropped {
		dropped[i].AtMs = p.service.Now().UnixMilli() / failures.DropResolutionMs * failures.DropResolutionMs
	}
	return dropped
}

// nextWrite returns the write that stores changes of the window. The caller holds p.mu.
func (p *Partition) nextWrite(changes []deliverystate.Batch) (u deliverystate.State) {
	f := &p.failed
	p.noteDropped()
	if f.storedVersion == f.version {
		u = p.window.Update(changes)
		u.Failures = f.unstored
		u.Failures.LogStart = f.LogStart
	} else {
		p.numbered = true
		u = p.window.Replacement(changes)
		u.Failures = f.Clone()
	}
	f.unstored = failures.State{}
	// An acknowledgement takes effect after its write, which may be the last one.
	u.Failures.Apply(&failures.State{Dropped: p.withTime(p.window.Dropping(changes))}, 0)
	return u
}

// written is called with the result of a write, which had this version.
func (f *failedJobs) written(u *deliverystate.State, version int64, isStored bool) {
	if isStored && u.Replaces {
		f.storedVersion = max(f.storedVersion, version)
	}
	if isStored {
		return
	}
	f.unstored.Waiting = f.Waiting
	for _, jobs := range u.Failures.Dropped {
		for _, stillDropped := range f.Dropped.Within(jobs.First, jobs.Last) {
			f.unstored.Dropped.Add(stillDropped)
		}
	}
}

// noteLetters counts letters that were written.
func (f *failedJobs) noteLetters(written []WrittenLetters) {
	for _, w := range written {
		f.Waiting.Add(w.Waiting, w.LogStart, w.From)
		f.unstored.Waiting = f.Waiting
	}
}

// noteLogStart is called before the window gives up the records before the log start. The caller holds p.mu.
func (p *Partition) noteLogStart(logStart ids.Offset) {
	f := &p.failed
	f.LogStart = max(f.LogStart, logStart)
	if len(f.Returned) == 0 {
		return
	}
	for _, g := range p.window.Unfinished(0, logStart) {
		for _, jobs := range f.Returned.Within(g.First, g.Last) {
			f.Deleted.Add(jobs)
			f.version++
		}
	}
}

// exemptReturned lets the age of a job count from its redrive. The caller holds p.mu.
func (p *Partition) exemptReturned(batches []window.Batch, s *window.Settings) []window.Batch {
	if s.MaxAgeMs == 0 || len(p.failed.Returned) == 0 {
		return batches
	}
	oldestMs := min(p.service.Now().UnixMilli(), p.service.ExpiryTime()) - int64(s.MaxAgeMs)
	young := p.failed.Returned.Within(batches[0].First, batches[len(batches)-1].Last)
	return window.Exempt(batches, slices.DeleteFunc(young, func(jobs failures.Span) bool { return jobs.AtMs < oldestMs }))
}

package sharegroup

import (
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// WaitingReader reads a partition for an operator. It returns the records that are not due in a part of the log, which
// begins at `from` or at the log start, and ends with the batch that has the offset to-1 or earlier. The result `next` is
// the end of this part. It equals `from` at the end of the log.
type WaitingReader func(from, to ids.Offset) (records []window.Waiting, next ids.Offset, err error)

// maxJobReads limits the calls of a WaitingReader for one JobQuery.
const maxJobReads = 64

// addUnseen adds the scheduled jobs that no fetch has read.
func addUnseen(l *extensions.JobList, unseen *window.Unseen, read WaitingReader, limit int, s *window.Settings) {
	from := unseen.Next(0)
	for range maxJobReads {
		records, next, err := read(from, math.MaxInt64)
		if err != nil {
			break
		}
		if next <= from {
			return
		}
		for _, r := range records {
			switch {
			case !unseen.Has(r):
			case len(l.Jobs) < limit:
				l.Jobs = append(l.Jobs, r.Job(s))
			default:
				l.More++
			}
		}
		from = unseen.Next(next)
	}
	l.Incomplete = true
}

// withLoaded calls f with the lock of a share partition whose load has ended, also if the group has no session. It calls
// the result of f without the lock.
func (s *Service) withLoaded(k deliverystate.Key, leader ids.LeaderEpoch, f func(*Partition, *window.Settings) func()) {
	p, settings := s.partition(k, leader, true), s.Settings(k.Group).Settings
	var attempt func()
	attempt = func() {
		p.mu.Lock()
		if p.err == errLoading {
			p.claims.waiting = append(p.claims.waiting, attempt)
			p.mu.Unlock()
			return
		}
		if p.wasIdle { // nothing keeps a partition without sessions between the two locks
			p.mu.Unlock()
			go s.withLoaded(k, leader, f)
			return
		}
		then := f(p, &settings)
		p.mu.Unlock()
		then()
		s.dropIfUnused(p)
	}
	attempt()
}

// Jobs answers a JobQuery. The parameter `leader` is the epoch in which this broker leads the partition.
func (s *Service) Jobs(k deliverystate.Key, leader ids.LeaderEpoch, limit int, read WaitingReader, done func(extensions.JobList, error)) {
	limit = min(limit, extensions.MaxJobs)
	out := extensions.JobList{Delayed: &extensions.DelayedJobs{}}
	list := func(p *Partition, settings *window.Settings) func() {
		err := p.err
		if err == nil {
			out.Jobs, out.More = p.window.Jobs(limit, settings, s.Clock())
			*out.Delayed = p.window.Delayed(settings)
		}
		if err != nil || limit <= 0 || !settings.Schedule.On() {
			return func() { done(out, err) }
		}
		unseen := p.window.Unseen()
		search := func() {
			addUnseen(&out, &unseen, read, limit, settings)
			done(out, nil)
		}
		return func() { go search() } // the caller may be a callback of the persister
	}
	s.withStarted(k, leader, list, func(err error) { done(out, err) })
}

// withStarted is withLoaded, but calls `otherwise` after an error, or if the group has no start offset. A load would
// choose that offset.
func (s *Service) withStarted(k deliverystate.Key, leader ids.LeaderEpoch, f func(*Partition, *window.Settings) func(), otherwise func(error)) {
	s.States.ReadSummary(k, leader, func(state deliverystate.State, err *kerr.Error) {
		switch {
		case err != nil:
			otherwise(stateError(err))
		case state.StartOffset == ids.NoOffset:
			otherwise(nil)
		default:
			go s.withLoaded(k, leader, f)
		}
	})
}

// RetryAll carries out extensions.RetryAllJobs. The partition stays loaded for its retries (keptForRetries).
func (s *Service) RetryAll(k deliverystate.Key, leader ids.LeaderEpoch, done func(extensions.DelayedJobs, error)) {
	retry := func(p *Partition, settings *window.Settings) func() {
		var retried extensions.DelayedJobs
		err := p.err
		if err == nil {
			retried = p.window.RetryAll(settings)
		}
		return func() {
			p.changed()
			done(retried, err)
		}
	}
	s.withStarted(k, leader, retry, func(err error) { done(extensions.DelayedJobs{}, err) })
}

// ChangeJob carries out a JobChange that skips or retries one job, and calls done when the change is stored.
func (s *Service) ChangeJob(k deliverystate.Key, leader ids.LeaderEpoch, c extensions.JobChange, read WaitingReader, done func(error)) {
	var inLog *window.Waiting
	var unread error
	if c.Offset >= 0 && s.Settings(k.Group).Schedule.On() {
		var records []window.Waiting
		records, _, unread = read(c.Offset, c.Offset+1)
		if len(records) > 0 && records[0].Offset == c.Offset {
			inLog = &records[0]
		}
	}
	s.withLoaded(k, leader, func(p *Partition, settings *window.Settings) func() {
		var changes []deliverystate.Batch
		err := p.err
		if err == nil && c.Action == extensions.SkipJob {
			changes, err = p.window.Skip(c.Offset, inLog, settings)
		} else if err == nil {
			changes, err = p.window.Retry(c.Offset, inLog, settings)
		}
		if err == window.ErrNotBegun && unread != nil {
			err = unread
		}
		if err != nil {
			return func() { done(err) }
		}
		p.store(changes, func(err error) {
			if c.Action == extensions.SkipJob {
				p.stored(changes, err == nil)
			}
			done(err)
		})
		return p.changed
	})
}

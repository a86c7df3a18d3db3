package sharegroup

import (
	"github.com/gregorbroker/gregor/groupcoord/sharestate"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
	"github.com/twmb/franz-go/pkg/kerr"
)

// MaxJobs is the largest number of jobs in one JobList.
const MaxJobs = 10_000

// JobQuery asks the leader of a partition for the unfinished records that a group has got.
type JobQuery struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Limit     int    `json:"limit"`
}

// The values of JobChange.Action.
const (
	SkipJob  = "skip"
	RetryJob = "retry"
)

// JobChange asks the leader of a partition to skip or retry a record.
type JobChange struct {
	Topic     string     `json:"topic"`
	Partition int32      `json:"partition"`
	Offset    ids.Offset `json:"offset"`
	Action    string     `json:"action"`
}

// JobList is the answer to a JobQuery.
type JobList struct {
	Jobs []window.Job `json:"jobs"`
	More int64        `json:"more"` // jobs beyond the limit
}

// withLoaded calls f with the lock of a share partition whose load has ended, also if the group has no session. It calls
// the result of f without the lock.
func (s *Service) withLoaded(k sharestate.Key, leader ids.LeaderEpoch, f func(*Partition, *window.Settings) func()) {
	p, settings := s.partition(k, leader, true), s.Settings(k.Group).Settings
	var attempt func()
	attempt = func() {
		p.mu.Lock()
		if p.err == errLoading {
			p.claims.waiting = append(p.claims.waiting, attempt)
			p.mu.Unlock()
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
func (s *Service) Jobs(k sharestate.Key, leader ids.LeaderEpoch, limit int, done func(JobList, error)) {
	list := func(p *Partition, settings *window.Settings) func() {
		var out JobList
		err := p.err
		if err == nil {
			out.Jobs, out.More = p.window.Jobs(min(limit, MaxJobs), settings, s.Clock())
		}
		return func() { done(out, err) }
	}
	s.States.ReadSummary(k, leader, func(state sharestate.State, err *kerr.Error) {
		switch {
		case err != nil:
			done(JobList{}, stateError(err))
		case state.StartOffset == ids.NoOffset: // a load would choose the start offset, and a query must change nothing
			done(JobList{}, nil)
		default:
			go s.withLoaded(k, leader, list)
		}
	})
}

// ChangeJob carries out a JobChange with a valid action, and calls done when the change is stored.
func (s *Service) ChangeJob(k sharestate.Key, leader ids.LeaderEpoch, c JobChange, done func(error)) {
	s.withLoaded(k, leader, func(p *Partition, settings *window.Settings) func() {
		var changes []sharestate.Batch
		err := p.err
		if err == nil && c.Action == SkipJob {
			changes, err = p.window.Skip(c.Offset, settings)
		} else if err == nil {
			changes, err = p.window.Retry(c.Offset, settings)
		}
		if err != nil {
			return func() { done(err) }
		}
		p.store(changes, func(err error) {
			if c.Action == SkipJob {
				p.stored(changes, err == nil)
			}
			done(err)
		})
		return p.changed
	})
}

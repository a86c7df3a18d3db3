package sharegroup

import (
	"math"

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
	// Incomplete is true if the leader has not searched the whole log for scheduled jobs.
	Incomplete bool `json:"incomplete,omitempty"`
}

// WaitingReader reads a partition for an operator. It returns the records that are not due in a part of the log, which
// begins at `from` or at the log start, and ends with the batch that has the offset to-1 or earlier. The result `next` is
// the end of this part. It equals `from` at the end of the log.
type WaitingReader func(from, to ids.Offset) (records []window.Waiting, next ids.Offset, err error)

// maxJobReads limits the calls of a WaitingReader for one JobQuery.
const maxJobReads = 64

// addUnseen adds the scheduled jobs that no fetch has read.
func (l *JobList) addUnseen(unseen *window.Unseen, read WaitingReader, limit int, s *window.Settings) {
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
func (s *Service) Jobs(k sharestate.Key, leader ids.LeaderEpoch, limit int, read WaitingReader, done func(JobList, error)) {
	limit = min(limit, MaxJobs)
	list := func(p *Partition, settings *window.Settings) func() {
		var out JobList
		err := p.err
		if err == nil {
			out.Jobs, out.More = p.window.Jobs(limit, settings, s.Clock())
		}
		if err != nil || limit <= 0 || !settings.Schedule.On() {
			return func() { done(out, err) }
		}
		unseen := p.window.Unseen()
		search := func() {
			out.addUnseen(&unseen, read, limit, settings)
			done(out, nil)
		}
		return func() { go search() } // the caller may be a callback of the persister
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
func (s *Service) ChangeJob(k sharestate.Key, leader ids.LeaderEpoch, c JobChange, read WaitingReader, done func(error)) {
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
		var changes []sharestate.Batch
		err := p.err
		if err == nil && c.Action == SkipJob {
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
			if c.Action == SkipJob {
				p.stored(changes, err == nil)
			}
			done(err)
		})
		return p.changed
	})
}

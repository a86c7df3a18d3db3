package sharegroup

import (
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

const (
	// refillRounds limits the reads of times in one attempt to acquire records. A waiting fetch then makes the next attempt.
	refillRounds = 16
	// refillRetryMs is the pause while the records of a checkpoint cannot be read, for example during a download.
	refillRetryMs = 50
)

// refill returns the parked records that are due to the window, and reads the times of more records. The result is true
// if the window needs more than the log has. The caller holds p.acquiring, but not p.mu.
func (p *Partition) refill(s *window.Settings, log KeyReader) (atEnd bool, err error) {
	for range refillRounds {
		work := p.unpark(s)
		// New records do not wait for old ones that cannot be read. The log reports the cause, and unpark plans the next attempt.
		readOld, _ := p.readTimes(work.Old, s, log)
		readNew, err := p.readTimes(work.New, s, log) // last, because a fetch waits for the end of the last read
		if atEnd = work.New.From < work.New.To && !readNew; err != nil || !readOld && !readNew {
			return atEnd, err
		}
	}
	return atEnd, nil
}

func (p *Partition) unpark(s *window.Settings) (work window.Refill) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil || !s.Parks() && !p.numbered {
		return work
	}
	now := p.service.Clock()
	p.numbered, work = true, p.window.Unpark(s, p.service.Now().UnixMilli(), now)
	if at, ok := p.window.NextParked(); ok && at > now { // a due record waits for room, and an acknowledgement wakes a member
		p.wakeAt(at)
	}
	if work.Returned {
		p.wakeAt(now + 1) // this member may leave some
	} else if work.Old.From < work.Old.To {
		p.wakeAt(now + refillRetryMs)
	}
	return work
}

// readTimes gives the window the times from the start of a range on, and reports whether the log had any of its offsets.
func (p *Partition) readTimes(r deliverystate.Range, s *window.Settings, log KeyReader) (moved bool, err error) {
	if r.From >= r.To {
		return false, nil
	}
	part, err := log.ReadTimes(r.From, r.To)
	if err != nil || max(part.End, part.LogStart) <= r.From {
		return false, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil {
		return false, nil
	}
	if part.End > r.From {
		p.window.AddTimes(part.Times, r.From, part.End, s)
	}
	if p.truncate(part.LogStart) {
		p.store(nil, func(error) {})
	}
	p.wakeAt(p.service.Clock() + 1)
	return true, nil
}

// wakeAt makes a waiting member try again at a time, in ms, or earlier. The caller holds p.mu.
func (p *Partition) wakeAt(ms int64) {
	p.refillAt = min(p.refillAt, ms)
	p.setTimer(ms)
}

// nextSequence returns a deliverystate.Checkpoint.Sequence above a stored one. All partitions share the counter, so that it is
// also above the late writes of a Partition that was dropped.
func (s *Service) nextSequence(stored int64) int64 {
	for {
		last := s.sequence.Load()
		if next := max(last, stored) + 1; s.sequence.CompareAndSwap(last, next) {
			return next
		}
	}
}

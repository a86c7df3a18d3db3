package throttle

import "time"

// DutyCycle limits the share of the time that a background worker uses. The worker works for a short
// time and then pauses, so that other work does not have to wait long. If the worker waits during its
// work, for example for a sync, this time counts as work, unless the worker calls Waited.
//
// If there is little other work, the worker pauses only for a CPU limit. If it needs a long time to finish its work,
// its pauses become shorter (HalvePauseAfter, halveLimitAfter). Only one goroutine may use a DutyCycle.
type DutyCycle struct {
	// WorkTime is the time for which the worker works before it pauses. The pause is PauseFactor times as
	// long as the work before it.
	WorkTime    time.Duration
	PauseFactor int
	// HalvePauseAfter: each time this duration passes without a call of Done, the pauses are halved. 0
	// means that they are never halved.
	HalvePauseAfter time.Duration
	// OtherWork counts the other work. If OtherWork is nil, the worker always pauses.
	OtherWork func() int64
	// SpareRate is the other work per second for which the worker does not pause.
	SpareRate int64
	// LimitFactor is like PauseFactor, but applies without other work too: a worker that has used up the CPU limit of
	// its process delays the work that arrives later. The longer of the two pauses counts.
	LimitFactor float64
	// Pause waits for the given time. It returns false if the worker must end.
	Pause func(time.Duration) bool

	busySince    time.Time // when the worker last had nothing to do
	workingSince time.Time // when the worker began to work after its last pause
	count        int64     // a value of OtherWork
	countedAt    time.Time
	exceededAt   time.Time // when the other work last exceeded SpareRate
}

const (
	// maxPause is the longest pause. It matters if a slow disk has delayed the worker.
	maxPause = time.Second
	// halveLimitAfter is HalvePauseAfter for LimitFactor. It is long, because the first halving nearly uses up the
	// limit, and so must not happen in ordinary work.
	halveLimitAfter = 5 * time.Minute
	// ratePeriod is the time over which the other work is measured, and for which the pauses outlast it.
	ratePeriod = 50 * time.Millisecond
)

// Step must be called between small pieces of work. When WorkTime is used up, Step pauses the worker
// before it returns. It returns false if the worker must end. If the DutyCycle is nil, Step never
// pauses.
func (s *DutyCycle) Step() bool {
	if s == nil {
		return true
	}
	rest := s.due(time.Now())
	if rest == 0 {
		return true
	}
	going := s.Pause(rest)
	s.workingSince = time.Now()
	return going
}

// Waited records that the worker has just waited for some time without using the CPU. If that was as long as a pause, it
// replaces the next one.
func (s *DutyCycle) Waited(d time.Duration) {
	if s != nil && float64(d) >= float64(s.WorkTime)*max(float64(s.PauseFactor), s.LimitFactor) {
		s.workingSince = time.Now()
	}
}

// Done records that the worker has nothing to do.
func (s *DutyCycle) Done() {
	if s != nil {
		s.busySince, s.workingSince = time.Time{}, time.Time{}
	}
}

// due returns how long the worker must pause now. The first call starts the measurement of the working
// time.
func (s *DutyCycle) due(now time.Time) time.Duration {
	if s.busySince.IsZero() {
		s.busySince, s.workingSince = now, now
	}
	worked := now.Sub(s.workingSince)
	if worked < s.WorkTime {
		return 0
	}
	busy := now.Sub(s.busySince)
	rest := pauseAfter(worked, s.LimitFactor, busy, halveLimitAfter)
	if s.delaysOthers(now) {
		rest = max(rest, pauseAfter(worked, float64(s.PauseFactor), busy, s.HalvePauseAfter))
	}
	if rest == 0 {
		s.workingSince = now
	}
	return rest
}

// pauseAfter returns the pause after some work, for a worker that has been busy for some time.
func pauseAfter(worked time.Duration, factor float64, busy, halveAfter time.Duration) time.Duration {
	rest := min(time.Duration(float64(worked)*factor), maxPause)
	if halveAfter > 0 {
		rest >>= busy / halveAfter
	}
	return rest
}

func (s *DutyCycle) delaysOthers(now time.Time) bool {
	if s.OtherWork == nil {
		return true
	}
	n, elapsed := s.OtherWork(), now.Sub(s.countedAt)
	exceeds := float64(n-s.count) > float64(s.SpareRate)*max(elapsed, ratePeriod).Seconds()
	if exceeds {
		s.exceededAt = now
	}
	if exceeds || elapsed >= ratePeriod {
		s.count, s.countedAt = n, now
	}
	return now.Sub(s.exceededAt) <= ratePeriod
}

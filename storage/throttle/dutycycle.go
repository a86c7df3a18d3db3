package throttle

import (
	"runtime"
	"sync/atomic"
	"time"
)

// DutyCycle limits the share of a core that a background worker uses. The worker works for a short
// time and then pauses, so that other work does not have to wait long. Only CPU time counts as work. A wait during
// the work, for example for a sync, counts as a part of the next pause.
//
// If there is little other work, the worker pauses only for a CPU limit. If it needs a long time to finish its work,
// its pauses become shorter (HalvePauseAfter, halveLimitAfter). Only one goroutine may use a DutyCycle.
type DutyCycle struct {
	// WorkTime is the CPU time for which the worker works before it pauses. The pause is PauseFactor times as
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
	// Working counts the workers of the process that are between Begin and End. They share the part of the CPU limit
	// that LimitFactor gives to one. May be nil.
	Working *atomic.Int32
	// Pause waits for the given time. It returns false if the worker must end.
	Pause func(time.Duration) bool

	busySince    time.Time     // when the worker last had nothing to do
	workingSince time.Time     // when the worker began to work after its last pause
	worked       time.Duration // CPU time since then, up to the latest reading of the clock
	readAt       time.Time     // of that reading
	reading      time.Duration
	clock        func() time.Duration // replaces threadTime in tests
	count        int64                // a value of OtherWork
	countedAt    time.Time
	exceededAt   time.Time // when the other work last exceeded SpareRate
}

const (
	// maxPause is the longest pause. It matters after a long piece of work.
	maxPause = time.Second
	// halveLimitAfter is HalvePauseAfter for LimitFactor. It is long, because the first halving nearly uses up the
	// limit, and so must not happen in ordinary work.
	halveLimitAfter = 5 * time.Minute
	// ratePeriod is the time over which the other work is measured, and for which the pauses outlast it.
	ratePeriod = 50 * time.Millisecond
)

// Begin is called before the work, and End after it, by the same goroutine. In between, the goroutine changes its thread
// only in pauses, because the system measures the CPU time of threads. All methods accept a nil DutyCycle, which never pauses.
func (s *DutyCycle) Begin() {
	if s == nil {
		return
	}
	if s.busySince.IsZero() {
		s.busySince, s.workingSince, s.worked = time.Now(), time.Now(), 0
	}
	if s.Working != nil {
		s.Working.Add(1)
	}
	s.bindThread()
}

// End keeps the CPU time since the last pause, which counts for the first pause after the next Begin.
func (s *DutyCycle) End() {
	if s == nil {
		return
	}
	s.addWork(time.Now())
	runtime.UnlockOSThread()
	if s.Working != nil {
		s.Working.Add(-1)
	}
}

// Step must be called between small pieces of work. When WorkTime is used up, Step pauses the worker
// before it returns. It returns false if the worker must end.
func (s *DutyCycle) Step() bool {
	if s == nil {
		return true
	}
	now := time.Now()
	if s.worked+now.Sub(s.readAt) < s.WorkTime { // saves the system call for the CPU time
		return true
	}
	s.addWork(now)
	if s.worked < s.WorkTime {
		return true
	}
	going := true
	if rest := s.due(now); rest > 0 {
		runtime.UnlockOSThread() // waking a locked goroutine needs a switch between two threads
		going = s.Pause(rest)
		s.bindThread()
	}
	s.workingSince, s.worked = s.readAt, 0
	return going
}

// Done records that the worker has nothing to do.
func (s *DutyCycle) Done() {
	if s != nil {
		s.busySince = time.Time{}
	}
}

func (s *DutyCycle) bindThread() {
	runtime.LockOSThread()
	if s.clock == nil {
		s.clock = threadTime
	}
	s.readAt, s.reading = time.Now(), s.clock()
}

// addWork adds the CPU time since the latest reading of the clock. That is at most the elapsed time, also if time is virtual.
func (s *DutyCycle) addWork(now time.Time) {
	reading := s.clock()
	s.worked += min(reading-s.reading, now.Sub(s.readAt))
	s.readAt, s.reading = now, reading
}

// due returns how long the worker must pause now. The result may be negative.
func (s *DutyCycle) due(now time.Time) time.Duration {
	busy, limitFactor := now.Sub(s.busySince), s.LimitFactor
	if limitFactor > 0 && s.Working != nil {
		limitFactor = (limitFactor+1)*float64(s.Working.Load()) - 1
	}
	rest := pauseAfter(s.worked, limitFactor, busy, halveLimitAfter)
	if s.delaysOthers(now) {
		rest = max(rest, pauseAfter(s.worked, float64(s.PauseFactor), busy, s.HalvePauseAfter))
	}
	waited := now.Sub(s.workingSince) - s.worked
	return rest - waited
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

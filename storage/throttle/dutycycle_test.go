package throttle

import (
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// elapsed is the CPU time of a worker that never waits.
func elapsed() time.Duration { return time.Duration(time.Now().UnixNano()) }

// A worker that often calls Step works a quarter of the time, and pauses whenever it has worked for
// WorkTime. After a long piece of work, the worker pauses three times as long as it worked, but at
// most one second.
func TestShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var rests []time.Duration
		s := &DutyCycle{clock: elapsed, WorkTime: 300 * time.Microsecond, PauseFactor: 3, Pause: func(d time.Duration) bool {
			rests = append(rests, d)
			time.Sleep(d)
			return true
		}}
		s.Begin()
		defer s.End()
		begin := time.Now()
		for range 3000 {
			time.Sleep(10 * time.Microsecond) // the work
			if !s.Step() {
				t.Fatal("stopped")
			}
		}
		if took := time.Since(begin); took < 115*time.Millisecond || took > 120*time.Millisecond {
			t.Errorf("30 ms of work took %v", took)
		}
		for _, d := range rests {
			if d > 3*310*time.Microsecond {
				t.Fatalf("a rest of %v: the worker went on for too long", d)
			}
		}
		s.Step() // the next working time begins
		for _, tt := range [][2]time.Duration{{50 * time.Millisecond, 150 * time.Millisecond}, {time.Minute, time.Second}} {
			time.Sleep(tt[0])
			s.Step()
			if got := rests[len(rests)-1]; got < tt[1] || got > tt[1]+time.Millisecond {
				t.Errorf("a rest of %v after %v", got, tt[0])
			}
		}
		s.Pause = func(time.Duration) bool { return false }
		if time.Sleep(time.Millisecond); s.Step() {
			t.Error("goes on though its owner stops")
		}
		var none *DutyCycle
		if !none.Step() {
			t.Error("no share is no bound")
		}
	})
}

// A worker does not pause if there was no other work for 50 ms.
func TestDutyCyclePausesOnlyForOtherWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var others int64
		rested := 0
		s := &DutyCycle{clock: elapsed, WorkTime: time.Millisecond, PauseFactor: 3, OtherWork: func() int64 { return others }, Pause: func(d time.Duration) bool {
			rested++
			time.Sleep(d)
			return true
		}}
		s.Begin()
		defer s.End()
		work := func(ms int, every int) (rests int) {
			rested = 0
			for i := range ms {
				if every > 0 && i%every == 0 {
					others++
				}
				time.Sleep(time.Millisecond)
				s.Step()
			}
			return rested
		}
		work(60, 0) // the worker reads the counter for the first time
		if n := work(1000, 0); n != 0 {
			t.Errorf("%d rests though nobody is there", n)
		}
		if n := work(1000, 10); n < 998 { // other work comes every 40 ms; in this time the worker works for 10 ms and pauses for 30 ms
			t.Errorf("%d rests in 1000 stretches beside requests", n)
		}
		if n := work(1000, 0); n == 0 || n > 13+1 { // the worker no longer pauses when the last request was 50 ms ago
			t.Errorf("%d rests after the last request", n)
		}
		s.SpareRate = 200
		if n := work(1000, 6); n != 0 {
			t.Errorf("%d rests beside 167 requests/s", n)
		}
		if n := work(1000, 1); n < 985 { // with the rests, these are 250 requests/s
			t.Errorf("%d rests in 1000 stretches above the spare rate", n)
		}
	})
}

// If a worker does not finish its work for a long time, its pauses become shorter.
func TestDutyCycleShortensItsPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var rest time.Duration
		s := &DutyCycle{clock: elapsed, WorkTime: time.Millisecond, PauseFactor: 4, HalvePauseAfter: 10 * time.Second, Pause: func(d time.Duration) bool {
			rest = d
			time.Sleep(d)
			return true
		}}
		s.Begin()
		defer s.End()
		after := func(d time.Duration) time.Duration {
			for end := time.Now().Add(d); time.Now().Before(end); {
				time.Sleep(time.Millisecond)
				rest = 0
				s.Step()
			}
			return rest
		}
		for i, want := range []time.Duration{4 * time.Millisecond, 2 * time.Millisecond, time.Millisecond} {
			if got := after(9 * time.Second); got != want {
				t.Errorf("after %d s it rests %v, not %v", 10*i+9, got, want)
			}
			after(time.Second)
		}
		time.Sleep(10 * time.Minute)
		if got := after(time.Second); got != 0 {
			t.Errorf("it rests %v though it never gets done", got)
		}
		s.End()
		s.Done()
		s.Begin()
		if got := after(9 * time.Second); got != 4*time.Millisecond {
			t.Errorf("it rests %v when it got done and found new work", got)
		}
	})
}

// Under a CPU limit a worker pauses without other work too. Only a backlog of minutes shortens these pauses.
func TestDutyCycleKeepsToACPULimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var rest time.Duration
		s := &DutyCycle{clock: elapsed, WorkTime: time.Millisecond, PauseFactor: 3, HalvePauseAfter: 15 * time.Second, LimitFactor: 5.5,
			OtherWork: func() int64 { return 0 }, Pause: func(d time.Duration) bool {
				rest = d
				time.Sleep(d)
				return true
			}}
		s.Begin()
		defer s.End()
		for _, want := range []time.Duration{550 * time.Millisecond, 275 * time.Millisecond} {
			for end := time.Now().Add(4 * time.Minute); time.Now().Before(end); s.Step() {
				time.Sleep(100 * time.Millisecond)
			}
			if rest != want {
				t.Errorf("a pause of %v after 100 ms of work, want %v", rest, want)
			}
		}
	})
}

// The cleaning of a small log mostly waits for syncs.
func TestWaitsCountAsPauses(t *testing.T) {
	for _, x := range []struct{ wait, want time.Duration }{{0, 5 * time.Millisecond}, {3 * time.Millisecond, 2 * time.Millisecond}, {time.Second, 0}} {
		synctest.Test(t, func(t *testing.T) {
			var cpu, paused time.Duration
			s := &DutyCycle{clock: func() time.Duration { return cpu }, WorkTime: time.Millisecond, PauseFactor: 3, LimitFactor: 5,
				Pause: func(d time.Duration) bool {
					paused += d
					return true
				}}
			s.Begin()
			cpu += time.Millisecond
			time.Sleep(time.Millisecond + x.wait)
			s.End()
			cpu += time.Hour // the next cleaning runs on another thread
			s.Begin()
			defer s.End()
			s.Step()
			if paused != x.want {
				t.Errorf("a pause of %v after a wait of %v, want %v", paused, x.wait, x.want)
			}
		})
	}
}

func TestWorkersShareTheCPULimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var working atomic.Int32
		var paused time.Duration
		worker := func() *DutyCycle {
			s := &DutyCycle{clock: elapsed, WorkTime: time.Millisecond, LimitFactor: 3, Working: &working, Pause: func(d time.Duration) bool {
				paused = d
				return true
			}}
			s.Begin()
			return s
		}
		first, second := worker(), worker()
		defer first.End()
		time.Sleep(time.Millisecond)
		first.Step()
		together := paused
		second.End()
		time.Sleep(time.Millisecond)
		first.Step()
		if together != 7*time.Millisecond || paused != 3*time.Millisecond {
			t.Errorf("a pause of %v beside another worker, and of %v alone", together, paused)
		}
	})
}

func TestThreadTimeGrowsWithWork(t *testing.T) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	for began, deadline := threadTime(), time.Now().Add(time.Minute); threadTime()-began < time.Millisecond; {
		if time.Now().After(deadline) {
			t.Fatal("the clock of the thread stands still")
		}
	}
}

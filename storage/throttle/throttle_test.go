package throttle

import (
	"math"
	"testing"
	"time"
)

// TestThrottle: the clock advances only by the waiting times that Add returns. The bytes used in ten
// seconds must not exceed the rate plus the burst.
func TestThrottle(t *testing.T) {
	for _, slack := range []time.Duration{0, 300 * time.Millisecond, time.Second} {
		th := &Throttle{Burst: slack}
		if th.Add(1<<40, time.Unix(1, 0)) != 0 {
			t.Fatal("a throttle without a rate waits")
		}
		for _, none := range []float64{0, -1, math.MaxInt64, math.MaxFloat64, math.Inf(1), math.NaN()} {
			if th.SetRate(none); th.Add(1<<40, time.Unix(1, 0)) != 0 {
				t.Fatalf("a rate of %v waits", none)
			}
		}
		th.SetRate(1000)
		now, sent := time.Unix(1, 0), 0
		for now.Before(time.Unix(11, 0)) {
			now = now.Add(th.Add(70, now))
			sent += 70
		}
		if most := 10_000 + int(1000*slack.Seconds()) + 70; sent < 9900 || sent > most {
			t.Fatalf("%d bytes in 10 s at 1000 a second, slack %v", sent, slack)
		}
	}
}

// If the rate is raised, the wait for bytes that were already used becomes shorter.
func TestNewRate(t *testing.T) {
	var th Throttle
	th.SetRate(1000)
	now := time.Unix(1, 0)
	if d := th.Add(10_000, now); d != 10*time.Second {
		t.Fatal(d)
	}
	th.SetRate(1_000_000)
	if d := th.Add(0, now); d != 10*time.Millisecond {
		t.Fatal(d)
	}
	if d := th.Add(0, now.Add(10*time.Millisecond)); d != 0 {
		t.Fatal(d)
	}
}

// A goroutine can read the clock long before it gets the lock.
func TestLateCallerGainsNoTime(t *testing.T) {
	var th Throttle
	th.SetRate(1000)
	th.Add(10_000, time.Unix(5, 0))
	th.Add(0, time.Unix(1, 0))
	if d := th.Add(0, time.Unix(5, 0)); d != 10*time.Second {
		t.Fatal(d)
	}
}

// Wait waits for the time that Add returns. It returns false if Pause returns false.
func TestTake(t *testing.T) {
	var none *Throttle
	if !none.Wait(1 << 40) {
		t.Fatal("no throttle is no bound")
	}
	var waited time.Duration
	going := true
	th := &Throttle{Pause: func(d time.Duration) bool { waited += d; return going }}
	th.SetRate(1)
	if !th.Wait(1000) || waited < 999*time.Second {
		t.Fatal(waited)
	}
	if going = false; th.Wait(1) {
		t.Fatal("the owner stops, but it goes on")
	}
}

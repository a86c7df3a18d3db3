package wait

import (
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// The clock of a bubble stands still while a goroutine can run, so the test counts goroutines and not time.
func TestCrowdSharesGoroutinesUntilTheyBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const waiters = 2000
		var l List
		var began atomic.Int64
		disk := make(chan struct{})
		for range waiters {
			w := New(1, func(Reason) { began.Add(1); <-disk })
			l.Add(w, HighWatermark, never)
			w.Start(time.Hour)
		}
		l.Wake(1, HighWatermark, true) // it would never return if the producer's goroutine fired a waiter
		synctest.Wait()
		if n := began.Load(); n == 0 || n > int64(runtime.GOMAXPROCS(0)) {
			t.Errorf("%d goroutines for %d waiters", n, waiters)
		}
		time.Sleep(20 * crowdCheck)
		if n := began.Load(); n != waiters {
			t.Errorf("%d of %d waiters have fired while the others block", n, waiters)
		}
		close(disk)
	})
}

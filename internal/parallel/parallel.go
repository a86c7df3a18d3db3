// Package parallel runs the iterations of a loop at the same time.
package parallel

import (
	"sync"
	"sync/atomic"
)

// For calls f(0) … f(n-1), and returns after the last call. At most atOnce calls run at the same time, and they begin
// in order. The caller's goroutine takes part, so a single call starts no goroutine.
func For(atOnce, n int, f func(i int)) {
	var next atomic.Int64
	work := func() {
		for i := next.Add(1) - 1; i < int64(n); i = next.Add(1) - 1 {
			f(int(i))
		}
	}
	var others sync.WaitGroup
	for range min(atOnce, n) - 1 {
		others.Go(work)
	}
	work()
	others.Wait()
}

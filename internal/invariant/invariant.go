// Package invariant checks conditions that hold unless gregor has a bug. Bad
// input and failed disks are errors, not broken invariants.
package invariant

import (
	"fmt"
	"sync"
	"sync/atomic"
)

// Violation is the value of the panic that a broken invariant causes. Code that recovers from panics
// must end the node or panic again, because continuing could damage data.
type Violation string

// Error returns the description of the broken invariant.
func (v Violation) Error() string { return "invariant: " + string(v) }

// Check panics with a Violation if `ok` is false. The other parameters describe the broken invariant,
// like those of fmt.Sprintf. Check runs in every build, so conditions must be cheap.
func Check(ok bool, format string, args ...any) {
	if !ok {
		panic(Violation(fmt.Sprintf(format, args...)))
	}
}

var reached sync.Map // name of a state → *atomic.Int64

// CountState increases the count of a state if cond is true. It is for states that are rarely reached.
// Simulations call Reached to verify that the simulated faults have caused these states.
func CountState(cond bool, state string) {
	if !cond {
		return
	}
	n, ok := reached.Load(state)
	if !ok {
		n, _ = reached.LoadOrStore(state, new(atomic.Int64))
	}
	n.(*atomic.Int64).Add(1)
}

// Reached returns how often each state was counted in this process.
func Reached() map[string]int64 {
	out := map[string]int64{}
	reached.Range(func(k, v any) bool {
		out[k.(string)] = v.(*atomic.Int64).Load()
		return true
	})
	return out
}

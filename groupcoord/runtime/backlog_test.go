package runtime_test

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/groupcoord/runtime/runtimetest"
)

// busyClock lets an operation take time.
type busyClock struct {
	runtime.Clock
	spent atomic.Int64 // ms
}

func (c *busyClock) Monotonic() int64 { return c.Clock.Monotonic() + c.spent.Load() }

func newBusyBench() (*bench, *busyClock) {
	b := &bench{log: &runtimetest.Log{}}
	clock := &busyClock{Clock: runtimetest.NewClock(1_000_000)}
	b.rt = runtime.New(runtime.Options[*register]{
		NewMachine: func(int32) *register { return &register{} }, Log: b.log, Clock: clock, Logger: zap.NewNop(),
	})
	b.rt.Lead(0, 1)
	return b, clock
}

// Each operation takes 1 ms. The scope "large" has queued a hundred before the others send theirs.
func TestScopesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, clock := newBusyBench()
		defer b.rt.Close()
		synctest.Wait()
		var order []string
		var numbers []int
		do := func(scope string, then func()) {
			b.rt.Do(0, scope, func(*register, int64) runtime.Outcome {
				clock.spent.Add(1)
				order = append(order, scope)
				then()
				return runtime.Outcome{}
			}, func(err error) { t.Error(err) })
		}
		do("first", func() {
			for i := range 100 {
				do("large", func() {
					if numbers = append(numbers, i); i == 30 {
						do("late", func() {})
					} else if i == 60 {
						do("", func() {})
					}
				})
			}
			do("small", func() {})
		})
		synctest.Wait()
		got := strings.Join(order, " ")
		if len(numbers) != 100 || !slices.IsSorted(numbers) {
			t.Errorf("the order within a scope is %v", numbers)
		}
		if slices.Index(order, "small") > 5 || slices.Index(order, "late") > 36 {
			t.Errorf("other scopes have waited: %s", got)
		}
		if slices.Index(order, "") != len(order)-1 {
			t.Errorf("an operation on the whole shard has overtaken earlier ones: %s", got)
		}
	})
}

func TestBacklogIsRefusedWhenTheShardEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, clock := newBusyBench()
		defer b.rt.Close()
		synctest.Wait()
		performed, refused := 0, 0
		slow := func(*register, int64) runtime.Outcome {
			clock.spent.Add(1)
			if performed++; performed == 10 {
				b.rt.Resign(0, 1)
			}
			return runtime.Outcome{}
		}
		b.rt.Do(0, "first", func(*register, int64) runtime.Outcome {
			for range 100 {
				b.rt.Do(0, "large", slow, func(error) { refused++ })
			}
			return runtime.Outcome{}
		}, func(err error) { t.Error(err) })
		if synctest.Wait(); refused == 0 || performed+refused != 100 {
			t.Errorf("%d performed, %d refused", performed, refused)
		}
	})
}

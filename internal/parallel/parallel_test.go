package parallel

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestEachIndexIsCalledOnceWithinTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for n, rounds := range map[int]time.Duration{0: 0, 1: 1, 3: 1, 4: 2, 10: 4} {
			calls, began := make([]int, n), time.Now()
			For(3, n, func(i int) {
				time.Sleep(time.Second)
				calls[i]++
			})
			if took := time.Since(began); took != rounds*time.Second || !slices.Equal(calls, slices.Repeat([]int{1}, n)) {
				t.Errorf("%d indexes: calls %v in %v", n, calls, took)
			}
		}
	})
}

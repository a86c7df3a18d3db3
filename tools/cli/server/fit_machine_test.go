package server

import (
	"math"
	"testing"
)

func TestThreadsUnderACPULimit(t *testing.T) {
	for cores, want := range map[float64]int{0.3: 2, 2.5: 3, 8: 8, 100: 64, math.Inf(1): 64} {
		if got := threadsUnder(cores, 64); got != want {
			t.Errorf("%v cores: %d threads, want %d", cores, got, want)
		}
	}
}

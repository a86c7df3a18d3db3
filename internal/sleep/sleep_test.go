package sleep

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleepEndsWithItsTimeOrItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		for _, c := range []struct {
			asked, waited time.Duration
			goesOn        bool
		}{{-1, 0, true}, {time.Second, time.Second, true}, {time.Hour, 2 * time.Second, false}, {0, 0, false}} {
			began := time.Now()
			if goesOn := For(ctx, c.asked); goesOn != c.goesOn || time.Since(began) != c.waited {
				t.Errorf("%v: %v after %v", c.asked, goesOn, time.Since(began))
			}
		}
	})
}

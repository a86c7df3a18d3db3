package workstate

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestWorkIsOverdueUntilItIsFinished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var work Tracker
		for _, want := range []Status{{1, 0}, {2, 30 * time.Second}, {3, 90 * time.Second}} {
			work.Begin(90 * time.Second)
			time.Sleep(time.Minute)
			if work.Fail(); work.Status() != want {
				t.Errorf("got %v, want %v", work.Status(), want)
			}
		}
		if work.Finish(); work.Status() != (Status{Failures: 3}) {
			t.Errorf("finished work has %v", work.Status())
		}
	})
}

package tier

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/configs"
)

// After a failure, a job must pause in spite of events, or a failing store would get a request for each append.
func TestJobPausesAfterAFailureButNotAfterAWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := settings(t, nil)
		e := newEnv(Options{Config: func() *configs.Values { return config }, Logger: zap.NewNop()})
		defer e.workers.Wait()
		defer e.stop()
		results, runs := []error{errLater, errors.New("refused"), nil}, 0
		j := newJob(&e.pools.copies, &e.health.copy, orders, func() error {
			runs++
			return results[runs-1]
		})
		expect := func(what string, wantRuns, wantFailed int) {
			t.Helper()
			synctest.Wait()
			e.mu.Lock()
			defer e.mu.Unlock()
			if runs != wantRuns || e.health.copy.failed != wantFailed {
				t.Errorf("%s: %d runs, %d partitions fail", what, runs, e.health.copy.failed)
			}
		}
		event := func() {
			e.mu.Lock()
			defer e.mu.Unlock()
			j.schedule()
		}
		event()
		expect("a wait is no failure", 1, 0)
		event()
		expect("an event ends the wait", 2, 1)
		event()
		expect("an event does not end the pause", 2, 1)
		time.Sleep(time.Hour)
		expect("the job has run again", 3, 0)
	})
}

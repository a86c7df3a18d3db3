package active

import (
	"testing"

	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// TestViolationIsNotSwallowed: a panic that reports a broken invariant ends the process. Any other
// panic fails only its request.
func TestViolationIsNotSwallowed(t *testing.T) {
	s := newStage(t)
	if err := s.leaderChanged(ids.LeaderAndEpoch{Leader: 1, Epoch: 1}, s.now); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if _, ok := recover().(invariant.Violation); !ok {
			t.Error("the controller went on after a broken invariant")
		}
	}()
	s.request(func(*decide.Env) (decide.Decision, error) {
		invariant.Check(false, "broken")
		return decide.Decision{}, nil
	}, ignore, s.now)
}

package format

import (
	"errors"
	"testing"
)

func TestReasonToWait(t *testing.T) {
	fresh, down := QuorumView{Leader: -1}, QuorumView{Err: errors.New("refused")}
	leaderless, led, ledBySelf := QuorumView{Epoch: 3, Leader: -1}, QuorumView{Epoch: 3, Leader: 2}, QuorumView{Epoch: 3, Leader: 1}
	for i, c := range []struct {
		views           []QuorumView
		dynamic, static bool // whether the node waits
	}{
		{[]QuorumView{fresh, fresh}, false, false},
		{[]QuorumView{fresh, down}, true, false},
		{[]QuorumView{down, down}, true, false},
		{[]QuorumView{down, leaderless}, false, true},
		{[]QuorumView{ledBySelf, ledBySelf}, false, true},
		{[]QuorumView{down, led}, false, false},
	} {
		if dynamic, static := reasonToWait(c.views, 1, false, false), reasonToWait(c.views, 1, true, false); (dynamic != "") != c.dynamic || (static != "") != c.static {
			t.Errorf("case %d: dynamic %q, static %q", i, dynamic, static)
		}
	}
	if reasonToWait([]QuorumView{fresh, down}, 1, true, true) == "" || reasonToWait([]QuorumView{led, down}, 1, true, true) != "" {
		t.Error("a static voter that has partitions but no metadata must wait for a leader")
	}
}

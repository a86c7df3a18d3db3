package quorum

import (
	"errors"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// observe returns an observation of one second, in which the leader 1 has 100 offsets.
func observe(others ...Replica) observation {
	at := func(clock int64) *State {
		leader := Replica{Node: 1, Directory: "a", Role: "leader", End: 100, LastFetch: clock}
		return &State{Leader: 1, HighWatermark: 100, Replicas: append([]Replica{leader}, others...),
			controllers: map[ids.NodeID][]extensions.Listener{2: {{Name: "C", Host: "two", Port: 1}}}}
	}
	return observation{at(60_000), at(61_000)}
}

func TestAddWaitsForAnObserverThatCatchesUp(t *testing.T) {
	r := Replica{Node: 2, Directory: "b", Role: "observer", End: 40, Lag: 60, LastFetch: 60_500, LastCaughtUp: 10}
	if _, err := observe(r).planAdd(2); !errors.Is(err, errCatchingUp) || isFinal(err) {
		t.Errorf("an observer that lags: %v", err)
	}
	r.End = 100
	earlierDisk := Replica{Node: 2, Directory: "c", Role: "observer", End: 100, LastFetch: 59_000}
	if p, err := observe(earlierDisk, r).planAdd(2); err != nil || *p.add != r || p.remove != nil {
		t.Errorf("an observer that has caught up: %+v, %v", p, err)
	}
}

func TestAddKeepsTheVoteOfARunningNodeWithTheSameID(t *testing.T) {
	voter := Replica{Node: 2, Directory: "b", Role: "follower", End: 100, LastFetch: 60_500}
	twin := Replica{Node: 2, Directory: "c", Role: "observer", End: 100, LastFetch: 60_500}
	if _, err := observe(voter, twin).planAdd(2); !isFinal(err) || !strings.Contains(err.Error(), "two running nodes") {
		t.Errorf("both fetch: %v", err)
	}
	voter.LastFetch = 59_000
	if _, err := observe(voter, twin).planAdd(2); !errors.Is(err, errUndecided) {
		t.Errorf("the voter has fetched two seconds ago: %v", err)
	}
}

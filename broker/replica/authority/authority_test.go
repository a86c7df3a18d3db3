package authority

import (
	"testing"

	"github.com/gregorbroker/gregor/controller/image"
)

// Partition.May relies on this order to skip the state.
func TestNoStateAllowsMoreThanAnEarlierOne(t *testing.T) {
	for op := range operationCount {
		if !Leased.Allows(op) {
			t.Errorf("operation %d has no row", op)
		}
		for s := Unopposed; s < stateCount; s++ {
			if s.Allows(op) && !(s - 1).Allows(op) {
				t.Errorf("%v allows operation %d, and %v does not", s, op, s-1)
			}
		}
	}
}

func TestLeaderWithoutALease(t *testing.T) {
	for _, c := range []struct {
		name                      string
		replicas, isr, elr, heard nodes
		facts                     Partition
		want                      State
	}{
		{"one replica", nodes{1}, nodes{1}, nil, nil, Partition{MinISR: 1, Unclean: true}, Unopposed},
		{"all followers fetch", nodes{1, 2, 3}, nodes{1, 2, 3}, nil, nodes{2, 3}, Partition{MinISR: 1, Unclean: true}, Unopposed},
		{"no follower fetches", nodes{1, 2, 3}, nodes{1, 2, 3}, nil, nil, Partition{MinISR: 2}, CutOff},
		{"no follower fetches, and all are needed", nodes{1, 2}, nodes{1, 2}, nil, nil, Partition{MinISR: 2}, CutOff},
		{"the silent follower cannot commit alone", nodes{1, 2, 3}, nodes{1, 2, 3}, nil, nodes{2}, Partition{MinISR: 2}, Unopposed},
		{"the silent follower can commit alone", nodes{1, 2, 3}, nodes{1, 2, 3}, nil, nodes{2}, Partition{MinISR: 1}, CutOff},
		{"the others are not in sync", nodes{1, 2, 3}, nodes{1}, nil, nil, Partition{MinISR: 1}, Unopposed},
		{"the others may have joined", nodes{1, 2, 3}, nodes{1}, nil, nil, Partition{MinISR: 1, ISRMayGrow: true}, CutOff},
		{"the others can be elected uncleanly", nodes{1, 2, 3}, nodes{1}, nil, nil, Partition{MinISR: 1, Unclean: true}, CutOff},
		{"an eligible leader replica", nodes{1, 2, 3}, nodes{1}, nodes{2}, nil, Partition{MinISR: 2}, CutOff},
	} {
		b := newHarness()
		b.tracker.HeartbeatAnswered(Response{}, b.now)
		b.wait(7000, c.heard)
		c.facts.Registration = &image.Partition{Replicas: c.replicas, ISR: c.isr, ELR: c.elr}
		if got := b.tracker.View().StateOf(c.facts, b.followers, b.now); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}

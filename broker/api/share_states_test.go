package api

import (
	"slices"
	"sync"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
)

// shareStates is an in-memory share-state coordinator. The test can make its writes fail.
type shareStates struct {
	deliverystate.Persister // nil, because share partitions only call Read and Write

	mu     sync.Mutex
	states map[deliverystate.Key]deliverystate.State
	refuse *kerr.Error // the result of each write, if not nil
	writes int
}

func (s *shareStates) Read(k deliverystate.Key, leader ids.LeaderEpoch, done func(deliverystate.State, *kerr.Error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	state, ok := s.states[k]
	if !ok {
		state.StartOffset = ids.NoOffset
	}
	state.LeaderEpoch = leader
	if s.states == nil {
		s.states = map[deliverystate.Key]deliverystate.State{}
	}
	s.states[k] = state
	go done(state, nil)
}

func (s *shareStates) Write(k deliverystate.Key, w deliverystate.State, done func(*kerr.Error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writes++
	state, err := s.states[k], s.refuse
	if err == nil && w.LeaderEpoch < state.LeaderEpoch {
		err = kerr.FencedLeaderEpoch
	}
	if err == nil {
		state.StartOffset, state.Batches = w.StartOffset, mergeStates(state.Batches, w)
		s.states[k] = state
	}
	go done(err)
}

// mergeStates applies the changes in w to the old batches, and returns one batch per record.
func mergeStates(old []deliverystate.Batch, w deliverystate.State) (out []deliverystate.Batch) {
	for _, list := range [][]deliverystate.Batch{old, w.Batches} {
		for _, b := range list {
			for o := max(b.First, w.StartOffset); o <= b.Last; o++ {
				one := deliverystate.Batch{First: o, Last: o, DeliveryState: b.DeliveryState, DeliveryCount: b.DeliveryCount}
				i, found := slices.BinarySearchFunc(out, one, func(a, b deliverystate.Batch) int { return int(a.First - b.First) })
				if found {
					out[i] = one
				} else {
					out = slices.Insert(out, i, one)
				}
			}
		}
	}
	return out
}

func (s *shareStates) Load(k deliverystate.Key, leader ids.LeaderEpoch, _ deliverystate.Epochs, done func(deliverystate.State, *kerr.Error)) {
	s.Read(k, leader, done)
}

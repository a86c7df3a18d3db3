package deliverystate

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A late write would bring back a job that a checkpoint has finished, and a late checkpoint would forget an acknowledgement.
func TestCheckpointRefusesLateWrites(t *testing.T) {
	s, k := NewStore(1), Key{Group: "g"}
	do := func(d Decision, want *kerr.Error) {
		t.Helper()
		if d.Err != want {
			t.Fatalf("%v, want %v", d.Err, want)
		}
		for _, r := range d.Records {
			if err := s.Replay(s.end, r.Key, r.Value); err != nil {
				t.Fatal(err)
			}
		}
	}
	writes := []State{
		{Batches: []Batch{{1, 1, Available, 1}}, Checkpoint: Checkpoint{Sequence: 1}},
		{Checkpoint: Checkpoint{2, 10, Due{7, 3}, 20}},
		{Batches: []Batch{{5, 5, Acknowledged, 1}}, Checkpoint: Checkpoint{Sequence: 3}},
	}
	do(s.Initialize(k, State{StateEpoch: 0, StartOffset: 0}, 0, 0), nil)
	for i, u := range writes {
		for range 2 {
			do(s.Write(k, u, 0), nil)
			for _, late := range writes[:i] {
				do(s.Write(k, late, 0), kerr.FencedStateEpoch)
			}
		}
	}
	if got := s.Read(k, 0, 0).State; len(got.Batches) != 1 || got.Batches[0].First != 5 || got.Checkpoint != (Checkpoint{3, 10, Due{7, 3}, 20}) {
		t.Fatalf("the state is %+v", got)
	}
	if do(s.Initialize(k, State{StateEpoch: 1, StartOffset: 0}, 0, 0), nil); s.Read(k, 0, 0).State.Checkpoint != (Checkpoint{}) {
		t.Fatal("the checkpoint outlasts a reset")
	}
}

package deliverystate

import (
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
)

func copiedTags(end ids.Offset, state []byte) *kmsg.Tags {
	var tags kmsg.Tags
	extensions.CopiedStateTag.Set(&tags, extensions.CopiedState{End: end, State: state})
	return &tags
}

// initialized returns the stored state after a request that has passed through a second broker.
func initialized(t *testing.T, store *Store, first State) State {
	var tags kmsg.Tags
	SetInitialState(&tags, first)
	received, err := InitialState(first.StartOffset, &tags)
	if err != nil {
		t.Fatalf("%+v: %v", first, err.Description)
	}
	d := store.Initialize(Key{Group: "g"}, received, 0, 0)
	if len(d.Records) != 1 {
		t.Fatalf("%d records, want 1", len(d.Records))
	}
	if err := store.Replay(0, d.Records[0].Key, d.Records[0].Value); err != nil {
		t.Fatal(err)
	}
	return store.Read(Key{Group: "g"}, ids.NoEpoch, 0).State
}

func TestCopiedStateFinishesOnlyWhatItsSourceHasFinished(t *testing.T) {
	const size = 20
	random := rand.New(rand.NewPCG(1, 1))
	for range 2000 {
		source := State{StartOffset: ids.Offset(random.IntN(5))}
		var states [size]DeliveryState
		for at := source.StartOffset; at < size; at++ {
			states[at] = []DeliveryState{Available, Acknowledged, Archiving, Archived}[random.IntN(4)]
			source.Batches = appendBatch(source.Batches, Batch{at, at, states[at], 1})
		}
		end := ids.Offset(random.IntN(size + 3))
		start := min(end, source.StartOffset+ids.Offset(random.IntN(3)))
		first, err := InitialState(start, copiedTags(end, encodeState(source)))
		if err != nil {
			t.Fatal(err.Description)
		}
		got := initialized(t, NewStore(10), first)
		var isFinished [size]bool
		for _, b := range got.Batches {
			for at := b.First; at <= b.Last; at++ {
				isFinished[at] = b.DeliveryState != Available
			}
		}
		count := int32(0)
		for at := range ids.Offset(size) {
			want := start <= at && at < end && (states[at] == Acknowledged || states[at] == Archived)
			if isFinished[at] != want {
				t.Fatalf("offset %d of %+v in [%d, %d): got %+v", at, source, start, end, got)
			}
			if want {
				count++
			}
		}
		if got.StartOffset != start || got.DeliveryCompleteCount != count {
			t.Fatalf("got %+v, want the start %d and the count %d", got, start, count)
		}
	}
}

func TestCopiedStateReplacesTheCheckpointAndTheFailures(t *testing.T) {
	store := NewStore(10)
	for _, redrive := range []int64{7, 0} {
		source := State{DeliveryCompleteCount: 60, Checkpoint: Checkpoint{End: 100, Mark: Due{Ms: 5}}, Failures: failures.State{Redrive: redrive}}
		first, _ := InitialState(10, copiedTags(100, encodeState(source)))
		got := initialized(t, store, first)
		if got.Checkpoint != source.Checkpoint || got.Failures.Redrive != redrive || got.DeliveryCompleteCount != 50 {
			t.Errorf("got %+v from %+v", got, source)
		}
	}
}

func TestMalformedCopiedStateIsRefused(t *testing.T) {
	var many []Batch
	for i := range ids.Offset(60_000) {
		many = append(many, Batch{First: i, Last: i})
	}
	for name, s := range map[string]State{
		"overlap":        {Batches: []Batch{{First: 1, Last: 3}, {First: 3, Last: 4}}},
		"reversed":       {Batches: []Batch{{First: 3, Last: 1}}},
		"negative":       {Batches: []Batch{{First: -3, Last: 1}}},
		"unknown state":  {Batches: []Batch{{DeliveryState: 1}}},
		"negative count": {Batches: []Batch{{DeliveryCount: -1}}},
		"checkpoint":     {Checkpoint: Checkpoint{End: 5, FullEnd: 3}},
		"too large":      {Batches: many},
	} {
		if _, err := InitialState(0, copiedTags(9, encodeState(s))); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
	for _, start := range []ids.Offset{ids.NoOffset, 10} {
		if _, err := InitialState(start, copiedTags(9, encodeState(State{}))); err == nil {
			t.Errorf("start %d: no error", start)
		}
	}
}

func FuzzCopiedState(f *testing.F) {
	f.Add(int64(0), int64(0), []byte{})
	f.Add(int64(1), int64(5), encodeState(State{Batches: []Batch{{2, 7, Archiving, 3}}, Checkpoint: Checkpoint{End: 9},
		Failures: failures.State{Dropped: failures.Spans{{First: 1, Last: 6}}}}))
	f.Fuzz(func(t *testing.T, start, end int64, state []byte) {
		first, err := InitialState(ids.Offset(start), copiedTags(ids.Offset(end), state))
		if err != nil {
			return
		}
		got := initialized(t, NewStore(10), first)
		if got.End() > ids.Offset(end) || got.DeliveryCompleteCount < 0 || hasArchiving(got.Batches) {
			t.Errorf("got %+v for the end %d", got, end)
		}
	})
}

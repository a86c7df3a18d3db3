package deliverystate

import (
	"math"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
)

func TestDivergence(t *testing.T) {
	stored := Epochs{{0, 0}, {2, 50}, {3, 70}}
	for name, c := range map[string]struct {
		log  Epochs
		want ids.Offset
	}{
		"the same leader":                   {stored, noDivergence},
		"an older leader":                   {stored[:2], noDivergence},
		"the last epoch has ended":          {Epochs{{0, 0}, {2, 50}, {3, 70}, {4, 90}, {5, 200}}, 90},
		"the last epoch had no records":     {Epochs{{0, 0}, {2, 50}, {4, 70}}, 70},
		"the log ends in an older epoch":    {Epochs{{0, 0}, {4, 30}}, 30},
		"an earlier leader has returned":    {Epochs{{0, 0}, {4, 100}}, 50},
		"retention has removed the epochs":  {Epochs{{6, 500}}, 500},
		"the new leader has an empty disk":  {Epochs{{4, 0}}, 0},
		"another replica has led meanwhile": {Epochs{{0, 0}, {1, 20}, {4, 100}}, 20},
	} {
		if got := stored.Divergence(c.log); got != c.want {
			t.Errorf("%s: the logs diverge at %d, want %d", name, got, c.want)
		}
	}
}

// loggedStore is a Store with its log, so that a test can restart the coordinator.
type loggedStore struct {
	*Store
	t   *testing.T
	log []runtime.Record
}

var epochsKey = Key{Group: "g"}

func newLoggedStore(t *testing.T) *loggedStore { return &loggedStore{Store: NewStore(100), t: t} }

// do applies a decision, and then loads the whole log again.
func (s *loggedStore) do(d Decision) State {
	s.t.Helper()
	if d.Err != nil {
		s.t.Fatal(d.Err)
	}
	s.Store, s.log = NewStore(100), append(s.log, d.Records...)
	for i, r := range s.log {
		if err := s.Replay(ids.Offset(i), r.Key, r.Value); err != nil {
			s.t.Fatal(err)
		}
	}
	return d.State
}

func (s *loggedStore) wantStart(log Epochs, want ids.Offset) {
	s.t.Helper()
	if got := s.do(s.Load(epochsKey, log.Latest().Leader, log, 0)).StartOffset; got != want {
		s.t.Fatalf("with the epochs %v the start offset is %d, want %d", log, got, want)
	}
}

func TestLoadTruncatesAState(t *testing.T) {
	s := newLoggedStore(t)
	s.do(s.Initialize(epochsKey, State{StateEpoch: 1, StartOffset: 0}, 0, 0))
	s.wantStart(Epochs{{0, 0}}, 0)
	written := State{StateEpoch: 1, StartOffset: 10, DeliveryCompleteCount: 75, Checkpoint: Checkpoint{Sequence: 7, End: 60, FullEnd: 90, Mark: Due{5, 6}},
		Batches: []Batch{{10, 10, Available, 2}, {45, 55, Acknowledged, 1}, {56, 56, Archiving, 5}, {95, 99, Archived, 1}}}
	s.do(s.Write(epochsKey, written, 0))
	backlog := s.Summaries()[0].Backlog

	log := Epochs{{0, 0}, {1, 50}}
	want := State{StateEpoch: 1, LeaderEpoch: 1, StartOffset: 10, DeliveryCompleteCount: 25, Checkpoint: Checkpoint{Sequence: 7, End: 50, Mark: Due{5, 6}},
		Batches: []Batch{{10, 10, Available, 2}, {45, 49, Acknowledged, 1}}, Epochs: log}
	want.Failures.Truncate(50)
	for range 2 { // the first answer is lost
		if got := s.do(s.Load(epochsKey, 1, log, 0)); !reflect.DeepEqual(got, want) {
			t.Fatalf("got  %+v\nwant %+v", got, want)
		}
	}
	if got := s.Archiving(); len(got) > 0 {
		t.Errorf("a lost record waits for its dead letter: %v", got)
	}
	if err := s.Write(epochsKey, written, 0).Err; err != kerr.FencedLeaderEpoch {
		t.Errorf("a late write of the former leader: %v", err)
	}
	ranges := []Range{{10, 45}, {50, math.MaxInt64}}
	if !backlog.Reopen(backlog.Epochs.Divergence(log)) || !slices.Equal(backlog.Ranges, ranges) || backlog.Implied != want.Checkpoint {
		t.Errorf("the backlog before the load: %+v", backlog)
	}
}

// The stored leader epoch is that of the last load, which may be long before the reset.
func TestResetRefersToThePresentLog(t *testing.T) {
	s := newLoggedStore(t)
	s.do(s.Initialize(epochsKey, State{StateEpoch: 1, StartOffset: 0}, 0, 0))
	s.wantStart(Epochs{{0, 0}}, 0)
	s.do(s.Initialize(epochsKey, State{StateEpoch: 2, StartOffset: 100}, 3, 0))
	s.wantStart(Epochs{{0, 0}, {2, 10}}, 100) // a deposed leader
	s.wantStart(Epochs{{0, 0}, {2, 10}, {3, 20}, {4, 100}}, 100)
	s.do(s.Initialize(epochsKey, State{StateEpoch: 3, StartOffset: 200}, 5, 0))
	s.wantStart(Epochs{{0, 0}, {2, 10}, {3, 20}, {4, 100}, {6, 150}}, 150)
}

func TestLeaderThatSendsNoEpochsCausesNoRedelivery(t *testing.T) {
	s := newLoggedStore(t)
	s.do(s.Initialize(epochsKey, State{StateEpoch: 1, StartOffset: 0}, 0, 0))
	s.wantStart(Epochs{{0, 0}}, 0)
	s.do(s.Read(epochsKey, 1, 0))
	s.do(s.Write(epochsKey, State{StateEpoch: 1, LeaderEpoch: 1, StartOffset: 100}, 0))
	s.wantStart(Epochs{{0, 0}, {1, 10}, {2, 90}}, 90)
}

func TestStateWithoutEpochsGetsThePresentOne(t *testing.T) {
	s := newLoggedStore(t)
	old := stored{key: epochsKey}
	s.do(Decision{Records: []runtime.Record{old.snapshot(State{StartOffset: 100}, 0, 0)}})
	current := func(Key) ids.LeaderEpoch { return 3 }
	s.do(Decision{Records: s.AddEpochs(current, 0)})
	if again := s.AddEpochs(current, 0); len(again) > 0 {
		t.Error("the state is written at each load of the coordinator")
	}
	s.wantStart(Epochs{{0, 0}, {3, 10}, {4, 80}}, 80)
}

func FuzzDecodeEpochs(f *testing.F) {
	f.Add(Epochs{{0, 0}, {2, 50}}.encode())
	f.Add(Epochs{{2, 0}, {1, 50}}.encode())
	f.Add([]byte{0})
	f.Fuzz(func(t *testing.T, value []byte) {
		if h, err := decodeEpochs(value); err == nil && !slices.Equal(h.encode(), value) {
			t.Errorf("%x is decoded as %v", value, h)
		}
	})
}

// A write that has timed out arrives after a redrive, and would finish its job again.
func TestWriteFromBeforeARedriveIsFenced(t *testing.T) {
	s := newLoggedStore(t)
	s.do(s.Initialize(epochsKey, State{StateEpoch: 1, StartOffset: 0}, 0, 0))
	late := State{StateEpoch: 1, StartOffset: 5, Batches: []Batch{{5, 9, Archived, 5}}}
	s.do(s.Write(epochsKey, late, 0))
	redrive := State{StateEpoch: 1, StartOffset: 3, Replaces: true, Checkpoint: Checkpoint{Sequence: 1},
		Batches: []Batch{{3, 7, Available, 0}, {8, 9, Acknowledged, 1}}, Failures: failures.State{Redrive: 77}}
	s.do(s.Write(epochsKey, redrive, 0))
	if err := s.Write(epochsKey, late, 0).Err; err != kerr.FencedStateEpoch {
		t.Errorf("the late write: %v", err)
	}
	if got := s.do(s.Read(epochsKey, 1, 0)); got.StartOffset != 3 || !slices.Equal(got.Batches, redrive.Batches) {
		t.Errorf("got %+v", got)
	}
	late.LeaderEpoch = 1 // Apache Kafka leads, and numbers no write
	s.do(s.Write(epochsKey, late, 0))
	s.do(s.Initialize(epochsKey, State{StateEpoch: 2, StartOffset: 0}, 1, 0))
	if got := s.do(s.Read(epochsKey, 1, 0)); got.Failures.Redrive != 77 {
		t.Errorf("a reset forgets the redrive: %+v", got)
	}
}

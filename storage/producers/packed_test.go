package producers

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig/allocations"
)

// The model has one state for each producer, which is never packed.
func TestPackedProducersAnswerAsOthers(t *testing.T) {
	r, s, alone := rand.New(rand.NewPCG(1, 1)), &State{}, make([]State, 700)
	answers := func(s *State, b *Batch) string {
		return fmt.Sprint(s.Check(b, Rules{Sequences: true}), s.Guard(b.ProducerID, b.Epoch), fmt.Sprint(s.Duplicate(b)))
	}
	for now := range int64(20_000) {
		id, sequence := r.IntN(len(alone)), r.Int32N(3)
		b := &Batch{ProducerID: int64(id), Epoch: int16(now/3000 + r.Int64N(2)), FirstSeq: sequence, LastSeq: sequence,
			First: ids.Offset(now), Last: ids.Offset(now), Timestamp: now - r.Int64N(500), AppendedAt: now,
			Transactional: true, Marker: r.IntN(2) == 0}
		if got, want := answers(s, b), answers(&alone[id], b); got != want {
			t.Fatalf("%+v: got %s, want %s", b, got, want)
		}
		s.Apply(b)
		alone[id].Apply(b)
		if now%300 > 0 {
			continue
		}
		reloads := r.IntN(4) == 0
		maintain := func(s *State) []Info {
			if reloads {
				*s = *reloaded(t, s, true)
			}
			s.Expire(now, 1000)
			return s.All()
		}
		var want []Info
		for i := range alone {
			want = append(want, maintain(&alone[i])...)
		}
		if got := maintain(s); !slices.Equal(got, want) || s.Len() != len(want) {
			t.Fatalf("at %d: the state has %d producers, which differ from the %d of the model", now, s.Len(), len(want))
		}
	}
	if len(s.packed.pages) < 3 {
		t.Error("too few producers were packed")
	}
	if s.Expire(far, 1); s.packed.bytes() != 0 {
		t.Errorf("%d bytes remain after the expiry", s.packed.bytes())
	}
}

// Three coordinators hand out the ids, each from its own blocks of 1,000.
func TestProducersOfOneTransactionNeedLittleMemory(t *testing.T) {
	const count, mostBytes = 90_000, 72
	heap, s := allocations.Live(t), &State{}
	for i := range int64(count) {
		id, at := i/3000*3000+i%3*1000+i%3000/3, ids.Offset(2*i)
		s.Apply(&Batch{ProducerID: id, First: at, Last: at, Transactional: true})
		s.Apply(&Batch{ProducerID: id, First: at + 1, Last: at + 1, Marker: true})
		s.AdvanceHighWatermark(at + 2)
	}
	for range 2 {
		heap.WantCounted(t, s.Bytes)
		if s.Len() != count || heap.Growth(t) > count*mostBytes || s.Bytes() > count*mostBytes {
			t.Errorf("%d producers take %d bytes, and count as %d", s.Len(), heap.Growth(t), s.Bytes())
		}
		s = reloaded(t, s, true)
	}
}

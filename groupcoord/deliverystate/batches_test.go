package deliverystate_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	. "github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// offsetState is what the naive model keeps for every offset.
type offsetState struct {
	state DeliveryState
	count int16
}

func (a offsetState) less(b offsetState) bool {
	return a.count < b.count || a.count == b.count && a.state < b.state
}

// TestCombineAgainstOneStatePerOffset compares Combine with a map that has an entry per offset.
func TestCombineAgainstOneStatePerOffset(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 1))
		model := map[ids.Offset]offsetState{}
		var list []Batch
		start := ids.NoOffset
		for range 40 {
			var added []Batch
			for range r.IntN(4) {
				first := ids.Offset(r.IntN(40))
				b := Batch{First: first, Last: first + ids.Offset(r.IntN(12)) - 1, DeliveryState: []DeliveryState{Available, Acknowledged, Archived}[r.IntN(3)], DeliveryCount: int16(r.IntN(4))}
				added = append(added, b)
				for o := b.First; o <= b.Last; o++ {
					next := offsetState{b.DeliveryState, b.DeliveryCount}
					if old, ok := model[o]; !ok || old.less(next) {
						model[o] = next
					}
				}
			}
			if r.IntN(5) == 0 {
				start = max(start, ids.Offset(r.IntN(30)))
			}
			for o := range model {
				if o < start {
					delete(model, o)
				}
			}
			list = Combine(list, added, start)
			checkBatches(t, seed, list, model)
		}
	}
}

func checkBatches(t *testing.T, seed uint64, list []Batch, model map[ids.Offset]offsetState) {
	t.Helper()
	n := 0
	for i, b := range list {
		if b.First > b.Last || i > 0 && list[i-1].Last >= b.First {
			t.Fatalf("seed %d: batches out of order: %v", seed, list)
		}
		if i > 0 && list[i-1].Last+1 == b.First && list[i-1].DeliveryCount == b.DeliveryCount && list[i-1].DeliveryState == b.DeliveryState {
			t.Fatalf("seed %d: two batches that should be one: %v", seed, list)
		}
		for o := b.First; o <= b.Last; o++ {
			n++
			if got, ok := model[o]; !ok || got != (offsetState{b.DeliveryState, b.DeliveryCount}) {
				t.Fatalf("seed %d: offset %d is %v, want %v (%v)", seed, o, b, got, ok)
			}
		}
	}
	if n != len(model) {
		t.Fatalf("seed %d: %d offsets, want %d: %v", seed, n, len(model), list)
	}
}

// BenchmarkCombine acknowledges one record per iteration. The list contains 2,000 batches of one
// record each.
func BenchmarkCombine(b *testing.B) {
	var list []Batch
	for i := range 2000 {
		list = append(list, Batch{First: ids.Offset(2 * i), Last: ids.Offset(2 * i), DeliveryCount: 1})
	}
	work := slices.Clone(list)
	added := make([]Batch, 1)
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		o := ids.Offset(2 * (i % 2000))
		if o == 0 {
			work = append(work[:0], list...)
		}
		added[0] = Batch{First: o, Last: o, DeliveryState: Acknowledged, DeliveryCount: 1}
		work = Combine(work, added, -1)
	}
}

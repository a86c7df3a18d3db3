package window

import (
	"slices"
	"testing"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
)

func TestRangeWithARetriedRecord(t *testing.T) {
	first := deliverystate.Batch{DeliveryState: deliverystate.Acknowledged, DeliveryCount: 1}
	for _, c := range []struct {
		perKey int32
		types  []int8
		last   deliverystate.DeliveryState
	}{{0, []int8{Accept}, deliverystate.Acknowledged}, {0, []int8{Accept, Accept, Reject}, deliverystate.Archived}, {perKey: 3, types: []int8{Accept}}} {
		w, s := New(&deliverystate.State{}), &Settings{LockMs: 100, MaxDeliveries: 5, MaxRecords: 10, PerKey: c.perKey}
		want := []deliverystate.Batch{first, {First: 2, Last: 2, DeliveryState: c.last, DeliveryCount: 1}}
		if c.perKey > 0 { // record 2 must not overtake record 1
			s.Order, want = ByPartition, nil
		}
		w.Acquire(&Request{Member: "m", MaxRecords: 3}, s, 0, []Batch{{Last: 2}})
		if _, err := w.Retry(1, nil, s); err != nil {
			t.Fatal(err)
		}
		if got, err := w.Acknowledge("m", []Ack{{0, 2, c.types}}, s, 1); !slices.Equal(got, want) || (err != nil) != (want == nil) {
			t.Errorf("%+v: %v, %v; want %v", c, got, err, want)
		}
	}
}

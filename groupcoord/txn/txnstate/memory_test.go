package txnstate

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/staterecords"
	"github.com/gregorbroker/gregor/tests/rig/allocations"
)

func TestStoreCountsItsMemory(t *testing.T) {
	for _, c := range []struct{ ids, idLength, topics int }{{5000, 10, 0}, {5000, 250, 0}, {200, 60, 100}} {
		heap, s := allocations.Live(t), New()
		id := func(i int) string { return fmt.Sprintf("%0*d", c.idLength, i) }
		for i := range c.ids {
			var v staterecords.TransactionLogValue
			v.Default()
			for topic := range c.topics {
				v.TransactionPartitions = append(v.TransactionPartitions,
					staterecords.TransactionPartitions{Topic: fmt.Sprint(strings.Repeat("t", 50), topic), PartitionIDs: make([]int32, 12)})
			}
			for range 2 {
				r := s.write(id(i), &v, &Context{})
				if err := s.Replay(r.Key, r.Value); err != nil {
					t.Fatal(err)
				}
			}
		}
		heap.WantCounted(t, s.Bytes)
		for i := range c.ids {
			_ = s.Replay(keyOf(id(i)), nil)
		}
		if s.Bytes() != 0 {
			t.Errorf("an empty store counts %d bytes", s.Bytes())
		}
	}
}

package producers

import (
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig/allocations"
)

// Each producer has written as many batches as a partition remembers.
func TestStatesCountTheMemoryOfProducers(t *testing.T) {
	for _, c := range []struct{ partitions, producers int }{{1, 10_000}, {1000, 10}, {5000, 1}} {
		states := make([]State, c.partitions)
		heap := allocations.Live(t)
		for p := range states {
			for i := range 5 * c.producers {
				sequence := int32(i / c.producers)
				states[p].Apply(&Batch{ProducerID: int64(i % c.producers), FirstSeq: sequence, LastSeq: sequence, First: ids.Offset(i), Last: ids.Offset(i)})
			}
		}
		heap.WantCounted(t, func() (bytes int) {
			for p := range states {
				bytes += states[p].Bytes()
			}
			return bytes
		})
	}
}

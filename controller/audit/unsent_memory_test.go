package audit

import (
	"testing"

	"github.com/gregorbroker/gregor/tests/rig/allocations"
)

func TestUnsentLinesCountTheirMemory(t *testing.T) {
	for _, length := range []int{300, 5000} {
		heap, u := allocations.Live(t), &unsentLines{}
		for range 2 * maxUnsentBytes / length {
			u.add(make([]byte, length), Chain{})
		}
		heap.WantCounted(t, func() int { return u.bytes })
	}
}

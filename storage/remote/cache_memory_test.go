package remote

import (
	"testing"

	"github.com/gregorbroker/gregor/tests/rig/allocations"
)

// The indexes of small segments are the entries with the most overhead.
func TestCacheCountsTheMemoryOfEntries(t *testing.T) {
	const size = 64
	heap, c := allocations.Live(t), newCache(1<<30)
	for i := range int64(10_000) {
		e := c.add(key{kind: offsetIndex, from: i}, size+entryOverhead)
		e.value, e.done = make([]byte, size), true
		c.unpin(e)
	}
	heap.WantCounted(t, func() int { return int(c.pinned + c.unpinned) })
}

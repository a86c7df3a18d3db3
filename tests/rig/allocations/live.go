package allocations

import (
	"runtime"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig/racetest"
)

// Heap is the size of the live heap, in bytes, before a test fills a table. The test must not be parallel.
type Heap int

// Live returns the size of the live heap.
func Live(t testing.TB) Heap {
	racetest.Skip(t, "it measures the heap")
	runtime.GC()
	runtime.GC() // the second collection empties the pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return Heap(m.HeapAlloc)
}

// Growth returns the bytes by which the live heap has grown.
func (before Heap) Growth(t testing.TB) int { return int(Live(t) - before) }

// noise is for buffers and queues that grow in steps, in bytes.
const noise = 48 << 10

// WantCounted compares the growth of the heap with the bytes that a table counts for its limit. A count that is too low
// lets the node run out of memory, and one that is too high refuses clients without need. The function must use the
// table, which keeps the table alive.
func (before Heap) WantCounted(t testing.TB, count func() int) {
	t.Helper()
	used := before.Growth(t)
	counted := count()
	t.Logf("%d bytes of the heap count as %d", used, counted)
	if counted+noise < used*9/10 || counted > used*3+noise {
		t.Errorf("the count is %d %% of the heap, want 90 to 300 %%", counted*100/max(used, 1))
	}
}

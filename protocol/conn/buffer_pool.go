package conn

import (
	"math/bits"
	"sync"

	"github.com/gregorbroker/gregor/internal/spare"
)

// block is memory for a request or a reply. Freed blocks are reused, so that large Produce requests
// cause no allocations and no page faults. There is one pool for each size class.
type block struct {
	mem   []byte
	class int8 // index of its pool, or spareClass; -1 = not reused
}

const (
	minClass = 10 // 1 KiB
	maxClass = 23 // 8 MiB
	// spareClass marks a larger block. Package spare reuses it, but does not keep its memory.
	spareClass = maxClass - minClass + 1
)

var pools [spareClass]sync.Pool

// takeBlock returns a block of n bytes with arbitrary content.
func takeBlock(n int) *block {
	class := max(bits.Len(uint(n-1)), minClass)
	if n <= 0 {
		class = minClass
	}
	if class > maxClass {
		return &block{mem: spare.Get(n), class: spareClass}
	}
	i := int8(class - minClass)
	if b, ok := pools[i].Get().(*block); ok {
		b.mem = b.mem[:n]
		return b
	}
	return &block{mem: make([]byte, n, 1<<class), class: i}
}

// free() returns the block to its pool. It does nothing if b is nil.
func (b *block) free() {
	if b == nil || b.class < 0 {
		return
	}
	b.mem = b.mem[:cap(b.mem)]
	poison(b.mem)
	if b.class == spareClass {
		spare.Put(b.mem)
		b.mem = nil // a finished call may still refer to b
		return
	}
	pools[b.class].Put(b)
}

// replace is called after data was appended to b.mem. The parameter mem is the result of this append.
// If the append has allocated a new array, replace frees b and returns a block that is not pooled.
// Otherwise, it returns b.
func (b *block) replace(mem []byte) *block {
	if cap(mem) == cap(b.mem) {
		b.mem = mem
		return b
	}
	b.free()
	return &block{mem: mem, class: -1}
}

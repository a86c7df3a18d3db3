// Package spare reuses buffers of several MiB, which cost as much to clear and to fault in as to fill.
//
// Unlike a sync.Pool, it refers to a buffer only weakly. The garbage collector frees an unused buffer as early as it
// would without this package, so a node with little memory keeps nothing.
package spare

import (
	"slices"
	"sync"
	"unsafe"
	"weak"
)

const (
	// step is the unit of a new buffer's capacity, so that the buffer also fits a slightly larger request.
	step = 1 << 20
	// maxBuffers bounds the search in Get.
	maxBuffers = 64
)

type buffer struct {
	first    weak.Pointer[byte]
	capacity int
}

var (
	mu     sync.Mutex
	unused []buffer // the oldest first
)

// Get returns n bytes with arbitrary content. Their capacity is less than n + max(n/2, 1 MiB).
func Get(n int) []byte {
	for {
		b, ok := take(n)
		if !ok {
			return make([]byte, n, (n+step-1)/step*step)
		}
		if first := b.first.Value(); first != nil {
			return unsafe.Slice(first, b.capacity)[:n]
		}
	}
}

// take removes the newest buffer that fits n bytes. The collector may have freed it.
func take(n int) (buffer, bool) {
	mu.Lock()
	defer mu.Unlock()
	for i, b := range slices.Backward(unused) {
		if n <= b.capacity && b.capacity < n+max(n/2, step) {
			unused = slices.Delete(unused, i, i+1)
			return b, true
		}
	}
	return buffer{}, false
}

// Put offers the whole capacity of b to later calls of Get. The caller must not use b afterwards.
func Put(b []byte) {
	offered := buffer{weak.Make(unsafe.SliceData(b)), cap(b)}
	mu.Lock()
	defer mu.Unlock()
	if len(unused) == maxBuffers {
		unused = slices.Delete(unused, 0, 1)
	}
	unused = append(unused, offered)
}

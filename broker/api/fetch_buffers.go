package api

import (
	"slices"
	"sync"

	"github.com/gregorbroker/gregor/broker/fetchsession"
	"github.com/gregorbroker/gregor/broker/replica"
)

// fetchBuffers is the memory that a follower's request needs for its partitions. Each follower reads every batch's
// partition twice, which would cause half of the garbage of a replicated write.
//
// Consumers get no such buffers: thousands of them may wait, and each would keep the capacity of a larger request.
type fetchBuffers struct {
	requested, changed []fetchsession.Partition
	reads              []read
	found              []partitionRead
	results            []fetchsession.Result
}

// maxBufferedPartitions limits a fetchBuffers to about 400 kB.
const maxBufferedPartitions = 512

var (
	followerBuffers = sync.Pool{New: func() any { return new(fetchBuffers) }}
	followerWakes   = sync.Pool{New: func() any { return new(replica.Wakes) }}
)

// reuse returns n zero elements. Unless they are too many, they overwrite the last result for this buffer.
func reuse[T any](buffer *[]T, n int) []T {
	if n > maxBufferedPartitions {
		return make([]T, n)
	}
	clear(*buffer)
	*buffer = slices.Grow((*buffer)[:0], n)[:n]
	return *buffer
}

// release returns the buffers to the pool. They must not keep deleted partitions in memory.
func (b *fetchBuffers) release() {
	reuse(&b.reads, 0)
	reuse(&b.found, 0)
	followerBuffers.Put(b)
}

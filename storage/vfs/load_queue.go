package vfs

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/internal/semaphore"
)

const (
	// queueTime is the time for which the loads may fill the disk's queue. Any other read waits behind them, such as that
	// of an append to a page that was evicted. It exceeds the latency of network disks, or their queue could not grow.
	queueTime = 25 * time.Millisecond
	// The bytes in the queue stay within these bounds. With half the maximum, a disk that needs 2 ms for a read would not
	// reach 1 GB/s.
	minQueuedBytes, maxQueuedBytes = 1 << 20, 2 * BlockBytes
	// The throughput is measured over sampleBytes, or over sampleTime on a slow disk. Less would mistake the burst that a
	// cgroup allows for a fast disk.
	sampleBytes = 8 << 20
	sampleTime  = 250 * time.Millisecond
)

// loadQueue limits what all loads together put into the queue of one disk, to what the disk delivers in queueTime.
type loadQueue struct {
	room  *semaphore.Weighted // maxQueuedBytes stands for the whole limit
	limit atomic.Int64        // bytes

	mu        sync.Mutex // guards the fields below; no I/O is done while mu is held
	running   int
	countedAt time.Time
	busy      time.Duration // of the current sample: the time in which any read was running
	bytes     int64         // of the current sample
}

func newLoadQueue() *loadQueue {
	q := &loadQueue{room: semaphore.New(maxQueuedBytes)}
	q.limit.Store(minQueuedBytes)
	return q
}

// stepBytes returns the size of one read while some loads share the disk. Only a fast disk gets whole blocks.
func (q *loadQueue) stepBytes(loads int64) int64 {
	limit := q.limit.Load()
	if limit == maxQueuedBytes {
		return BlockBytes
	}
	return min(max(limit/loads&^(readUnit-1), readUnit), BlockBytes)
}

// run calls read, which reads n bytes, when the queue has room for them.
func (q *loadQueue) run(n int64, read func()) {
	weight := min(n*maxQueuedBytes/q.limit.Load(), maxQueuedBytes)
	_ = q.room.Acquire(context.Background(), weight) // fails only if the context ends
	defer q.room.Release(weight)
	q.count(1, 0)
	read()
	q.count(-1, n)
}

// count records that a read has begun, or has ended with some bytes.
func (q *loadQueue) count(reads int, bytes int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	if q.running > 0 {
		q.busy += now.Sub(q.countedAt)
	}
	q.running, q.countedAt, q.bytes = q.running+reads, now, q.bytes+bytes
	if bytes > 0 && (q.bytes >= sampleBytes || q.busy >= sampleTime) {
		delivered := q.bytes * int64(queueTime) / int64(max(q.busy, 1))
		q.limit.Store(min(max(delivered, minQueuedBytes), maxQueuedBytes))
		q.busy, q.bytes = 0, 0
	}
}

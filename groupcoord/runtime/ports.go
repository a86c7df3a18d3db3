package runtime

import "github.com/gregorbroker/gregor/protocol/ids"

// Log is the log of one internal topic. One goroutine at a time calls its methods for a
// partition; different partitions are used concurrently.
type Log interface {
	// Append appends one record batch to the partition's local log and returns the offset after the batch.
	// It does not wait for the commit: when the batch is committed, Runtime.Committed is called. Append
	// fails, and appends nothing, if epoch is not the current leader epoch or if fewer replicas are in
	// sync than the topic demands. Append does not retain the batch.
	Append(partition int32, epoch ids.LeaderEpoch, batch []byte) (ids.Offset, error)
	// AppendMarker is like Append, for the control batch that ends a transaction. The log refuses
	// a marker that is fenced or late.
	AppendMarker(partition int32, epoch ids.LeaderEpoch, batch []byte, m *Marker) (ids.Offset, error)
	// Read returns whole batches. The first batch contains the given offset. If this offset is before the
	// start of the log, Read begins at the start of the log. If the given offset is the end of the log,
	// the result is empty. In all other cases Read returns at least one batch, and not much more than
	// maxBytes. The bytes are valid until the next Read of the same partition.
	Read(partition int32, from ids.Offset, maxBytes int) ([]byte, error)
	// Bounds returns the log's end offset and its high watermark.
	Bounds(partition int32) (end, highWatermark ids.Offset, err error)
	// MaxBatchBytes returns the largest batch that Append accepts (max.message.bytes).
	MaxBatchBytes(partition int32) int
}

// Clock is the time that shards use.
type Clock interface {
	// Now returns the time of the system clock, in milliseconds since 1970. This time can jump forward or
	// back, because the system clock can be adjusted.
	Now() int64
	// ExpiryTime returns the time by which stored state may be deleted. It is earlier than Now while the clocks of the nodes are in doubt.
	ExpiryTime() int64
	// Monotonic returns the milliseconds since a fixed time in the past. Adjustments of the system clock
	// do not change the result.
	Monotonic() int64
	// AfterFunc calls f on its own goroutine after the given delay in milliseconds. The returned function
	// cancels the call. It returns false if the call can no longer be cancelled.
	AfterFunc(delay int64, f func()) (stop func() bool)
}

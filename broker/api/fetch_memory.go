package api

import "time"

const (
	// waitingPartitionBytes is about the memory that a waiting fetch keeps for each of its partitions.
	waitingPartitionBytes = 512
	// freePartitions is the size up to which a fetch may always wait. It then needs less memory than its connection.
	freePartitions = 16
	// maxMemoryPause limits the delay for the records of a consumer whose fetch may not wait.
	maxMemoryPause = 500 * time.Millisecond
)

// reserveWait reports whether there is memory for the request to wait. If not, the request must be answered now. Its
// connection then pauses as for a quota, so that the next request waits in the socket. Followers may always wait.
func (f *fetchCall) reserveWait() bool {
	if f.h.waitMemory == nil || f.reserved.Size() > 0 || f.follower != nil || len(f.reads) <= freePartitions {
		return true
	}
	if f.h.waitMemory.TryTake(&f.reserved, f.c.Owner(), int64(len(f.reads))*waitingPartitionBytes) {
		return true
	}
	f.c.Throttle(min(time.Until(f.deadline), maxMemoryPause))
	return false
}

// releaseWait must be called before the reply, so that the client's next request finds the memory.
func (f *fetchCall) releaseWait() {
	if f.reserved.Size() > 0 {
		f.h.waitMemory.Release(&f.reserved)
	}
}

// dropPartitions frees the memory of a finished request, to which the lists of idle partitions still refer.
func (f *fetchCall) dropPartitions() {
	if f.buffers != nil {
		f.buffers.release()
	}
	f.reads, f.unused, f.session, f.buffers = nil, nil, nil, nil
}

package server

import (
	"os"
	"sync"
)

// Go collects garbage whenever the heap has doubled. A broker's live heap is about 15 MiB, so a busy one would collect
// many times per second, and each collection wakes and stops all threads. The runtime has no setting for a minimum
// heap goal. A ballast has that effect: it counts as live, and uses no memory because nothing touches it.

const (
	headroomPerThread = 16 << 20
	maxHeadroom       = 256 << 20
)

var (
	ballast     []byte
	ballastOnce sync.Once // a second ballast could get used pages, which Go would clear
)

// heapHeadroom returns the bytes of garbage that may accumulate beyond Go's default. With two threads, collections are
// cheap, so a small machine keeps its memory.
func heapHeadroom(threads int, memory int64) int64 {
	return min(int64(max(threads-2, 0))*headroomPerThread, memory/64, maxHeadroom)
}

// raiseHeapGoal adds the headroom to the heap goal of the process, unless GOGC is set. It returns the added bytes.
func raiseHeapGoal(threads int, memory int64) int {
	ballastOnce.Do(func() {
		if os.Getenv("GOGC") == "" {
			ballast = make([]byte, heapHeadroom(threads, memory))
		}
	})
	return len(ballast)
}

// lowerHeapGoal removes a headroom that is too large for a lowered memory limit, against which it counts.
func lowerHeapGoal(threads int, memory int64) {
	if int64(len(ballast)) > heapHeadroom(threads, memory) {
		ballast = nil
	}
}

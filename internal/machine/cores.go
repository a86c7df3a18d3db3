// Package machine describes the cores and the memory that this process may use. Every default that depends on them
// asks here.
//
// In a container, the threads of Go's runtime say little about the cores: with a CPU limit of 300 millicores it still
// runs two. When they have used up the limit, the kernel stops the whole process for the rest of a period of 100 ms.
package machine

import (
	"os"
	"runtime"
	"sync/atomic"
)

// Threads returns how many goroutines run at the same time (GOMAXPROCS). It is the measure for short work that a
// request waits for.
func Threads() int { return runtime.GOMAXPROCS(0) }

// Cores returns the CPU time that the process may use, in seconds per second. It reads files, because the limit of a
// running container can change.
func Cores() float64 { return min(float64(Threads()), CPULimit()) }

// PauseFactor returns how many times as long as it has worked a goroutine must pause, so that it leaves half of the
// CPU limit to requests. It is 0 without a limit, and with a limit of two cores or more. Like Cores, it reads files.
func PauseFactor() float64 { return pauseFactor(CPULimit()) }

func pauseFactor(limit float64) float64 { return max(2/limit-1, 0) }

// CPULimit returns the lowest CPU limit of the process's cgroup and its ancestors in cores, or +Inf. Like Cores, it
// reads files.
func CPULimit() float64 {
	group, _ := cpuGroup.get() // Go's runtime ignores such an error too
	return group.cpuLimit()
}

// ownGroup finds the cgroup of this process. It reads the mounts again only after the process was moved to another group.
type ownGroup struct {
	controller string
	latest     atomic.Pointer[foundGroup]
}

type foundGroup struct {
	names string // the content of /proc/self/cgroup
	group cgroup
	err   error
}

var cpuGroup, memoryGroup = ownGroup{controller: "cpu"}, ownGroup{controller: "memory"}

func (o *ownGroup) get() (cgroup, error) {
	root := os.DirFS("/")
	names, _ := readText(root, "proc/self/cgroup") // findCgroup returns the error
	found := o.latest.Load()
	if found == nil || found.names != names || found.err != nil {
		found = &foundGroup{names: names}
		found.group, found.err = findCgroup(root, o.controller)
		o.latest.Store(found)
	}
	return found.group, found.err
}

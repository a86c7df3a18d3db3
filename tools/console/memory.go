package console

import (
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// memoryLimit returns the bytes that Go may use. A node has set its limit; other processes get the same part of their cgroup.
func memoryLimit() int64 {
	limit := debug.SetMemoryLimit(-1)
	if cgroup, err := memlimit.FromCgroup(); err == nil {
		return int64(min(uint64(limit), cgroup/100*60))
	}
	return limit
}

// Package inprocess runs a node inside another program, for gregor.Start. It also has what the nodes of a cluster need
// there: a share of the process's memory and descriptors, a strict check of properties, the formatting of empty
// folders, and a bridge to log/slog.
package inprocess

import (
	"math"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"sync/atomic"

	"github.com/gregorbroker/gregor/internal/machine"
	"github.com/gregorbroker/gregor/node"
	"github.com/gregorbroker/gregor/storage/vfs"
)

const (
	// leastMemory is enough for requests of the default maximum size. So the requests that a node accepts do not
	// depend on how many tests run in parallel.
	leastMemory    = 512 << 20
	leastOpenFiles = 64
)

// nodes is the number of nodes in this process.
var nodes atomic.Int64

// Count adds n to the number of nodes that share the process; n is negative when they end.
func Count(n int) { nodes.Add(int64(n)) }

// Share sizes a node for its part of the process. The host program counts as one more node.
func Share(o *node.Options) error {
	parts := nodes.Load() + 1
	if files := vfs.MaxOpenFiles(); files > 0 {
		o.MaxOpenFiles = max(files/int(parts), leastOpenFiles)
	}
	goLimit := []metrics.Sample{{Name: "/gc/gomemlimit:bytes"}}
	metrics.Read(goLimit)
	memory := min(machineMemory(), int64(goLimit[0].Value.Uint64()))
	if memory == math.MaxInt64 {
		return nil
	}
	_, err := o.Config.FitInto(max(memory/parts, min(memory, leastMemory)))
	return err
}

// machineMemory returns the memory of the machine or the limit of the cgroup in bytes, math.MaxInt64 if neither is known.
var machineMemory = sync.OnceValue(func() int64 {
	memory, _ := machine.Memory() // a missing mount is no failure
	return memory
})

// Version returns the version of gregor's module in this program.
var Version = sync.OnceValue(func() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, m := range append([]*debug.Module{&info.Main}, info.Deps...) {
			if m.Path == "github.com/gregorbroker/gregor" && m.Version != "" {
				return m.Version
			}
		}
	}
	return "(devel)"
})

package server

import (
	"context"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/internal/machine"
	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/node"
	"github.com/gregorbroker/gregor/node/config"
)

const (
	// goSharePercent is the part of the node's memory that Go's runtime may use. The rest is for the program's code,
	// the sockets and the page cache, which also count for the limit of a cgroup.
	goSharePercent = 60
	// limitsPoll is the time between two reads of the limits. The kernel reports no change of an ancestor's limit.
	limitsPoll = 5 * time.Second
)

// givenGoLimit returns the value of GOMEMLIMIT, or math.MaxInt64. Its first call precedes each change of Go's limit.
var givenGoLimit = sync.OnceValue(func() int64 { return debug.SetMemoryLimit(-1) })

// fitIntoMachine sizes the node, Go's threads, its memory limit and its heap goal for the memory and the cores that the
// process may use.
func fitIntoMachine(cfg *config.Node, log *zap.Logger) error {
	available, unreadable := machine.Memory()
	if unreadable != nil {
		log.Info("Cannot read the memory limit of the cgroup; if it has one, set GOMEMLIMIT to 60 % of it",
			zap.Error(unreadable))
	}
	memory := limitGoMemory(available)
	limitThreads(machine.CPULimit())
	cores, threads := machine.Cores(), machine.Threads()
	cfg.FitCores(cores, memory)
	if headroom := raiseHeapGoal(threads, memory); headroom > 0 || cores < float64(threads) {
		log.Info("The node is sized for the available cores", zap.Float64("cores", cores), zap.Int("threads", threads),
			zap.Int("heap_headroom_mib", headroom>>20))
	}
	if memory == math.MaxInt64 {
		return nil
	}
	lowered, err := cfg.FitInto(memory)
	if len(lowered) > 0 {
		log.Info("Buffers are sized for the available memory", zap.Int64("memory_mib", memory>>20), zap.Int("cpus", threads), zap.Strings("lowered", lowered))
	}
	return err
}

// limitGoMemory gives Go its share of the available bytes, unless GOMEMLIMIT is set. It returns the node's memory.
func limitGoMemory(available int64) (memory int64) {
	if given := givenGoLimit(); given < math.MaxInt64/100 {
		return min(available, given*100/goSharePercent)
	}
	if available < math.MaxInt64 {
		debug.SetMemoryLimit(available / 100 * goSharePercent)
	}
	return available
}

// limitThreads applies Go's rule for a CPU limit, unless GOMAXPROCS is set. Go itself reads only the limit of the
// process's own cgroup, and not that of an ancestor such as a slice of systemd.
func limitThreads(cores float64) {
	if os.Getenv("GOMAXPROCS") != "" {
		return
	}
	runtime.SetDefaultGOMAXPROCS()
	if threads := threadsUnder(cores, machine.Threads()); threads < machine.Threads() { // setting it ends Go's own updates
		runtime.GOMAXPROCS(threads)
	}
}

func threadsUnder(cores float64, available int) int {
	return int(min(max(math.Ceil(cores), 2), float64(available)))
}

// followLimits sizes a running node again whenever a limit of its cgroup changes, until ctx ends.
func followLimits(ctx context.Context, n node.Running, sizedFor int64, log *zap.Logger) {
	cores := math.NaN() // the limit may have changed during the start
	for sleep.For(ctx, limitsPoll) {
		if now := machine.CPULimit(); now != cores {
			cores = now
			limitThreads(cores)
		}
		available, err := machine.Memory()
		if err != nil { // a lack of file descriptors must not look like a raised limit
			continue
		}
		memory := limitGoMemory(available)
		if memory == sizedFor || memory == math.MaxInt64 {
			continue
		}
		sizedFor = memory
		lowerHeapGoal(machine.Threads(), memory)
		n.FitInto(memory)
		log.Info("The memory limit has changed, and the budgets of requests, responses and client state follow it. "+
			"The largest request and the other buffers follow at the next start", zap.Int64("memory_mib", memory>>20))
	}
}

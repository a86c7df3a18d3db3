package server

import (
	"math"
	"runtime/debug"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/internal/machine"
	"github.com/gregorbroker/gregor/node/config"
)

// goSharePercent is the part of the node's memory that Go's runtime may use. The rest is for the program's code,
// the sockets and the page cache, which also count for the limit of a cgroup.
const goSharePercent = 60

// fitIntoMachine sizes the node, Go's memory limit and its heap goal for the memory and the cores that the process may
// use.
func fitIntoMachine(cfg *config.Node, log *zap.Logger) error {
	memory, unmounted := machine.Memory()
	if unmounted != nil {
		log.Info("Cannot read the memory limit of the cgroup; if it has one, set GOMEMLIMIT to 60 % of it",
			zap.Error(unmounted))
	}
	if goLimit := debug.SetMemoryLimit(-1); goLimit < math.MaxInt64/100 { // GOMEMLIMIT is set
		memory = min(memory, goLimit*100/goSharePercent)
	} else if memory < math.MaxInt64 {
		debug.SetMemoryLimit(memory / 100 * goSharePercent)
	}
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
		log.Info("Buffers are sized for the available memory", zap.Int64("memoryMiB", memory>>20), zap.Int("cpus", threads), zap.Strings("lowered", lowered))
	}
	return err
}

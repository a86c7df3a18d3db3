package console

import (
	"runtime/debug"

	"github.com/gregorbroker/gregor/internal/machine"
)

// memoryLimit returns the bytes that Go may use. A node has set its limit; other processes get the same part of their memory.
func memoryLimit() int64 {
	memory, _ := machine.Memory() // after an error, it is that of the machine
	return min(debug.SetMemoryLimit(-1), memory/100*60)
}

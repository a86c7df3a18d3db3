package vfs

import (
	"maps"
	"math/rand/v2"
	"slices"
)

// WriteBack makes the data of each file and the names in each directory durable with probability p, as a kernel does in
// the background. CrashClone can bring back only what has reached the disk. Without WriteBack, a file that was never
// synced is empty after a power cut, and never has the tail that an unsynced truncation has removed.
func (m *Mem) WriteBack(p float64, rnd *rand.Rand) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.root.writeBack(p, rnd)
}

func (n *memNode) writeBack(p float64, rnd *rand.Rand) {
	isWritten := rnd.Float64() < p
	switch {
	case isWritten && n.isDir:
		n.diskNames = maps.Clone(n.names)
	case isWritten:
		n.syncData()
	}
	for _, name := range slices.Sorted(maps.Keys(n.names)) { // the order must not depend on the map
		n.names[name].writeBack(p, rnd)
	}
}

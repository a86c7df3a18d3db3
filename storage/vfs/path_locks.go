package vfs

import (
	"os"
	"slices"
	"strings"
	"sync"
)

// pathLocks orders the operations on a path, on the folders above it and on the files below it. Operations on other
// paths do not wait for them.
type pathLocks struct {
	mu    sync.Mutex
	queue []*pathLock // held and wanted locks; each waits only for earlier ones
}

type pathLock struct {
	paths []string
	// running is locked until the operation ends. Unlike a channel, it works between the bubbles that share OS.
	running sync.RWMutex
}

// with runs op with the lock of some clean paths. op must not sleep or call `with`.
func (p *pathLocks) with(op func() error, paths ...string) error {
	own := &pathLock{paths: paths}
	own.running.Lock()
	defer p.release(own)
	for _, earlier := range p.enqueue(own) {
		earlier.running.RLock()
		defer earlier.running.RUnlock()
	}
	return op()
}

func (p *pathLocks) enqueue(own *pathLock) (conflicts []*pathLock) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, earlier := range p.queue {
		if slices.ContainsFunc(own.paths, earlier.overlaps) {
			conflicts = append(conflicts, earlier)
		}
	}
	p.queue = append(p.queue, own)
	return conflicts
}

func (p *pathLocks) release(own *pathLock) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.queue = slices.DeleteFunc(p.queue, func(l *pathLock) bool { return l == own })
	own.running.Unlock()
}

func (l *pathLock) overlaps(path string) bool {
	return slices.ContainsFunc(l.paths, func(own string) bool { return isWithin(path, own) || isWithin(own, path) })
}

// isWithin reports whether a path is equal to `top` or below it.
func isWithin(path, top string) bool {
	rest, ok := strings.CutPrefix(path, top)
	return ok && (rest == "" || os.IsPathSeparator(rest[0]))
}

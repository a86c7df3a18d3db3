package vfs

import (
	"maps"
	"path/filepath"
	"slices"
	"sync"
)

// pathIndex stores the clean paths of the open files that were not removed. It does no I/O.
type pathIndex struct {
	mu     sync.Mutex
	paths  map[*movableFile]string
	within map[string]fileSet // lists each file under its path, and under each folder above it
}

type fileSet map[*movableFile]struct{}

func newPathIndex() *pathIndex {
	return &pathIndex{paths: map[*movableFile]string{}, within: map[string]fileSet{}}
}

// pathOf returns "" for a file that was closed or removed.
func (x *pathIndex) pathOf(f *movableFile) string {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.paths[f]
}

// below returns the files that have a path, or are inside it.
func (x *pathIndex) below(path string) []*movableFile {
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.Collect(maps.Keys(x.within[path]))
}

// at returns the files that have exactly this path.
func (x *pathIndex) at(path string) []*movableFile {
	return slices.DeleteFunc(x.below(path), func(f *movableFile) bool { return x.pathOf(f) != path })
}

func (x *pathIndex) add(f *movableFile, path string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.addLocked(f, path)
}

func (x *pathIndex) drop(files ...*movableFile) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, f := range files {
		x.dropLocked(f)
	}
}

// move records the rename of a file or folder.
func (x *pathIndex) move(from, to string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, f := range slices.Collect(maps.Keys(x.within[from])) {
		path := to + x.paths[f][len(from):]
		x.dropLocked(f)
		x.addLocked(f, path)
	}
}

func (x *pathIndex) addLocked(f *movableFile, path string) {
	x.paths[f] = path
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if x.within[path] == nil {
			x.within[path] = fileSet{}
		}
		x.within[path][f] = struct{}{}
	}
}

func (x *pathIndex) dropLocked(f *movableFile) {
	for path := x.paths[f]; path != filepath.Dir(path); path = filepath.Dir(path) {
		delete(x.within[path], f)
		if len(x.within[path]) == 0 {
			delete(x.within, path)
		}
	}
	delete(x.paths, f)
}

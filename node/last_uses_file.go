package node

import (
	"errors"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/broker/lastuse"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/vfs"
)

const (
	maxLastUsesBytes = 1 << 30
	// loadUsesWait limits the delay of a start by a disk that has just begun to hang.
	loadUsesWait = 10 * time.Second
)

// lastUsesFile stores the snapshots of a lastuse.Table in one of the log directories. A failure only causes a gap.
type lastUsesFile struct {
	fs   vfs.FS
	logs *logdir.Set
	log  *zap.Logger

	saving    sync.WaitGroup
	isSaving  atomic.Bool
	hasFailed bool // the last save; only the goroutine that saves uses it
}

// load returns the newest snapshot in the directories, or nil.
func (f *lastUsesFile) load() (newest *lastuse.Snapshot) {
	dirs := f.logs.OnlineDirs()
	found := make(chan *lastuse.Snapshot, len(dirs))
	for _, d := range dirs {
		go func() { found <- f.read(filepath.Join(d.Path, privatefile.LastUses)) }()
	}
	timeout := time.NewTimer(loadUsesWait)
	defer timeout.Stop()
	for range dirs {
		select {
		case s := <-found:
			if s != nil && (newest == nil || s.Offset > newest.Offset) {
				newest = s
			}
		case <-timeout.C:
			return newest
		}
	}
	return newest
}

func (f *lastUsesFile) read(name string) (s *lastuse.Snapshot) {
	data, err := vfs.ReadFile(f.fs, name, maxLastUsesBytes)
	if err == nil {
		s, err = lastuse.Decode(data)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.log.Warn("Cannot read who has used the topics, so the broker observes them from now on", zap.String("file", name), zap.Error(err))
	}
	return s
}

// saveInBackground does nothing while the previous save waits for its disk.
func (f *lastUsesFile) saveInBackground(s *lastuse.Snapshot) {
	if f.isSaving.CompareAndSwap(false, true) {
		f.saving.Go(func() {
			defer f.isSaving.Store(false)
			f.save(s)
		})
	}
}

// close waits for a save in the background, and then saves the last snapshot, which may be nil.
func (f *lastUsesFile) close(last *lastuse.Snapshot) {
	f.saving.Wait()
	if last != nil {
		f.save(last)
	}
}

// save uses the first directory that works.
func (f *lastUsesFile) save(s *lastuse.Snapshot) {
	data, err := s.Encode(), errors.New("no log directory answers")
	for _, d := range f.logs.OnlineDirs() {
		if err != nil && !d.Stalled() {
			err = d.ReplaceFile(privatefile.LastUses, data)
		}
	}
	if err != nil && !f.hasFailed {
		f.log.Warn("Cannot save who has used the topics, so a restart would forget the latest uses", zap.Error(err))
	}
	f.hasFailed = err != nil
}

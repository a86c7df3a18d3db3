package logdir

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
	"github.com/gregorbroker/gregor/storage/partlog"
)

const (
	// strayCheckMs is the time between two checks of which stray directories the operator has deleted.
	strayCheckMs = 10_000
	// strayBudgetMs is the time that one MeasureStrays may spend on the new stray directories of a log directory.
	strayBudgetMs = 100
)

// strayList has the stray directories of a log directory. Their files do not change, so each is measured once.
type strayList struct {
	mu         bubble.Mutex
	unmeasured []string // paths
	sum        Strays
	replicas   []StrayReplica // measured, and not yet taken

	committed sync.Map // StrayReplica.Committed by path, until the directory is measured

	// Only the periodic work of the log directory uses these.
	measured []stray
	checked  int64 // ms
}

type stray struct {
	path  string
	bytes int64
}

func (l *strayList) add(path string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unmeasured = append(l.unmeasured, path)
}

// setAside calls a function that may move or copy records to a new stray, whose path it gets from newPath. It returns
// that path.
func (d *Dir) setAside(tp ids.TopicPartition, write func(newPath func() string) error) (path string, err error) {
	err = write(func() string {
		path = d.newPath(tp, retired.StraySuffix)
		return path
	})
	if path != "" {
		if _, missing := d.fs.Stat(path); missing == nil {
			d.retired.strays.add(path)
		}
	}
	return path, err
}

// openLog opens a log, and adds what its recovery sets aside to the strays.
func (d *Dir) openLog(o partlog.Options) (l *partlog.Log, err error) {
	_, err = d.setAside(o.TP, func(newPath func() string) error {
		o.SetAside = newPath
		l, err = partlog.Open(o)
		return err
	})
	return l, err
}

// CopyAside is partlog.Log.CopyAside to a new stray, whose path it returns.
func (d *Dir) CopyAside(l *partlog.Log, from ids.Offset) (string, error) {
	return d.setAside(l.TP(), func(newPath func() string) error { return l.CopyAside(from, newPath()) })
}

// TruncateAside is partlog.Log.TruncateAside with a new stray.
func (d *Dir) TruncateAside(l *partlog.Log, to ids.Offset) error {
	_, err := d.setAside(l.TP(), func(newPath func() string) error { return l.TruncateAside(to, newPath()) })
	return err
}

// Strays returns the result of the latest MeasureStrays. It does no I/O.
func (d *Dir) Strays() Strays {
	d.retired.strays.mu.Lock()
	defer d.retired.strays.mu.Unlock()
	return d.retired.strays.sum
}

// MeasureStrays measures new stray directories and warns of them, and forgets those that were deleted. The goroutine
// that calls Tick must call it, with the current time in ms.
func (g *Register) MeasureStrays(now int64) {
	dirs := slices.DeleteFunc(g.s.OnlineDirs(), func(d *Dir) bool {
		d.retired.strays.mu.Lock()
		defer d.retired.strays.mu.Unlock()
		return d.retired.strays.sum.Folders+len(d.retired.strays.unmeasured) == 0
	})
	g.s.eachWorking(dirs, func(d *Dir) { g.measureStraysIn(d, now) })
}

func (g *Register) measureStraysIn(d *Dir, now int64) {
	env := g.s.o.Env
	l := &d.retired.strays
	l.mu.Lock()
	queued := l.unmeasured // others only append
	l.mu.Unlock()
	done := 0
	for until := env.Clock() + strayBudgetMs; done < len(queued) && env.Clock() <= until; done++ {
		d.measureStray(queued[done])
	}
	if max(now-l.checked, l.checked-now) >= strayCheckMs { // it is also due if the clock was set back
		l.checked = now
		l.measured = slices.DeleteFunc(l.measured, func(x stray) bool {
			_, err := d.fs.Stat(x.path)
			return errors.Is(err, fs.ErrNotExist)
		})
	}
	sum := Strays{Folders: len(l.measured)}
	for _, x := range l.measured {
		sum.Bytes += x.bytes
		sum.Latest = x.path
	}
	l.mu.Lock()
	l.unmeasured, l.sum = l.unmeasured[done:], sum
	l.mu.Unlock()
	if done > 0 && done == len(queued) && sum.Folders > 0 && env.Warn != nil {
		env.Warn(ids.TopicPartition{}, "a log directory has stray directories, which use space and are not served: "+
			"if no records are missing in their topics, delete the directories that end in -stray; the broker may keep running",
			fmt.Errorf("%s: directories: %d, bytes: %d", d.Path, sum.Folders, sum.Bytes))
	}
}

// measureStray counts a new stray if it may have records, and queues it for the comparison with the leader. A stray without
// records is deleted, unless it has a topic id: a recovery of the quorum may still adopt it, with its offsets and remote segments.
func (d *Dir) measureStray(path string) {
	l := &d.retired.strays
	topic, err := partlog.ReadMetadata(d.fs, path)
	switch {
	case d.mayHaveRecords(path):
		l.measured = append(l.measured, stray{path, d.sizeOf(path)})
	case err == nil && topic.IsZero():
		_ = deletion.RemoveAll(d.fs, path, deletion.NoRecords) // the next start tries again
		return
	}
	if err == nil {
		d.noteStrayReplica(path, topic)
	}
}

// sizeOf returns the bytes of the files in a directory. It leaves out what it cannot read: an error in unused files
// is no reason to take the log directory offline.
func (d *Dir) sizeOf(path string) (bytes int64) {
	entries, _ := d.fs.ReadDir(path)
	for _, e := range entries {
		if info, err := d.fs.Stat(path + "/" + e.Name); err == nil && !info.IsDir {
			bytes += info.Size
		}
	}
	return bytes
}

// Strays counts the stray directories in a log directory that may have records.
type Strays = extensions.Strays

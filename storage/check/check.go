// Package check verifies data directories while no server uses them. It reads every file of every
// partition, reports what is wrong and where, and changes nothing.
//
// Dirs locks the directories, reads their identity and checkpoints, finds the partitions and checks
// each. Then it compares the partitions and directories with each other. A partition is read once,
// from the first batch to the last (walk.go). Every batch is checked for:
//   - its size, magic, CRC and records, and that offsets and leader epochs do not
//     decrease;
//   - the entries of the offset and time index that point to it (index.go);
//   - its epoch in the leader-epoch checkpoint;
//   - its effect on the producer state, which is replayed from the first batch and
//     compared with the snapshots and transaction indexes (replay.go).
//
// A Finding names the file and the byte. It is repairable if the next start repairs it without losing
// a flushed record: a torn tail, a missing or incomplete index, entries for unflushed records, or a checkpoint entry of a deleted
// topic.
//
// A check needs little memory: it never keeps more than one batch, the indexes of one segment, the
// producers of one partition, and the journal that a crash has left.
package check

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strconv"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/journal"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Finding describes a problem.
type Finding struct {
	Path       string
	Pos        int64 // byte in the file, or -1
	Problem    string
	Repairable bool // the next start repairs it without losing a flushed record
	SetAside   bool // it concerns a stray folder, which no server reads, repairs or deletes
}

func (f Finding) String() string {
	where := f.Path
	if f.Pos >= 0 {
		where += ":" + strconv.FormatInt(f.Pos, 10)
	}
	if f.Repairable {
		return where + ": " + f.Problem + " (repaired by the next start)"
	}
	if f.SetAside {
		return where + ": " + f.Problem + " (set aside)"
	}
	return where + ": " + f.Problem
}

// Totals counts what was read.
type Totals struct {
	Partitions, Segments, Batches int
	Records, Bytes                int64
}

// ErrInUse is returned if a server uses the directory: its files would change during the
// check.
var ErrInUse = errors.New("the directory is in use: stop the server that uses it, or check a copy")

// ErrLockUnknown is returned if this user cannot open the lock file. A server of another user may then
// be running.
var ErrLockUnknown = errors.New("a server may be using the directory: ask as the user that owns it, or check a copy")

// maxFile is the size limit of a file that is read whole, in bytes.
const maxFile = 1 << 30

// Options are the options of Dirs.
type Options struct {
	// Progress is called with the number of bytes read from a segment. May be nil.
	Progress func(bytes int64)
}

// Dirs verifies the data directories of a node and calls report for every problem. The
// error is ErrInUse, ErrLockUnknown or an I/O error.
func Dirs(fsys vfs.FS, dirs []string, o Options, report func(Finding)) (Totals, error) {
	view := journal.NewView(fsys)
	c := &checker{fs: view, view: view, o: o, report: report, metas: map[string]logdir.MetaProperties{},
		seen: map[ids.TopicPartition]string{}, topics: map[string]topicAt{}, byID: map[ids.TopicID]topicAt{}}
	for _, dir := range dirs {
		if err := c.dir(filepath.Clean(dir)); err != nil {
			return c.total, err
		}
	}
	return c.total, nil
}

// checker is the state of a check.
type checker struct {
	fs     vfs.FS
	view   *journal.View // the same as fs
	o      Options
	report func(Finding)
	total  Totals

	metas  map[string]logdir.MetaProperties // by directory
	order  []string                         // the keys of the map metas, in the order in which they were added
	seen   map[ids.TopicPartition]string    // the directory of each partition
	topics map[string]topicAt               // the id of each topic
	byID   map[ids.TopicID]topicAt
}

type topicAt struct {
	name string
	id   ids.TopicID
	path string // the partition.metadata that was read first
}

func (c *checker) find(path string, pos int64, format string, args ...any) {
	c.report(Finding{path, pos, fmt.Sprintf(format, args...), false, false})
}

func (c *checker) repairable(path string, pos int64, format string, args ...any) {
	c.report(Finding{path, pos, fmt.Sprintf(format, args...), true, false})
}

// lock prevents a server from starting during the check. It creates no lock file: if a directory has
// none, no server has ever used it. On a read-only file system no server can run, so no lock is
// needed. If this user has no permission to write, a server of another user may be running, and lock
// returns ErrLockUnknown.
func (c *checker) lock(dir string) (io.Closer, error) {
	name := dir + "/" + logdir.LockFile
	if _, err := c.fs.Stat(name); err != nil {
		return io.NopCloser(nil), nil //nolint:nilerr // there is nobody to exclude
	}
	l, err := c.fs.Lock(name)
	switch {
	case errors.Is(err, vfs.ErrLocked):
		return nil, fmt.Errorf("%s: %w", dir, ErrInUse)
	case err != nil && readOnly(err):
		return io.NopCloser(nil), nil
	case errors.Is(err, fs.ErrPermission):
		return nil, fmt.Errorf("%w: %w", err, ErrLockUnknown)
	}
	return l, err
}

// dir verifies one data directory.
func (c *checker) dir(dir string) error {
	names, err := c.fs.ReadDir(dir)
	if err != nil {
		return err
	}
	lock, err := c.lock(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := c.journal(dir); err != nil {
		return err
	}
	f := c.ownFiles(dir, names)
	for _, e := range names {
		if err := c.entry(dir, e, f); err != nil {
			return err
		}
	}
	f.leftOver()
	return nil
}

// journal reports what a crash has left in the journal. The other checks see the segments with its records.
func (c *checker) journal(dir string) error {
	pending, err := c.view.Pending(dir)
	if err != nil {
		return err
	}
	for _, damage := range pending.Damage {
		c.find(dir, -1, "%v: the latest records of some partitions may be lost, unless other replicas have them", damage)
	}
	if pending.Bytes > 0 {
		c.repairable(dir, -1, "the journal has %d bytes of records that are not yet in their segments: start gregor "+
			"and stop it cleanly before you move partitions by hand, or start another server here", pending.Bytes)
	}
	return nil
}

// entry verifies one entry of a data directory.
func (c *checker) entry(dir string, e vfs.Entry, own *ownFiles) error {
	full := dir + "/" + e.Name
	if !e.IsDir {
		if !own.mayHaveFile(e.Name) {
			c.find(full, -1, "a stray file: no server makes or reads it here")
		}
		return nil
	}
	tp, state, ok := retired.ParseName(e.Name)
	if ok && state != "" {
		own.renamed[tp] = true
	}
	switch {
	case !ok:
		c.find(full, -1, "a stray directory: its name is not that of a partition")
		return nil
	case state == retired.DeleteSuffix:
		return nil // the broker removes this directory, or recovers it for gregor topic undelete
	case state == retired.FutureSuffix || state == retired.StraySuffix:
		return c.unusedDir(full, tp, state == retired.StraySuffix)
	}
	if other, ok := c.seen[tp]; ok {
		c.find(full, -1, "the partition lies in %s too: Apache Kafka does not start with both, gregor takes the one that the metadata names and sets the other aside; move one of them away", other)
	}
	c.seen[tp] = dir
	return c.partition(full, tp, own.take(tp))
}

// unusedDir verifies a directory that is not in use: an unfinished copy of a partition that moves, or
// a stray. None of its problems counts as damage.
func (c *checker) unusedDir(dir string, tp ids.TopicPartition, stray bool) error {
	tell := c.report
	defer func() { c.report = tell }()
	c.report = func(f Finding) {
		f.Repairable, f.SetAside = !stray, stray
		tell(f)
	}
	if stray {
		c.find(dir, -1, "it may have the last copy of records: 'gregor dump --records' prints them; delete the directory if the topic has them all")
	}
	return c.partition(dir, tp, checkpointEntries{stray: stray})
}

// read returns the contents of a small file. It reports errors, and returns false if the
// file is missing or unreadable.
func (c *checker) read(name string) ([]byte, bool) {
	b, err := vfs.ReadFile(c.fs, name, maxFile)
	if err == nil {
		return b, true
	}
	if !errors.Is(err, fs.ErrNotExist) {
		c.find(name, -1, "cannot be read: %v", err)
	}
	return nil, false
}

package logdir

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/internal/workstate"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/journal"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Set holds the data directories of a broker.
type Set struct {
	Retired Register
	Names   FolderNames
	// Holds may be set before the first Tick.
	Holds Holds

	o    Options
	dirs []*Dir

	mu bubble.Mutex
	partitionMaps
	// secondDirs holds the second directory of partitions that exist in two directories. This happens when
	// a process is killed between the two renames of a move (Promote).
	secondDirs map[ids.TopicPartition]*Dir
	futures    map[ids.TopicPartition]*future
	preferred  map[ids.TopicPartition]*Dir // where to create partitions that do not exist yet
	saved      int64                       // ms, when recovery points were saved last
	// deleted holds the partitions that were deleted since the high watermarks of their directory were
	// saved. The checkpoint file still has their high watermarks, which must not apply to a new partition
	// of the same name.
	deleted  map[ids.TopicPartition]*Dir
	vanished map[ids.TopicPartition]defects.Defect // see TakeVanished
	opened   bool                                  // set at the end of Open: from then on failures are reported

	keptClosed sync.Map // the names of the topics that were passed to KeepClosed

	inUse            logsInUse
	descriptors      *vfs.Descriptors
	shortageReported atomic.Int64 // ms, when a lack of space or file descriptors was reported last
	damageReported   atomic.Int64 // the same for damaged or missing records

	ticking sync.Map // has each *partlog.Log whose Tick runs on another goroutine
}

type entry struct {
	log *partlog.Log
	dir *Dir
}

// Dir is one data directory.
type Dir struct {
	// Retention and Flushes follow the periodic work on the logs. Flushes includes the rolls by time.
	Retention, Flushes workstate.Tracker

	Path string
	Meta MetaProperties
	// Journal makes small appends durable. Its owner commits it, and calls its checkpoints.
	Journal *journal.Journal

	fs     *vfs.Pool
	lock   io.Closer
	random io.Reader // Options.Random
	clean  bool
	epoch  int64       // broker epoch of the last clean shutdown, -1 if unknown
	dirty  atomic.Bool // a partition could not be closed cleanly, so no clean-shutdown file is written

	unsaved       bool  // recovery points may have changed since they were saved; guarded by Set.mu
	retained      int64 // ms, when retention ran last
	savedTogether int64 // ms, when Tick last saved all idle logs together
	busy          busyPass
	space         partlog.DiskSpace
	lastSpace     atomic.Pointer[spaceSample]
	retired       retiredFolders
	cordoned      atomic.Bool
	partitions    atomic.Int64 // number of partitions, including copies

	recovered      journal.Recovery
	replayed       sync.Map             // the folders that the replay of the journal has synced one by one, until they are opened
	renamedAtStart []ids.TopicPartition // the partitions of folders with a suffix, until Open returns

	ignoresCase bool
	claims      map[ids.TopicPartition]*claim // by the name in lower case, if ignoresCase is set; guarded by Set.mu

	hooks hooks

	watched *vfs.Watched   // the file system below fs
	working bubble.Mutex   // held during the periodic work of eachWorking
	ticks   sync.WaitGroup // the calls of a log's Tick that tickLog has left running

	failMu bubble.Mutex
	failed error

	checkpointMu bubble.Mutex
	// Entries of the checkpoint files, for partitions that are not open.
	recovery, starts Offsets
	listsRemoved     atomic.Bool // see unlistRemoved
	savesWatermarks  bool        // the file may just be getting lines that Set.watermark lacks; guarded by Set.mu
	// lines are those of the last checkpoint of high watermarks. They are only worth memory that the collector has not claimed yet.
	lines weak.Pointer[watermarkLines]

	cleanerMu bubble.Mutex
	cleaned   Offsets // nil until the file is read
}

// hooks holds the functions for a directory's logs. All these logs share the same functions, because
// separate closures would take a tenth of the memory that an idle log needs.
type hooks struct {
	lowered   func() error
	truncated func(ids.TopicPartition, ids.Offset) error
	failed    func(error)
	woken     func(*partlog.Log)
}

func (s *Set) hooksOf(d *Dir) hooks {
	return hooks{
		lowered:   func() error { return s.checkpointRecovery(d) },
		truncated: d.lowerCleaner,
		failed: func(err error) {
			if ioFailure(err) {
				s.FailDir(d, err)
			}
		},
		woken: func(l *partlog.Log) { s.inUse.add(l, d) },
	}
}

// defaultParallel does not depend on the number of CPUs: opening and closing mostly wait for the disk, which combines syncs.
const defaultParallel = 32

// Open locks the directories and reads their files. A directory with an I/O error is reported and is
// offline from the start. Open fails if all directories have an I/O error, or if any directory is
// locked, unformatted or foreign.
func Open(o Options) (*Set, error) {
	if o.Random == nil {
		o.Random = rand.Reader
	}
	if o.Parallel <= 0 {
		o.Parallel = defaultParallel
	}
	if o.RetentionIntervalMs <= 0 {
		o.RetentionIntervalMs = defaultRetentionIntervalMs
	}
	if o.RecoveryIntervalMs <= 0 {
		o.RecoveryIntervalMs = 60 * 1000
	}
	s := &Set{
		o: o, partitionMaps: newPartitionMaps(), secondDirs: map[ids.TopicPartition]*Dir{},
		futures: map[ids.TopicPartition]*future{}, preferred: map[ids.TopicPartition]*Dir{}, deleted: map[ids.TopicPartition]*Dir{},
		descriptors: vfs.NewDescriptors(o.MaxOpenLogs), saved: o.Env.Clock(),
		vanished: map[ids.TopicPartition]defects.Defect{},
	}
	s.Retired.init(s)
	s.Names.s = s
	for _, p := range o.Dirs {
		watched := vfs.Watch(o.FS)
		d := &Dir{Path: filepath.Clean(p), random: o.Random, watched: watched, retained: o.Env.Clock(), busy: busyPass{began: o.Env.Clock()}}
		d.hooks = s.hooksOf(d)
		d.space.Reclaim = func(bytes int) {
			if s.Retired.Waiting.reclaim(d, bytes) {
				s.watchSpace(d)
			}
		}
		s.dirs = append(s.dirs, d)
		err := d.awaitAnswer(o.HangTimeout)
		if err == nil {
			d.fs = vfs.NewPool(watched, d.Path, s.descriptors)
			d.fs.LimitOldPages(max(o.OldPageBytes/int64(len(o.Dirs)), minOldPageBytes))
			err = s.openDir(d)
		} else {
			d.fs = vfs.NewPool(withoutVolume{watched}, d.Path, s.descriptors)
		}
		var diskBytes int64
		if err == nil {
			_, diskBytes, _ = d.Space() // watchSpace reports an error
		}
		d.Journal = s.newJournal(d, diskBytes)
		if refused(err) {
			s.unlock()
			return nil, err
		}
		if err != nil {
			d.Journal.Close() // its files may have records that are not replayed
			s.FailDir(d, err)
		}
	}
	for _, d := range s.OnlineDirs() {
		s.Retired.Waiting.reclaim(d, 0)
		s.watchSpace(d)
		if d.SpaceLevel() != partlog.SpaceForNone { // otherwise the metadata log may need the last blocks
			d.Journal.Checkpoint(func(time.Duration) bool { return true }) // creates its files
		}
	}
	if len(s.OnlineDirs()) == 0 {
		s.unlock()
		return nil, fmt.Errorf("%w: %w", ErrOffline, s.firstFailure())
	}
	s.findVanished()
	s.opened = true
	return s, nil
}

// refused reports whether err is a configuration error, and not an I/O error.
func refused(err error) bool {
	return errors.Is(err, vfs.ErrLocked) || errors.Is(err, ErrUnformatted) || errors.Is(err, ErrForeign) || errors.Is(err, ErrMeta)
}

func (s *Set) firstFailure() error {
	for _, d := range s.dirs {
		if err := d.Err(); err != nil {
			return err
		}
	}
	return nil
}

func (s *Set) unlock() {
	for _, d := range s.dirs {
		d.Journal.Close()
		d.fs.Close()
		if d.lock != nil {
			d.lock.Close()
			d.lock = nil
		}
	}
}

func (s *Set) openDir(d *Dir) error {
	var err error
	if d.Meta, err = ReadMeta(d.fs, d.Path); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s: %w", d.Path, ErrUnformatted)
		}
		return err
	}
	if err := s.checkOwner(d); err != nil {
		return err
	}
	if d.lock, err = d.fs.Lock(d.Path + "/" + LockFile); err != nil {
		return fmt.Errorf("%s is in use by another process: %w", d.Path, err)
	}
	if d.Meta.DirectoryID.IsZero() && d.Meta.Version == 1 { // formatted before KIP-858
		id, err := ids.RandomUUID(rand.Reader)
		if err != nil {
			return err
		}
		d.Meta.DirectoryID = ids.DirectoryID(id)
		if err := WriteMeta(d.fs, d.Path, d.Meta); err != nil {
			return err
		}
	}
	names, err := d.fs.ReadDir(d.Path)
	if err == nil {
		err = d.checkLinks(names) // before anything is removed
	}
	if err != nil {
		return err
	}
	if d.clean, d.epoch, err = takeClean(d.fs, d.Path); err != nil {
		return err
	}
	d.recovery = s.readCheckpoint(d, RecoveryFile)
	d.starts = s.readCheckpoint(d, StartFile)
	saved := s.readCheckpoint(d, ReplicationFile)
	for tp, off := range saved {
		s.setWatermark(tp, max(s.watermark[tp], off)) // Kafka also stores the high watermarks of copies, which are lower
	}
	if d.ignoresCase = vfs.IgnoresCase(d.fs, d.Path, MetaFile); d.ignoresCase {
		d.claims = map[ids.TopicPartition]*claim{{Topic: ids.MetadataTopic}: {topic: ids.MetadataTopic}}
		if runtime.GOOS == "linux" && s.o.FS == vfs.OS { // it may be a folder of Windows in a container
			d.fs.FS = vfs.KeepMovable(d.fs.FS)
		}
	}
	if err := s.replayJournal(d, names, saved); err != nil {
		return err
	}
	s.list(d, names)
	for tp := range saved {
		if s.found[tp] != d { // the partition was deleted shortly before a crash
			s.deleted[tp] = d
		}
	}
	return s.Retired.Waiting.load(d)
}

func (s *Set) checkOwner(d *Dir) error {
	if s.o.ClusterID != "" && (d.Meta.ClusterID != s.o.ClusterID || d.Meta.NodeID != s.o.NodeID) {
		return fmt.Errorf("%w: %s is of cluster %s node %d, this is cluster %s node %d", ErrForeign, d.Path,
			d.Meta.ClusterID, d.Meta.NodeID, s.o.ClusterID, s.o.NodeID)
	}
	for _, other := range s.dirs {
		if other == d {
			return nil
		}
		if id := other.Meta.DirectoryID; !id.IsZero() && id == d.Meta.DirectoryID {
			return fmt.Errorf("%w: %s and %s have the same directory id %s", ErrForeign, other.Path, d.Path, id)
		}
	}
	return nil
}

// readCheckpoint reads a checkpoint. If the file is invalid, its entries are ignored, and the shutdown
// counts as unclean. The recovery then takes longer.
func (s *Set) readCheckpoint(d *Dir, name string) Offsets {
	o, err := ReadOffsets(d.fs, d.Path, name)
	if err == nil {
		return o
	}
	d.clean = false
	s.warn(ids.TopicPartition{}, "a checkpoint is invalid and is ignored", err)
	return Offsets{}
}

func (s *Set) warn(tp ids.TopicPartition, msg string, err error) {
	if s.o.Env.Warn != nil {
		s.o.Env.Warn(tp, msg, err)
	}
}

// checkLinks returns an error if the folder of a partition is a link to a disk that is not mounted. The partition must
// count neither as empty nor as deleted.
func (d *Dir) checkLinks(names []vfs.Entry) error {
	for _, e := range names {
		tp, suffix, ok := retired.ParseName(e.Name)
		if !ok || e.IsDir || suffix != "" {
			continue
		}
		if _, err := d.fs.Stat(d.Path + "/" + e.Name); err != nil {
			return fmt.Errorf("the directory of partition %s is a link whose target is missing: restore the target or remove the link: %w", tp, err)
		}
	}
	return nil
}

// list finds the partitions by the names of their directories.
func (s *Set) list(d *Dir, names []vfs.Entry) {
	// Without its checkpoints the broker cannot tell whether its logs are complete, so the controller must compare them with others.
	for _, file := range []string{RecoveryFile, ReplicationFile} {
		if !slices.ContainsFunc(names, func(e vfs.Entry) bool { return e.Name == file }) {
			d.epoch = -1
		}
	}
	for _, e := range names {
		tp, suffix, ok := retired.ParseName(e.Name)
		if !ok || !e.IsDir || tp.Topic == ids.MetadataTopic {
			continue
		}
		if suffix != "" {
			d.renamedAtStart = append(d.renamedAtStart, tp)
			d.listsRemoved.Store(true)
		}
		switch suffix {
		case "":
			d.partitions.Add(1)
			if d.ignoresCase {
				d.claims[folded(tp)] = &claim{topic: tp.Topic}
			}
			if s.found[tp] != nil {
				s.secondDirs[tp] = d
			} else {
				s.setFound(tp, d)
			}
		case retired.DeleteSuffix:
			d.retired.trash = append(d.retired.trash, trash{path: d.Path + "/" + e.Name})
		case retired.StraySuffix:
			d.retired.strays.add(d.Path + "/" + e.Name)
		case retired.FutureSuffix:
			s.foundFuture(tp, &future{dir: d, path: d.Path + "/" + e.Name})
		}
	}
}

// Err returns the error that took the directory offline, or nil.
func (d *Dir) Err() error {
	d.failMu.Lock()
	defer d.failMu.Unlock()
	return d.failed
}

// ID returns the directory's id.
func (d *Dir) ID() ids.DirectoryID { return d.Meta.DirectoryID }

// Space returns the free and total space of the directory's file system in bytes.
func (d *Dir) Space() (free, total int64, err error) { return d.fs.Space(d.Path) }

// FailDir takes a directory offline. From then on, its logs are not opened, and Tick ignores them.
// OnFailure tells the owner to stop using the logs that are already open. Directories that fail during
// Open are not reported to OnFailure: OfflineDirs lists them.
func (s *Set) FailDir(d *Dir, err error) {
	d.failMu.Lock()
	first := d.failed == nil
	if first {
		d.failed = fmt.Errorf("%w: %s: %w", ErrOffline, d.Path, err)
	}
	d.failMu.Unlock()
	if first && s.opened && s.o.OnFailure != nil {
		go s.o.OnFailure(d.Path, d.Meta.DirectoryID, err)
	}
}

// OnlineDirs returns the online directories, in the order of log.dirs.
func (s *Set) OnlineDirs() []*Dir {
	var out []*Dir
	for _, d := range s.dirs {
		if d.Err() == nil {
			out = append(out, d)
		}
	}
	return out
}

// OfflineDirs returns the paths of the offline directories.
func (s *Set) OfflineDirs() []string {
	var out []string
	for _, d := range s.dirs {
		if d.Err() != nil {
			out = append(out, d.Path)
		}
	}
	return out
}

// AllDirs returns all directories, in the order of log.dirs.
func (s *Set) AllDirs() []*Dir { return s.dirs }

// DirByID returns the online directory with the id.
func (s *Set) DirByID(id ids.DirectoryID) (*Dir, bool) {
	for _, d := range s.OnlineDirs() {
		if d.Meta.DirectoryID == id {
			return d, true
		}
	}
	return nil, false
}

// CleanShutdown reports whether all directories were closed cleanly.
func (s *Set) CleanShutdown() bool {
	for _, d := range s.dirs {
		if !d.clean {
			return false
		}
	}
	return true
}

// PreviousBrokerEpoch returns the broker epoch in the clean-shutdown files, or -1 if they do not all
// have the same epoch.
func (s *Set) PreviousBrokerEpoch() int64 {
	epoch := int64(-1)
	for i, d := range s.dirs {
		if !d.clean || i > 0 && d.epoch != epoch {
			return -1
		}
		epoch = d.epoch
	}
	return epoch
}

// Package logdir manages the data directories of a broker (log.dirs). It locks them, reads and writes
// their meta.properties and checkpoints, finds and opens their partitions, and reports a directory
// that fails.
//
// Open locks the directories, reads meta.properties and the checkpoints, removes the clean-shutdown
// file, replays the journal (journal.go) and lists the partitions. OpenPartition opens a partition when it is needed. The owner calls
// Tick and SaveChangedCheckpoints periodically; this package starts no periodic goroutine. Close
// flushes the logs and writes the checkpoints and then the clean-shutdown file.
//
// To move a partition to another directory, the broker first copies it. When the copy has all records,
// it gets the partition's name (movedir.go). Free space is watched in diskspace.go. Periodic work
// looks only at the logs that are in use (inuse.go). Many logs are saved together (savelogs.go).
// The folders that no partition uses any more are in the Register (register.go), and package retired decides their fate.
//
// Invariants:
//   - A directory with a clean-shutdown file has no records after its recovery points.
//   - All records before a recovery point on disk were flushed. The recovery point is lowered
//     before a truncation, and removed before a partition's name is used again.
//   - Checkpoints are replaced atomically.
//   - A partition is in one directory, except between the two renames of a move, when it
//     is complete in both.
//   - Two partitions never have the same folder, also if the disk ignores case (foldernames.go).
//   - A directory with an I/O error is offline until the process ends; the others are
//     not affected. A lack of space or file descriptors takes a directory offline
//     only if it has stopped a log (errors.go).
//   - The checkpoint entries of a deleted partition never apply to a new one with its name, also after a full disk.
//   - The cost of periodic work depends on the logs in use, not on the number of all logs.
//
// Locks: Set.mu guards the maps and is never held during a log's I/O. Dir.checkpointMu is held while a
// checkpoint is collected and written. logsInUse.mu may be locked while locks of logs are held. While
// logsInUse.mu is held, no other lock may be taken.
package logdir

import (
	"errors"
	"io"
	"time"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Errors of this package. They are wrapped with the directory and the cause.
var (
	// ErrUnformatted: the directory has no meta.properties.
	ErrUnformatted = errors.New("the directory is not formatted")
	// ErrForeign: the directory belongs to another cluster or node, or two directories have the same id.
	ErrForeign = errors.New("the directory belongs to another node")
	// ErrOffline: the directory, or every directory, has failed.
	ErrOffline = errors.New("the log directory is offline")
	// ErrUnknownPartition: no directory has the partition.
	ErrUnknownPartition = errors.New("no such partition")
	// ErrMayBeRenamed means that a starting broker may still find the partition's folder under a former name.
	ErrMayBeRenamed = errors.New("the log may have a former name of its topic")
	// ErrUnknownDir: log.dirs does not name this directory.
	ErrUnknownDir = errors.New("no such log directory")
	// ErrCordoned: the directory takes no new replicas (KIP-1066).
	ErrCordoned = errors.New("the log directory is cordoned")
)

// minOldPageBytes keeps the records that were loaded for a fetch in the page cache until they are sent.
const minOldPageBytes = 32 << 20

// Options are the arguments of Open.
type Options struct {
	FS   vfs.FS
	Dirs []string // absolute, in the order of log.dirs
	Env  *partlog.Env
	// OldPageBytes is the limit of vfs.OldPages, which is divided among the directories.
	OldPageBytes int64
	// ClusterID and NodeID must match meta.properties; an empty ClusterID accepts any.
	ClusterID string
	NodeID    ids.NodeID
	// Incarnation is the id with which this process registers its broker.
	Incarnation ids.UUID
	// OnFailure is called once per directory, on a new goroutine, when its I/O fails
	// after Open. May be nil.
	OnFailure func(dir string, id ids.DirectoryID, err error)
	Parallel  int // number of partitions that are opened or closed at the same time; 0 means 32
	// RetentionIntervalMs is log.retention.check.interval.ms; 0 = 5 minutes.
	RetentionIntervalMs int64
	// RecoveryIntervalMs is log.flush.offset.checkpoint.interval.ms; 0 = 1 minute.
	RecoveryIntervalMs int64
	// MaxOpenLogs is the number of log files that may keep a descriptor. The others are opened for each read and
	// write. 0 means no limit.
	MaxOpenLogs int
	// HangTimeout is the time after which Open counts a directory that does not answer as failed. 0 means no limit.
	HangTimeout time.Duration
	// Random supplies the unique part of the names of retired folders, and must never fail. nil means crypto/rand.
	Random io.Reader
}

// HighWatermarks returns the high watermark of a partition; ok is false if it is
// unknown.
type HighWatermarks func(ids.TopicPartition) (ids.Offset, bool)

// Slots returns the slots for decompression that all logs share, which may be nil.
func (s *Set) Slots() *batch.Slots { return s.o.Env.Slots }

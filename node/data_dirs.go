package node

import (
	"cmp"
	cryptorand "crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/broker/replica/disks"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/internal/machine"
	"github.com/gregorbroker/gregor/node/format"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// defaultLargeBatchBytes applies if the memory of the node is unknown.
const defaultLargeBatchBytes = 512 << 20

// folders are the locked directories of a node.
type folders struct {
	meta logdir.MetaProperties // meta.properties of metadata.log.dir
	disk *metadataDisk         // of metadata.log.dir
	logs *logdir.Set           // nil without the broker role
	// incarnation is the id of the process that holds the locks.
	incarnation ids.UUID
}

// openFolders locks the directories of the node and verifies that they belong to this node.
func (n *Node) openFolders() error {
	cfg, fsys := n.cfg, n.o.FS
	if err := format.RequireLogDirs(fsys, cfg); err != nil {
		return err
	}
	if cfg.UsesDefaultDir {
		n.log.Warn("log.dirs is not set, so the data is in a temporary directory, which a reboot may empty: "+
			"stop the node, move the directory, and set log.dirs", zap.String("directory", cfg.LogDirs[0]))
	}
	meta, err := logdir.ReadMeta(fsys, cfg.MetadataDir)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s is not formatted (it has no meta.properties): check the path and the mount; if the disk or the node is new, "+
			"run gregor format -c FILE -t CLUSTER_ID with the id of its cluster; only a new cluster gets a new id (gregor random-uuid)", cfg.MetadataDir)
	}
	if err != nil {
		return directoryError(cfg.MetadataDir, err)
	}
	if meta.HasNodeID && meta.NodeID != cfg.ID {
		return fmt.Errorf("%s belongs to node %d, but node.id is %d: correct node.id, or use another directory", cfg.MetadataDir, meta.NodeID, cfg.ID)
	}
	incarnation, err := extensions.NewIncarnation(cryptorand.Reader)
	if err != nil {
		return err
	}
	f := &folders{meta: meta, incarnation: incarnation}
	n.folders = f
	f.disk = &metadataDisk{fs: vfs.Watch(fsys), dir: cfg.MetadataDir, timeout: disks.HangTimeout(cfg.Values)}
	for _, d := range cfg.LogDirs {
		astray := filepath.Join(d, format.MetadataFolder)
		if d != cfg.MetadataDir && existsWithin(fsys, astray, f.disk.timeout) {
			return fmt.Errorf("found a metadata log in %s, but the metadata directory is %s: correct metadata.log.dir, or move the wrong one away", astray, cfg.MetadataDir)
		}
	}
	if !cfg.Broker || !slices.Contains(cfg.LogDirs, cfg.MetadataDir) {
		lock, err := fsys.Lock(filepath.Join(cfg.MetadataDir, ".lock"))
		if err != nil {
			return directoryError(cfg.MetadataDir, err)
		}
		n.onEnd(func(ending) error { return lock.Close() })
	}
	n.excludeOthers(cfg.MetadataDir)
	if !cfg.Broker {
		return nil
	}
	if f.logs, err = n.openLogs(); err != nil {
		return directoryError("", err)
	}
	n.onAnyEnd(func() {
		if n.broker == nil { // otherwise the broker has closed them
			f.logs.CloseUnclean()
		}
	})
	for _, d := range f.logs.AllDirs() {
		if err := d.Err(); err == nil {
			n.excludeOthers(d.Path)
			continue
		} else if d.Path == cfg.MetadataDir {
			return directoryError(d.Path, err)
		}
		n.log.Error("Cannot use a log directory; its partitions are offline until the next start", zap.String("dir", d.Path), zap.Error(directoryError(d.Path, d.Err())))
	}
	f.logs.Cordon(cfg.Values.List(prop.CordonedLogDirs))
	return nil
}

// excludeOthers protects a directory that Kafka, an earlier release or the operator has created with a wide mode.
// A file system may have no modes, so an error does not end the start.
func (n *Node) excludeOthers(dir string) {
	if n.o.FS != vfs.OS {
		return
	}
	changed, err := vfs.ExcludeOthers(dir)
	if err != nil {
		n.log.Warn("Other users of this machine may be able to read the data: restrict the directory or its mount",
			zap.String("dir", dir), zap.Error(err))
	} else if changed {
		n.log.Info("Removed the access of other users to the data; a user who needs it must be in the directory's group",
			zap.String("dir", dir))
	}
}

// ignoresCase reports whether two topics whose names differ only in case would share their folders. A node that is only
// a controller assumes that the brokers have disks like its own.
func (f *folders) ignoresCase() bool {
	if f.logs != nil {
		return f.logs.Names.IgnoresCase()
	}
	return vfs.IgnoresCase(f.disk.fs, f.disk.dir, logdir.MetaFile)
}

// existsWithin reports whether a file is found within the timeout. A disk that hangs must not keep the node from
// starting with its other disks; openLogs takes it offline.
func existsWithin(fsys vfs.FS, name string, timeout time.Duration) bool {
	found := make(chan bool, 1)
	go func() {
		_, err := fsys.Stat(name)
		found <- err == nil
	}()
	select {
	case exists := <-found:
		return exists
	case <-time.After(timeout):
		return false
	}
}

// defaultOldPageBytes is for a node that does not know its memory.
const defaultOldPageBytes = 1 << 30

func (n *Node) openLogs() (*logdir.Set, error) {
	cfg, v, log := n.cfg, n.cfg.Values, n.log
	n.tables = fair.NewTables()
	slots := batch.NewSlots(machine.Threads(), cmp.Or(cfg.LargeBatchBytes, defaultLargeBatchBytes))
	return logdir.Open(logdir.Options{
		FS: n.o.FS, Dirs: cfg.LogDirs, ClusterID: n.folders.meta.ClusterID, NodeID: cfg.ID, Incarnation: n.folders.incarnation,
		OnFailure:           n.directoryFailed,
		RetentionIntervalMs: v.Long(prop.LogRetentionCheckIntervalMs),
		RecoveryIntervalMs:  int64(min(v.Int(prop.LogFlushOffsetCheckpointIntervalMs), v.Int(prop.LogFlushStartOffsetCheckpointIntervalMs))),
		MaxOpenLogs:         n.o.MaxOpenFiles / 4 * 3,
		OldPageBytes:        cmp.Or(cfg.OldPageBytes, defaultOldPageBytes),
		HangTimeout:         disks.HangTimeout(v),
		Env: &partlog.Env{
			Slots:                slots,
			Clock:                func() int64 { return n.clock.Now().UnixMilli() },
			SystemClock:          func() int64 { return n.o.Now().UnixMilli() },
			ExpiryClock:          n.clock.ExpiryTime,
			ProducerExpirationMs: int64(v.Int(prop.ProducerIDExpirationMs)),
			MaxTxnTimeoutMs:      int64(v.Int(prop.TransactionMaxTimeoutMs)),
			Producers:            n.tables.Producers,
			Random:               rand.Int64N,
			Expired: func(x partlog.ExpiredSegments) {
				log.Info("Retention has deleted segments from the disk", zap.Stringer("partition", x.Partition), zap.Int("segments", x.Count),
					zap.Int64("from", int64(x.From)), zap.Int64("to", int64(x.To)), zap.String("reason", x.Reason))
			},
			Warn: func(tp ids.TopicPartition, msg string, err error) {
				if tp.Topic == "" { // it is about a whole directory
					log.Warn(msg, zap.Error(err))
					return
				}
				log.Warn(msg, zap.Stringer("partition", tp), zap.Error(err))
			},
		},
	})
}

// directoryError returns a one-line error with the reason why a directory cannot be used, and a remedy. If err
// wraps other errors, only the innermost error is used, because it contains the name of the file. If
// the innermost error contains no name, dir is used.
func directoryError(dir string, err error) error {
	var file *fs.PathError
	if !errors.As(err, &file) {
		file = &fs.PathError{Op: "open", Path: dir, Err: err}
	}
	switch {
	case errors.Is(err, vfs.ErrLocked):
		return fmt.Errorf("%s is locked by another process: stop the server that uses it, or use another directory", filepath.Dir(file.Path))
	case errors.Is(err, logdir.ErrUnformatted):
		return fmt.Errorf("%w: run gregor format -c FILE -t CLUSTER_ID --ignore-formatted with the id in the meta.properties of the others", err)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: the user that runs gregor must own the directory and everything in it (chown -R)", file)
	case errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%w: mount it writable, or use another directory", file)
	case errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE):
		return fmt.Errorf("%w: raise the number of files that a process may have open (ulimit -n, LimitNOFILE)", file)
	case errors.Is(err, syscall.ENOSPC):
		return fmt.Errorf("%w: free some space on the disk", file)
	}
	return err
}

// directoryFailed takes a log directory offline after an I/O error, and informs the controller. It ends the node if
// the metadata log is in the directory or no other directory is left.
func (n *Node) directoryFailed(dir string, id ids.DirectoryID, err error) {
	n.log.Error("Log directory failed, its partitions are offline", zap.String("dir", dir), zap.Error(err))
	switch {
	case dir == n.cfg.MetadataDir:
		n.fail(fmt.Errorf("the directory of the metadata log has failed: %s: %w", dir, err))
	case len(n.folders.logs.OnlineDirs()) == 0:
		n.fail(fmt.Errorf("all log directories have failed, the last one was %s: %w", dir, err))
	default:
		n.broker.DirectoryFailed(id)
	}
}

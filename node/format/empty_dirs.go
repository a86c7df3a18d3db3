package format

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/node/config"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Empty formats the directories of a node that have no meta.properties, and refuses those with logs. A directory
// that cannot be read is left to the node, which takes it offline. Voters are nil unless the node founds a dynamic quorum.
func Empty(fsys vfs.FS, n *config.Node, clusterID string, voters []raft.Voter, scram ...records.Record) error {
	empty, err := emptyDirsOf(fsys, n, true)
	if len(empty) == 0 {
		return err
	}
	levels, err := NewLevels(nil, "", len(n.Voters) == 0)
	if err != nil {
		return err
	}
	return Run(Options{
		FS: fsys, NodeID: n.ID, ClusterID: clusterID, Dirs: empty, MetadataDir: n.MetadataDir,
		Levels: levels, Voters: voters, Scram: scram, Controller: n.Controller, Rand: rand.Reader, Now: time.Now(),
	}, io.Discard)
}

// emptyDirsOf returns the directories that Empty would format. Unless allowOtherFiles is set, it refuses those with any file.
func emptyDirsOf(fsys vfs.FS, n *config.Node, allowOtherFiles bool) (empty []string, err error) {
	for _, dir := range n.AllDirs() {
		if _, err := logdir.ReadMeta(fsys, dir); !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		other, err := ForeignFile(fsys, dir)
		if other != "" && allowOtherFiles {
			other, err = folderWithLogs(fsys, dir, n.AllDirs())
		}
		if other == "" && err == nil && !allowOtherFiles {
			err = refuseLocked(fsys, dir)
		}
		if err != nil {
			return nil, err
		}
		if other != "" {
			return nil, fmt.Errorf("%s is not empty (it has %s) and not a directory of gregor or Kafka (it has no meta.properties): choose an empty or new one", dir, other)
		}
		empty = append(empty, dir)
	}
	return empty, nil
}

// refuseLocked fails if a directory was emptied under a node that still runs.
func refuseLocked(fsys vfs.FS, dir string) error {
	name := filepath.Join(dir, logdir.LockFile)
	if _, err := fsys.Stat(name); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	lock, err := fsys.Lock(name)
	if errors.Is(err, vfs.ErrLocked) {
		return fmt.Errorf("%s is locked by another process: stop the server that uses it, or use another directory", dir)
	}
	if err != nil {
		return err
	}
	return lock.Close()
}

var partitionSuffix = lazyregexp.New(`.-\d+$`)

// IsPartitionFolder reports whether a node may take a folder with this name for the log of a partition.
func IsPartitionFolder(name string) bool {
	rest, suffix := retired.CutSuffix(name)
	return rest != "" && suffix != retired.InUse || partitionSuffix.MatchString(name)
}

// folderWithLogs returns the name of a partition's folder in dir, or of a log directory that is not among `own`, or "".
// Such a dir has lost its meta.properties or is the parent of the right one, and a new cluster in it would hide the records.
func folderWithLogs(fsys vfs.FS, dir string, own []string) (string, error) {
	entries, err := fsys.ReadDir(dir)
	for _, e := range entries {
		switch path := filepath.Join(dir, e.Name); {
		case !e.IsDir:
		case e.Name == MetadataFolder:
			if other, err := ForeignFile(fsys, path); other != "" || err != nil {
				return e.Name, err
			}
		case IsPartitionFolder(e.Name):
			return e.Name, nil
		case !slices.Contains(own, path):
			if _, err := fsys.Stat(filepath.Join(path, logdir.MetaFile)); err == nil {
				return filepath.Join(e.Name, logdir.MetaFile), nil
			}
		}
	}
	return "", err
}

// ForeignFile returns the name of an entry of dir that is not left from an interrupted format or from
// `rm -r dir/*`, or "".
func ForeignFile(fsys vfs.FS, dir string) (string, error) {
	entries, err := fsys.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	for _, e := range entries {
		switch {
		case e.Name == MetadataFolder && e.IsDir:
			if other, err := ForeignFile(fsys, filepath.Join(dir, e.Name)); other != "" || err != nil {
				return e.Name, err
			}
		case slices.Contains([]string{"lost+found", ".gitkeep", ".keep", ".gitignore"}, e.Name):
		case e.Name == logdir.LockFile, e.Name == logdir.CleanFile:
		case strings.HasPrefix(e.Name, logdir.MetaFile), strings.HasPrefix(e.Name, BootstrapFile),
			strings.HasPrefix(e.Name, raftio.SnapshotName(ids.OffsetAndEpoch{})):
		default:
			return e.Name, nil
		}
	}
	return "", nil
}

// LacksMetadataLog reports whether a metadata directory has neither a snapshot nor records. It is false after other
// errors than a missing folder, because the node reports those.
func LacksMetadataLog(dir string) bool {
	entries, err := os.ReadDir(filepath.Join(dir, MetadataFolder))
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return !slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		if kind := filepath.Ext(e.Name()); kind != ".checkpoint" && kind != ".log" || vfs.IsDesktopEntry(e.Name(), e.IsDir()) {
			return false
		}
		info, err := e.Info()
		return err != nil || info.Size() > 0
	})
}

// NewID returns a random id for a cluster or a directory.
func NewID() ids.UUID {
	id, _ := ids.RandomUUID(rand.Reader) // crypto/rand does not fail
	return id
}

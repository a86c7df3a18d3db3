// Package format formats the directories of a node in the same way as the command `kafka-storage
// format`. It writes a meta.properties to each directory. The metadata directory also gets the first
// metadata records and, for a dynamic quorum (kraft.version 1), the first voters. Apache Kafka can start
// with these directories.
//
// The records are in bootstrap.checkpoint, and the voters in the metadata log's snapshot at offset 0.
// From metadata version 4.4-IV0 on, the snapshot has both (KIP-1170).
package format

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"path/filepath"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// BootstrapFile is the file with the first metadata records.
const BootstrapFile = "bootstrap.checkpoint"

// MetadataFolder is the directory of the metadata log in metadata.log.dir.
const MetadataFolder = ids.MetadataTopic + "-0"

// Options are the settings of Run.
type Options struct {
	FS              vfs.FS
	NodeID          ids.NodeID
	ClusterID       string
	Dirs            []string // all directories that get a meta.properties, including MetadataDir
	MetadataDir     string
	IgnoreFormatted bool // skip formatted directories instead of failing
	DryRun          bool // only print the directories
	Levels          Levels
	Scram           []records.Record
	Controller      bool // the node has the role controller
	// Voters are the initial voters. The list is nil for a static quorum, and for a node that joins the
	// quorum later.
	Voters []raft.Voter
	Rand   io.Reader // source of random directory ids
	Now    time.Time
}

// Run formats the directories. It prints the same messages as kafka-storage.
func Run(o Options, out io.Writer) error {
	empty, err := emptyDirs(o)
	if err != nil {
		return err
	}
	if len(empty) == 0 {
		_, err := fmt.Fprintln(out, "All of the log directories are already formatted.")
		return err
	}
	for _, dir := range empty {
		if o.DryRun {
			fmt.Fprintf(out, "The %s %s would be formatted with metadata.version %s.\n", o.describe(dir), dir, o.Levels.MetadataVersion())
			continue
		}
		fmt.Fprintf(out, "Formatting %s %s with metadata.version %s.\n", o.describe(dir), dir, o.Levels.MetadataVersion())
		if err := o.formatDir(dir); err != nil {
			return fmt.Errorf("cannot format %s: %w", dir, err)
		}
	}
	return nil
}

// emptyDirs returns the directories without a meta.properties. It returns an error if a formatted
// directory does not belong to this node.
func emptyDirs(o Options) ([]string, error) {
	var empty []string
	for _, dir := range o.Dirs {
		m, err := logdir.ReadMeta(o.FS, dir)
		if errors.Is(err, fs.ErrNotExist) {
			empty = append(empty, dir)
			continue
		}
		if err != nil {
			return nil, err
		}
		if m.ClusterID != o.ClusterID {
			return nil, fmt.Errorf("%s belongs to cluster %s, not %s: use that cluster id, or another directory", dir, m.ClusterID, o.ClusterID)
		}
		if m.HasNodeID && m.NodeID != o.NodeID {
			return nil, fmt.Errorf("%s belongs to node %d, not %d: correct node.id, or use another directory", dir, m.NodeID, o.NodeID)
		}
		if !o.IgnoreFormatted {
			return nil, fmt.Errorf("Log directory %s is already formatted. Use --ignore-formatted to ignore this directory and format the others.", dir)
		}
	}
	return empty, nil
}

func (o Options) self() (raft.Voter, bool) {
	for _, v := range o.Voters {
		if v.Key.ID == o.NodeID {
			return v, true
		}
	}
	return raft.Voter{}, false
}

func (o Options) describe(dir string) string {
	switch _, voter := o.self(); {
	case dir != o.MetadataDir:
		return "data directory"
	case o.Voters == nil:
		return "metadata directory"
	case voter:
		return "dynamic metadata voter directory"
	default:
		return "dynamic metadata directory"
	}
}

// formatDir formats a directory. It writes meta.properties last. So if a directory has this file, it
// is formatted completely.
func (o Options) formatDir(dir string) error {
	if err := o.FS.MkdirAll(dir); err != nil {
		return err
	}
	_ = o.FS.SyncDir(filepath.Dir(dir)) // the node may lack the right to read it, but then somebody else has created dir
	if err := o.removeCleanFile(dir); err != nil {
		return err
	}
	id, err := o.directoryID(dir)
	if err != nil {
		return err
	}
	if err := o.writeFirstRecords(dir); err != nil {
		return err
	}
	return logdir.WriteMeta(o.FS, dir, logdir.MetaProperties{
		Version: 1, ClusterID: o.ClusterID, NodeID: o.NodeID, HasNodeID: true, DirectoryID: id,
	})
}

// removeCleanFile removes the hidden file that `rm -r dir/*` leaves. With it, the broker would report a clean shutdown,
// which tells the controller that it has lost no record (KIP-966).
func (o Options) removeCleanFile(dir string) error {
	err := deletion.Remove(o.FS, filepath.Join(dir, logdir.CleanFile), deletion.NoRecords)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return o.FS.SyncDir(dir)
}

func (o Options) directoryID(dir string) (ids.DirectoryID, error) {
	if v, ok := o.self(); ok && dir == o.MetadataDir {
		return v.Key.Directory, nil
	}
	u, err := ids.RandomUUID(o.Rand)
	return ids.DirectoryID(u), err
}

// writeFirstRecords writes the bootstrap records and the first voters. The first active controller writes
// the bootstrap records to the start of the metadata log.
func (o Options) writeFirstRecords(dir string) error {
	recs := append(o.Levels.records(), o.Scram...)
	if o.Levels.MetadataVersion().SupportsSnapshotBootstrap() {
		if dir != o.MetadataDir || !o.Controller {
			return nil
		}
		return o.writeSnapshot(dir, recs)
	}
	err := raftio.WriteSnapshotFile(raftio.SnapshotOptions{
		FS: o.FS, Path: filepath.Join(dir, BootstrapFile), Now: o.Now.UnixMilli(),
	}, framed(recs))
	if err != nil || dir != o.MetadataDir || o.Voters == nil {
		return err
	}
	return o.writeSnapshot(dir, nil)
}

func framed(recs []records.Record) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for _, r := range recs {
			if !yield(records.Append(nil, r, 0)) {
				return
			}
		}
	}
}

// writeSnapshot writes the snapshot at offset 0, with the initial voters and the given records.
func (o Options) writeSnapshot(dir string, recs []records.Record) error {
	voters, err := raft.NewVoterSet(o.Voters...)
	if err != nil {
		return err
	}
	log := filepath.Join(dir, MetadataFolder)
	if err := o.FS.MkdirAll(log); err != nil {
		return err
	}
	return raftio.WriteSnapshotFile(raftio.SnapshotOptions{
		FS: o.FS, Path: filepath.Join(log, raftio.SnapshotName(ids.OffsetAndEpoch{})),
		AppendTime: o.Now.UnixMilli(), Now: o.Now.UnixMilli(),
		KRaftVersion: o.Levels[image.KRaftVersionFeature], Voters: voters,
	}, framed(recs))
}

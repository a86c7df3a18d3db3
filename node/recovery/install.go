package recovery

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/node/format"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
)

func (p *plan) ownFolder() string { return filepath.Join(p.Config.MetadataDir, format.MetadataFolder) }

// strayFolder returns a name that gregor and Apache Kafka accept in a log directory, and never delete.
func (p *plan) strayFolder(id [16]byte) string {
	return filepath.Join(p.Config.MetadataDir,
		retired.Name(ids.TopicPartition{Topic: ids.MetadataTopic}, retired.Token(id), retired.StraySuffix))
}

// stagingFolder has the new log until it is complete.
func (p *plan) stagingFolder() string { return p.strayFolder([16]byte{}) }

// install replaces the node's metadata log. It returns the new name of the former log, or "" if there was none.
// After a crash the node has the former log, the new one, or none; in the last case the staging folder is complete.
func (p *plan) install(formatted bool) (kept string, err error) {
	dir := p.Config.MetadataDir
	if !formatted {
		if err := p.formatMetadataDir(); err != nil {
			return "", err
		}
		lock, err := p.lock() // an earlier lock would have left a file, and only empty directories are formatted
		if err != nil {
			return "", err
		}
		defer lock.Close()
	}
	if err := p.stage(); err != nil {
		return "", err
	}
	kept = p.strayFolder(format.NewID())
	if err := p.FS.Rename(p.ownFolder(), kept); errors.Is(err, fs.ErrNotExist) {
		kept = ""
	} else if err != nil {
		return "", err
	}
	if err := p.FS.SyncDir(dir); err != nil {
		return "", err
	}
	if err := p.FS.Rename(p.stagingFolder(), p.ownFolder()); err != nil {
		return "", err
	}
	return kept, p.FS.SyncDir(dir)
}

// formatMetadataDir leaves other empty directories alone, because their disks may not be mounted.
func (p *plan) formatMetadataDir() error {
	only := *p.Config
	only.LogDirs = []string{only.MetadataDir}
	if err := p.FS.MkdirAll(only.MetadataDir); err != nil {
		return err
	}
	if err := p.FS.SyncDir(filepath.Dir(only.MetadataDir)); err != nil && !errors.Is(err, fs.ErrPermission) {
		return err
	}
	if err := format.Empty(p.FS, &only, p.clusterID, nil); err != nil {
		return err
	}
	_, err := logdir.ReadMeta(p.FS, only.MetadataDir) // Empty skips a directory that it cannot read
	return err
}

// stage writes the snapshot. Only then does it remove the files of an interrupted run, because they may be the source.
func (p *plan) stage() (err error) {
	folder, name := p.stagingFolder(), raftio.SnapshotName(ids.OffsetAndEpoch{Offset: p.next.offset, Epoch: p.next.epoch})
	// The new epoch begins where the source ends. So a node that has committed more sees another history, and keeps its copy.
	origin := raft.EpochOrigin{Epoch: p.next.epoch, Start: p.source.History.End, Time: p.Now.UnixMilli()}
	o := raftio.SnapshotOptions{FS: p.FS, Path: filepath.Join(folder, name), AppendTime: origin.Time, Now: origin.Time, Epoch: origin.Epoch,
		History: raft.History{End: p.next.offset, Epochs: append(slices.Clone(p.source.History.Epochs), origin)}}
	if !p.keepsFixedVoters() {
		o.KRaftVersion = 1
		if o.Voters, err = p.onlyVoter(); err != nil {
			return err
		}
	}
	if err := p.FS.MkdirAll(folder); err != nil {
		return err
	}
	if err := raftio.WriteSnapshotFile(o, p.snapshotRecords); err != nil {
		return err
	}
	entries, err := p.FS.ReadDir(folder)
	for _, e := range entries {
		if e.Name != name {
			err = errors.Join(err, deletion.Remove(p.FS, filepath.Join(folder, e.Name), deletion.Unfinished))
		}
	}
	return errors.Join(err, p.FS.SyncDir(folder), p.FS.SyncDir(p.Config.MetadataDir))
}

// onlyVoter returns this node with the addresses of its present configuration.
func (p *plan) onlyVoter() (raft.VoterSet, error) {
	meta, err := logdir.ReadMeta(p.FS, p.Config.MetadataDir)
	if err == nil && meta.DirectoryID.IsZero() { // Kafka before 3.7 wrote none
		meta.DirectoryID = ids.DirectoryID(format.NewID())
		err = logdir.WriteMeta(p.FS, p.Config.MetadataDir, meta)
	}
	if err != nil {
		return raft.VoterSet{}, err
	}
	self := raft.Voter{Key: raft.ReplicaKey{ID: p.Config.ID, Directory: meta.DirectoryID}, MaxKRaft: raftio.MaxKRaftVersion}
	for _, e := range p.Config.ControllerAdvertised {
		self.Endpoints = append(self.Endpoints, raft.Endpoint{Name: e.Name, Host: e.HostOrLocalhost(), Port: uint16(e.Port)})
	}
	return raft.NewVoterSet(self)
}

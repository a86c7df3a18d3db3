package partlog

import (
	"path/filepath"
	"sync/atomic"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// folder is the directory of a log, and knows which of its entries are durable. Its fields are guarded by Log.mu, except
// for the atomic ones.
type folder struct {
	segment.Dir
	// fileCount is the number of files that were created. fileCountSynced is the number of files whose
	// directory entry is durable. A flush raises fileCountSynced only after its sync. If a segment is
	// rolled during this sync, the roll must also sync the directory.
	fileCount, fileCountSynced int32
	// `created` counts how often this process created the directory or partition.metadata. After the
	// directory and the file were synced, `createdSynced` is set to this count plus one. So the directory
	// and the file are durable if `createdSynced` is larger than `created`.
	created, createdSynced atomic.Int32
	exists                 bool
	idKnown                bool   // partition.metadata holds the topic's id
	wasSynced              bool   // see Log.WasSynced
	refills                uint32 // the number of segments that Refill has installed
}

// create creates the directory and partition.metadata if they do not exist.
// Callers hold wmu and mu.
func (d *folder) create(topicID ids.TopicID) error {
	if !d.exists {
		d.created.Add(1)
		if err := d.FS.MkdirAll(d.Path); err != nil {
			return err
		}
		d.exists = true
		d.fileCount++
	}
	if d.idKnown || topicID.IsZero() {
		return nil
	}
	d.created.Add(1)
	if err := writeFile(d.FS, d.Path+"/"+MetadataFile, EncodeMetadata(topicID), false); err != nil {
		return err
	}
	d.idKnown = true
	d.fileCount++
	return nil
}

// namesDirty reports whether the directory entry of a new file is not durable yet.
// Callers hold mu.
func (d *folder) namesDirty() bool { return d.fileCount > d.fileCountSynced }

// syncNames makes the directory's entries durable. The first time it also syncs
// partition.metadata and the parent directory, so that a later roll waits for one sync
// only.
func (d *folder) syncNames(dir string) error {
	created := d.created.Load() // read before the syncs, because create may run at the same time
	known := d.createdSynced.Load() > created
	if !known {
		if err := vfs.SyncFile(d.FS, dir+"/"+MetadataFile); err != nil {
			return err
		}
	}
	if err := d.FS.SyncDir(dir); err != nil || known {
		return err
	}
	if err := d.FS.SyncDir(filepath.Dir(dir)); err != nil {
		return err
	}
	d.createdSynced.Store(created + 1)
	return nil
}

// syncFiles makes files durable. Missing files are no error.
func (d *folder) syncFiles(names []string) error {
	for _, name := range names {
		if err := vfs.SyncFile(d.FS, name); err != nil {
			return err
		}
	}
	return nil
}

func (d *folder) snapshotName(off ids.Offset) string {
	return d.Path + "/" + segment.FileName(off, segment.SnapshotSuffix)
}

func (d *folder) recentName() string { return d.Path + "/" + producers.RecentFile }

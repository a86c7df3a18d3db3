package tier

import (
	"errors"
	"io/fs"
	"path/filepath"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// SnapshotFile is the name of the snapshot in a log directory. Apache Kafka ignores unknown files there, but no folders.
const SnapshotFile = privatefile.RemoteSegments

const (
	maxSnapshotBytes = 4 << 30
	// A running broker saves a snapshot after snapshotRecords records, but not more often than once in snapshotPause.
	snapshotRecords = 10_000
	snapshotPause   = time.Minute
)

// snapshot has the catalogs of all shards, including those that were loaded from the disk and are not needed yet.
type snapshot struct {
	*env
	topic    ids.TopicID
	catalogs map[int32]*catalog.Catalog
	behind   int64 // records that were applied since the file was written
	at       time.Time
	failed   bool
}

func (s *snapshot) catalog(topic ids.TopicID, partition int32) *catalog.Catalog {
	if s.topic != topic {
		s.topic, s.catalogs = topic, map[int32]*catalog.Catalog{}
	}
	if s.catalogs[partition] == nil {
		s.catalogs[partition] = catalog.New()
	}
	return s.catalogs[partition]
}

// load must be called before the first shard exists.
func (s *snapshot) load() {
	for _, dir := range s.o.Dirs() {
		name := filepath.Join(dir, SnapshotFile)
		err := s.loadFile(name)
		if err == nil {
			return
		}
		if !errors.Is(err, fs.ErrNotExist) {
			s.o.Logger.Warn("The snapshot of remote segments is ignored, and "+ids.RemoteMetadataTopic+
				" is read from its start", zap.String("file", name), zap.Error(err))
		}
	}
}

func (s *snapshot) loadFile(name string) error {
	data, err := vfs.ReadFile(s.o.FS, name, maxSnapshotBytes)
	if err != nil {
		return err
	}
	topic, catalogs, err := catalog.DecodeSnapshot(data)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.topic, s.catalogs = topic, catalogs
	return nil
}

func (s *snapshot) saveIfDue() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.behind >= snapshotRecords && time.Since(s.at) >= snapshotPause {
		s.at = time.Now()
		s.spawn(s.save) // the main loop must not wait for a disk
	}
}

// save writes what this broker has read of the metadata topic to the first log directory, unless that has it already.
func (s *snapshot) save() {
	dirs := s.o.Dirs()
	s.mu.Lock()
	if s.behind == 0 || len(dirs) == 0 {
		s.mu.Unlock()
		return
	}
	data, records := catalog.EncodeSnapshot(s.topic, s.catalogs), s.behind
	s.behind = 0
	s.mu.Unlock()
	err := partlog.ReplaceFile(s.o.FS, filepath.Join(dirs[0], SnapshotFile), data)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil && !s.failed {
		s.o.Logger.Warn("The snapshot of remote segments was not saved, so the next start will take longer",
			zap.Error(err))
	}
	s.failed = err != nil
	if s.failed {
		s.behind += records
	}
}

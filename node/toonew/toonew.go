// Package toonew finds metadata of a newer release in the folder of a node. It changes no file.
//
// Only committed records matter, because the quorum may still discard the others. But Apache Kafka does not store its
// high watermark, so a Finding also says whether the folder shows that its record is committed.
package toonew

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/node/format"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// settledMs is how long the log must continue after a record until that record counts as committed. A leader without
// a majority resigns after 1.5 fetch timeouts, 3 s by default.
const settledMs = 30_000

// Finding is a record that this release does not support.
type Finding struct {
	Err       error // names the cause and the fix
	Offset    ids.Offset
	Committed bool
	// Unreadable means that a replay fails at the record, so it does not help if the cluster has lowered the level since.
	Unreadable bool
	// Bootstrap means that the log is empty. The record is used only if this node founds the cluster.
	Bootstrap bool

	timeMs int64
}

// IsFinal reports whether nothing that other nodes know can make the folder usable.
func (f *Finding) IsFinal() bool { return f.Committed && f.Unreadable }

func (f *Finding) String() string {
	if f.Committed {
		return f.Err.Error()
	}
	return fmt.Sprintf("the record at offset %d may not be committed; if it is: %v", f.Offset, f.Err)
}

// Find returns the most serious finding in a metadata directory, or nil. It reads up to the first damage, such as a
// torn tail. A directory without a metadata log has no finding. alone means that the configuration names one fixed voter.
func Find(fsys vfs.FS, dir string, alone bool) (*Finding, error) {
	folder := filepath.Join(dir, format.MetadataFolder)
	log := raftio.NewStoredLog(fsys, folder)
	log.LatestSnapshotOnly = true
	s := scan{found: map[string]*Finding{}}
	for b, err := range log.Batches {
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		s.setLevel(image.KRaftVersionFeature, log.KRaft.Version, log.KRaft.Offset)
		s.add(b)
	}
	s.setLevel(image.KRaftVersionFeature, log.KRaft.Version, log.KRaft.Offset)
	if s.founded == 0 && len(s.found) == 0 && log.Damage == nil {
		return findInBootstrap(fsys, filepath.Join(folder, raftio.SnapshotName(ids.OffsetAndEpoch{})),
			filepath.Join(dir, format.BootstrapFile))
	}
	for _, f := range s.found {
		f.Committed = log.OneVoter || alone || f.Offset < max(log.Committed, s.founded) || s.timeMs-f.timeMs > settledMs
	}
	return s.worst(), nil
}

// findInBootstrap examines the first of the files that has records, as a controller does.
func findInBootstrap(fsys vfs.FS, files ...string) (*Finding, error) {
	s := scan{found: map[string]*Finding{}}
	for i := 0; i < len(files) && s.founded == 0; i++ {
		if err := s.addFile(fsys, files[i]); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	f := s.worst()
	if f == nil {
		return nil, nil
	}
	err := fmt.Errorf("%w; if the cluster is new, empty the directory and run gregor format", f.Err)
	return &Finding{Err: err, Committed: true, Bootstrap: true}, nil
}

// unknownRecord is the key of the first unknown record in scan.found. It sorts after the features, which say more.
const unknownRecord = "~"

// scan is the state after some batches.
type scan struct {
	found  map[string]*Finding // by feature
	timeMs int64               // of the last batch
	// founded is the offset after the batch with the first metadata.version, or 0. No usable state precedes this batch.
	founded ids.Offset
	headers records.Headers
}

func (s *scan) addFile(fsys vfs.FS, name string) error {
	r, err := raftio.OpenSnapshot(fsys, name)
	if err != nil {
		return err
	}
	defer r.Close()
	for b, err := range r.Batches() {
		if err != nil {
			return err
		}
		s.add(b)
	}
	return nil
}

func (s *scan) add(b raftio.CommittedBatch) {
	s.timeMs = b.AppendTime
	for _, raw := range b.Records {
		r, err := s.headers.ParseFeatureLevel(raw)
		if errors.Is(err, records.ErrUnknown) && s.found[unknownRecord] == nil {
			s.found[unknownRecord] = &Finding{Err: err, Offset: b.BaseOffset, Unreadable: true, timeMs: s.timeMs}
		}
		if r == nil || r.Name == image.KRaftVersionFeature { // the quorum stores that level itself
			continue
		}
		if r.Name == image.MetadataVersionFeature && s.founded == 0 {
			s.founded = b.LastOffset + 1
		}
		s.setLevel(r.Name, r.FeatureLevel, b.BaseOffset)
	}
}

func (s *scan) setLevel(name string, level int16, at ids.Offset) {
	switch earlier, err := s.found[name], image.CheckNotTooNew(name, level); {
	case earlier == nil && err != nil:
		s.found[name] = &Finding{Err: err, Offset: at, Unreadable: name == image.MetadataVersionFeature, timeMs: s.timeMs}
	case earlier == nil:
	case err != nil:
		earlier.Err = err
	case earlier.Unreadable:
		earlier.Err = fmt.Errorf("%s was lowered to %d, but the log still has a level that is too new for this gregor: "+
			"run the newer release until it has written a snapshot (metadata.log.max.snapshot.interval.ms)", name, level)
	default:
		delete(s.found, name)
	}
}

func (s *scan) worst() (worst *Finding) {
	for _, name := range slices.Sorted(maps.Keys(s.found)) {
		f := s.found[name]
		if f.IsFinal() {
			return f
		}
		if worst == nil || f.Committed && !worst.Committed {
			worst = f
		}
	}
	return worst
}

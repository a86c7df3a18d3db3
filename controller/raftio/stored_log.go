package raftio

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// StoredLog reads the folder of a metadata log that may be damaged, and changes no file. The exported
// fields are valid when Batches has ended without an error.
type StoredLog struct {
	History   raft.History // of all records that were read
	Committed ids.Offset   // the records before this offset are known to be committed
	// Epoch is the highest epoch that the node has seen, also without a record.
	Epoch      ids.LeaderEpoch
	AppendTime int64         // of the last record, in ms since 1970
	Voters     raft.VoterSet // empty with kraft.version 0
	Damage     error         // why the folder may have had later records, or nil

	files store
}

// NewStoredLog returns a reader of the given folder.
func NewStoredLog(fsys vfs.FS, dir string) *StoredLog {
	return &StoredLog{files: store{fs: fsys, dir: dir}}
}

// errStopped ends the reading when the caller wants no more batches.
var errStopped = errors.New("stopped")

// Batches yields the data batches of the latest intact snapshot, and then those of the log up to the first gap
// or damage. It may be called once.
func (l *StoredLog) Batches(yield func(CommittedBatch, error) bool) {
	err := l.readSnapshot(yield)
	if err == nil {
		err = l.keepDamage(l.readSegments(yield))
	}
	if err == nil {
		l.readMarks()
	} else if err != errStopped {
		yield(CommittedBatch{}, err)
	}
}

// keepDamage records an error in the content of a file. It returns an error of the file system, because a second attempt may read more.
func (l *StoredLog) keepDamage(err error) error {
	if _, failed := errors.AsType[*fs.PathError](err); failed || err == errStopped {
		return err
	}
	if l.Damage == nil {
		l.Damage = err
	}
	return nil
}

func (l *StoredLog) readSnapshot(yield func(CommittedBatch, error) bool) error {
	snapshots, err := l.files.listSnapshots()
	for _, id := range slices.Backward(snapshots) {
		r, err := OpenSnapshot(l.files.fs, l.files.snapshotPath(id))
		if err == nil {
			defer r.Close()
			err = r.check()
		}
		if err == nil {
			return l.useSnapshot(r, yield)
		}
		if err = l.keepDamage(fmt.Errorf("snapshot %v: %w", id, err)); err != nil {
			return err
		}
	}
	return err
}

func (l *StoredLog) useSnapshot(r *SnapshotReader, yield func(CommittedBatch, error) bool) error {
	if l.Voters = r.Voters(); r.id.Offset == 0 { // the log repeats the bootstrap records
		return nil
	}
	l.History, l.Committed, l.Epoch, l.AppendTime = raft.History{End: r.id.Offset, Epochs: r.origins()}, r.id.Offset, r.id.Epoch, r.AppendTime()
	for b, err := range r.Batches() {
		if !yield(b, err) || err != nil {
			return errStopped
		}
	}
	return nil
}

func (l *StoredLog) readSegments(yield func(CommittedBatch, error) bool) error {
	entries, err := l.files.fs.ReadDir(l.files.dir)
	covered := l.History.End
	for _, name := range segmentsFrom(entries, covered) {
		err := eachStoredBatch(l.files.fs, l.files.dir+"/"+name, func(v batch.View) error {
			if v.NextOffset() <= covered && l.History.End == covered {
				return nil
			}
			return l.add(v, yield)
		})
		if err == errStopped {
			return err
		} else if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return err
}

// add checks the offset and the epoch of a batch, which its CRC does not cover.
func (l *StoredLog) add(v batch.View, yield func(CommittedBatch, error) bool) error {
	h := &l.History
	if v.BaseOffset() != h.End || v.LeaderEpoch() < max(l.Epoch, 1) {
		return fmt.Errorf("offset %d in epoch %d cannot follow %v", v.BaseOffset(), v.LeaderEpoch(), h)
	}
	var c controls
	var b CommittedBatch
	var err error
	if v.IsControl() {
		c, err = parseControl(v)
	} else if b, err = parseRecords(v); err == nil && !yield(b, nil) {
		err = errStopped
	}
	if err != nil {
		return err
	}
	if c.Voters != nil {
		l.Voters = *c.Voters
	}
	if v.LeaderEpoch() > l.Epoch {
		h.Epochs = append(h.Epochs, raft.EpochOrigin{Epoch: v.LeaderEpoch(), Start: v.BaseOffset(), Time: v.MaxTimestamp()})
	}
	if !v.IsControl() { // a controller writes metadata only after the first record of its epoch is committed
		l.Committed = max(l.Committed, h.Epochs[len(h.Epochs)-1].Start+1)
	}
	h.End, l.Epoch, l.AppendTime = v.NextOffset(), v.LeaderEpoch(), v.MaxTimestamp()
	return nil
}

// readMarks reads the small files beside the log. Each may be missing or damaged.
func (l *StoredLog) readMarks() {
	s := &l.files
	mark, _ := loadMark(s.fs, s.dir)
	if mark > l.History.End && l.Damage == nil {
		l.Damage = fmt.Errorf("the records up to offset %d were committed, but are missing", mark)
	}
	l.Committed = min(max(l.Committed, mark, s.loadCommitted(l.History)), l.History.End)
	b, _ := vfs.ReadFile(s.fs, s.dir+"/"+quorumStateFile, maxQuorumState)
	election, _ := decodeQuorumState(b)
	l.Epoch = max(l.Epoch, election.Epoch)
}

// segmentsFrom returns the names of the segments that may have the given offset or later ones.
func segmentsFrom(entries []vfs.Entry, from ids.Offset) (names []string) {
	for _, e := range entries { // in the order of their offsets
		if base, ok := logBase(e.Name); ok {
			if base <= from {
				names = names[:0]
			}
			names = append(names, e.Name)
		}
	}
	return names
}

// eachStoredBatch verifies the batches of a segment, and calls visit for each.
func eachStoredBatch(fsys vfs.FS, name string, visit func(batch.View) error) error {
	f, err := fsys.OpenFile(name, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer f.Close()
	r := &SnapshotReader{file: f} // a segment is a file of batches too
	for r.size, err = f.Size(); err == nil && r.pos < r.size; {
		var v batch.View
		if v, err = r.batchAt(r.pos); err == nil {
			r.pos, err = r.pos+int64(v.Len()), visit(v)
		}
	}
	return err
}

package raftio

import (
	"bufio"
	"errors"
	"fmt"
	"io"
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
	OneVoter   bool          // the quorum has one voter, so it commits every record
	KRaft      raft.KRaftAt  // the last level of kraft.version; it is also valid while Batches runs
	// StaticVoters are those that were configured at the node's last election with kraft.version 0.
	StaticVoters []ids.NodeID

	// LatestSnapshotOnly makes a damaged snapshot an error of Batches, which then reads it once instead of twice.
	LatestSnapshotOnly bool

	files store
}

// NewStoredLog returns a reader of the given folder.
func NewStoredLog(fsys vfs.FS, dir string) *StoredLog {
	return &StoredLog{files: store{fs: fsys, dir: dir}}
}

// errStopped ends the reading when the caller wants no more batches.
var errStopped = errors.New("stopped")

// Batches yields the data batches of the latest intact snapshot, and then those of the log up to the first gap
// or damage. Each batch of the snapshot has the snapshot's last offset. Batches may be called once.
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
			if !l.LatestSnapshotOnly {
				err = r.check()
			}
		}
		if err == nil {
			return l.useSnapshot(r, yield)
		}
		if l.LatestSnapshotOnly {
			return err
		}
		if err = l.keepDamage(fmt.Errorf("snapshot %v: %w", id, err)); err != nil {
			return err
		}
	}
	return err
}

func (l *StoredLog) useSnapshot(r *SnapshotReader, yield func(CommittedBatch, error) bool) error {
	l.KRaft = raft.KRaftAt{Offset: max(r.id.Offset-1, 0), Version: r.KRaftVersion()}
	l.OneVoter = r.Voters().Len() == 1
	if l.Voters = r.Voters(); r.id.Offset == 0 { // the log repeats the bootstrap records
		return nil
	}
	l.History, l.Committed, l.Epoch, l.AppendTime = raft.History{End: r.id.Offset, Epochs: r.origins()}, r.id.Offset, r.id.Epoch, r.AppendTime()
	for b, err := range r.Batches() {
		b.BaseOffset, b.LastOffset = r.id.Offset-1, r.id.Offset-1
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
	if c.KRaftVersion != nil {
		l.KRaft = raft.KRaftAt{Offset: c.kraftAt, Version: *c.KRaftVersion}
	}
	if c.LeaderChange != nil {
		l.OneVoter = c.electorate == 1
	}
	if c.Voters != nil {
		l.Voters, l.OneVoter = *c.Voters, c.Voters.Len() == 1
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
	l.StaticVoters = decodeStaticVoters(b)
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
	size, err := f.Size()
	r := bufio.NewReaderSize(io.NewSectionReader(f, 0, size), 64<<10) // most batches are tiny
	for pos := int64(0); err == nil && pos < size; {
		var v batch.View
		if v, err = nextBatch(r, size-pos); err != nil {
			return fmt.Errorf("position %d of %d: %w", pos, size, err)
		}
		pos, err = pos+int64(v.Len()), visit(slices.Clone(v)) // parsed records share the memory of their batch
	}
	return err
}

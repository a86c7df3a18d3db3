package raftio

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// metadataPartition is the quorum's only partition. Its topic has a fixed id.
var (
	metadataPartition = ids.TopicPartition{Topic: ids.MetadataTopic, Partition: 0}
	metadataTopicID   = ids.TopicID{15: 1}
)

// store is the folder of one replica. Methods that write the log may be called only by the goroutine
// that drives the core. Any goroutine may call read() and the methods for snapshots.
type store struct {
	fs   vfs.FS
	dir  string
	log  *partlog.Log
	part vfs.File   // the snapshot that is being downloaded
	mark ids.Offset // content of highWatermarkFile
	// maxWrite is the largest write to the log. It must fit into a segment.
	maxWrite int

	committed    vfs.File   // committedFile; nil before the first write
	committedEnd ids.Offset // offset that was last written to it
	// activated is the offset after the first record of the latest epoch that had metadata records when the log was opened.
	activated ids.Offset
}

// openStore recovers the folder. The returned states are already on disk.
func openStore(o *Options) (*store, raft.HardState, raft.LogState, error) {
	s := &store{fs: o.FS, dir: o.Dir, maxWrite: min(maxWrite, int(o.Config.SegmentBytes))}
	hard, state, err := s.open(o)
	if err = markDamage(err); err != nil {
		if s.log != nil {
			err = errors.Join(err, s.log.Close(false))
		}
		return nil, hard, state, fmt.Errorf("metadata log %s: %w", o.Dir, err)
	}
	return s, hard, state, nil
}

func (s *store) open(o *Options) (raft.HardState, raft.LogState, error) {
	var state raft.LogState
	hard, err := loadElection(s.fs, s.dir)
	if err != nil {
		return hard, state, err
	}
	if err = s.removeLeftovers(); err == nil {
		state.Snapshots, err = s.listSnapshots()
	}
	if err != nil {
		return hard, state, err
	}
	// Only voters read highWatermarkFile and verify the committed records. An observer does not flush the
	// log, and fetches lost records again.
	if o.CanBeVoter {
		if s.mark, err = loadMark(s.fs, s.dir); err == nil {
			err = s.inspect(latestOffset(state.Snapshots))
		}
		if err != nil {
			return hard, state, err
		}
	}
	s.log, err = partlog.Open(partlog.Options{
		FS: s.fs, Dir: s.dir, TP: metadataPartition, TopicID: metadataTopicID, Config: o.logConfig(), Env: o.logEnv(),
		RecoveryPoint: s.mark, SnapshotEnd: oldestOffset(state.Snapshots),
	})
	if err != nil {
		return hard, state, err
	}
	if err = s.align(&state); err != nil {
		return hard, state, err
	}
	if err = s.scan(&state); err != nil {
		return hard, state, err
	}
	state.Committed = min(max(s.mark, s.loadCommitted(state.History())), state.End)
	if s.log.EndOffset() > s.log.StartOffset() {
		// A process may have been killed after it wrote the log and before the flush. The records that were
		// just read may then exist only in the page cache.
		err = s.log.Flush()
	}
	return hard, state, err
}

func oldestOffset(snaps []ids.OffsetAndEpoch) ids.Offset {
	if len(snaps) == 0 {
		return 0
	}
	return snaps[0].Offset
}

func latestOffset(snaps []ids.OffsetAndEpoch) ids.Offset {
	if n := len(snaps); n > 0 {
		return snaps[n-1].Offset
	}
	return 0
}

// removeLeftovers deletes the incomplete files of a process that ended while it wrote them. It also
// creates the folder.
func (s *store) removeLeftovers() error {
	names, err := s.fs.ReadDir(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		// Flush the parent folder too. If this is not done, a power cut may remove the new folder with all its
		// files.
		return errors.Join(s.fs.MkdirAll(s.dir), s.fs.SyncDir(filepath.Dir(s.dir)))
	}
	if err != nil {
		return err
	}
	for _, e := range names {
		_, suffix, ok := parseSnapshotName(e.Name)
		if ok && suffix != "" || e.Name == quorumStateFile+".tmp" {
			if err := deletion.Remove(s.fs, s.dir+"/"+e.Name, deletion.Unfinished); err != nil {
				return err
			}
		}
	}
	return nil
}

// listSnapshots lists the complete snapshots, the oldest first.
func (s *store) listSnapshots() ([]ids.OffsetAndEpoch, error) {
	names, err := s.fs.ReadDir(s.dir)
	if err != nil {
		return nil, err
	}
	var out []ids.OffsetAndEpoch
	for _, e := range names { // ReadDir sorts by name and therefore by offset
		if id, suffix, ok := parseSnapshotName(e.Name); ok && suffix == "" {
			out = append(out, id)
		}
	}
	return out, nil
}

// align makes the log and the snapshots consistent. If the log ends before the latest snapshot, a
// crash interrupted the download of this snapshot. align then empties the log, so that it continues
// after the snapshot. If the log does not begin at offset 0, align makes it begin at a snapshot.
func (s *store) align(state *raft.LogState) error {
	if n := len(state.Snapshots); n > 0 {
		latest := state.Snapshots[n-1]
		epoch, _ := s.log.LatestEpoch()
		empty := s.log.StartOffset() == s.log.EndOffset() && s.log.EndOffset() == latest.Offset
		if latest.Epoch > epoch && latest.Offset > 0 && !empty || latest.Offset > s.log.EndOffset() {
			if err := s.log.TruncateFullyAndStartAt(latest.Offset); err != nil {
				return err
			}
		}
	}
	first := s.log.StartOffset()
	if first == 0 {
		return nil
	}
	for len(state.Snapshots) > 0 && state.Snapshots[0].Offset < first {
		if err := s.removeSnapshot(state.Snapshots[0]); err != nil {
			return err
		}
		state.Snapshots = state.Snapshots[1:]
	}
	if len(state.Snapshots) == 0 {
		return fmt.Errorf("it begins at offset %d, but there is no snapshot of what came before", first)
	}
	_, err := s.log.AdvanceStartOffset(state.Snapshots[0].Offset)
	return err
}

// scan reads the voters in the latest snapshot, and the epochs and control records in the log.
func (s *store) scan(state *raft.LogState) error {
	state.Start, state.End = s.log.StartOffset(), s.log.EndOffset()
	var inSnapshot []raft.EpochOrigin
	if n := len(state.Snapshots); n > 0 {
		st, err := s.snapshotState(state.Snapshots[n-1])
		if err != nil {
			return err
		}
		inSnapshot = st.Origins
		if st.HasVoters {
			state.Voters = append(state.Voters, raft.VotersAt{Offset: st.ID.Offset - 1, Set: st.Voters})
		}
		if st.KRaftVersion > 0 {
			state.KRaft = append(state.KRaft, raft.KRaftAt{Offset: st.ID.Offset - 1, Version: st.KRaftVersion})
		}
		if state.Start > 0 {
			state.Epochs = []raft.EpochStart{{Epoch: state.Snapshots[0].Epoch, Start: state.Start}}
			state.Origins = originsInName(state.Snapshots[0])
		}
	}
	for at := state.Start; at < state.End; {
		data, err := s.read(at, 1<<20, state.End)
		if err != nil {
			return err
		}
		next, err := s.scanEntries(state, at, data)
		if err != nil {
			return err
		}
		if next <= at {
			return fmt.Errorf("%w: nothing to read at %d of %d", errRecords, at, state.End)
		}
		at = next
	}
	state.Origins = joinOrigins(inSnapshot, state.Origins)
	return nil
}

// scanEntries reads the encoded batches in `data`, and adds their epochs and control records to the
// log's state. It leaves out voter sets that the latest snapshot contains. It returns an error if the
// first batch does not contain the offset `at`, or if there is a gap between two batches.
func (s *store) scanEntries(state *raft.LogState, at ids.Offset, data []byte) (next ids.Offset, err error) {
	covered := ids.NoOffset
	if n := len(state.Voters); n > 0 {
		covered = state.Voters[n-1].Offset
	}
	for len(data) > 0 {
		v, rest, err := batch.Next(data)
		if err != nil {
			return next, err
		}
		if base := v.BaseOffset(); base > at || next > 0 && base != at {
			return next, fmt.Errorf("%w: offset %d follows where %d was expected", ErrDamaged, base, at)
		}
		data, next, at = rest, v.NextOffset(), v.NextOffset()
		if n := len(state.Epochs); n == 0 || v.LeaderEpoch() > state.Epochs[n-1].Epoch {
			state.Epochs = append(state.Epochs, raft.EpochStart{Epoch: v.LeaderEpoch(), Start: v.BaseOffset()})
			state.Origins = append(state.Origins, raft.EpochOrigin{Epoch: v.LeaderEpoch(), Start: v.BaseOffset(), Time: v.MaxTimestamp()})
		}
		if !v.IsControl() {
			s.activated = state.Origins[len(state.Origins)-1].Start + 1
			continue
		}
		c, err := parseControl(v)
		if err != nil {
			return next, err
		}
		if c.KRaftVersion != nil && c.kraftAt > covered {
			state.KRaft = append(state.KRaft, raft.KRaftAt{Offset: c.kraftAt, Version: *c.KRaftVersion})
		}
		if c.Voters != nil && c.votersAt > covered {
			state.Voters = append(state.Voters, raft.VotersAt{Offset: c.votersAt, Set: *c.Voters})
		}
	}
	return next, nil
}

func (s *store) snapshotPath(id ids.OffsetAndEpoch) string { return s.dir + "/" + SnapshotName(id) }

func (s *store) snapshotState(id ids.OffsetAndEpoch) (raft.SnapshotState, error) {
	r, err := OpenSnapshot(s.fs, s.snapshotPath(id))
	if err != nil {
		return raft.SnapshotState{}, err
	}
	defer r.Close()
	return r.state(), nil
}

// apply changes the log as the core decided. It combines consecutive appends into one write. The
// parameter `now` is the timestamp of control records, in ms since 1970.
func (s *store) apply(ops []raft.LogOp, now int64) error {
	var buf []byte
	var epoch ids.LeaderEpoch
	write := func() error {
		if len(buf) == 0 {
			return nil
		}
		_, err := s.log.AppendAsFollower(buf, epoch)
		buf = nil
		return err
	}
	for _, op := range ops {
		if op.Truncate != nil {
			if err := errors.Join(write(), s.truncate(*op.Truncate)); err != nil {
				return err
			}
			continue
		}
		data := op.Append.Data
		if data == nil {
			var err error
			if data, err = encodeControl(op.Append, now); err != nil {
				return err
			}
		}
		if len(buf)+len(data) > s.maxWrite {
			if err := write(); err != nil {
				return err
			}
		}
		buf, epoch = append(buf, data...), op.Append.Epoch
	}
	return write()
}

// maxWrite is the largest write to the log, in bytes. It equals the smallest segment size that Kafka
// allows for this log.
const maxWrite = 8 << 20

// truncate removes the record at the given offset and all later records. The offset must be the first
// offset of a batch.
//
// truncate first verifies the batches that contain the last 4096 offsets before this offset. If a base
// offset in these batches is damaged, the search for the position could return a wrong position, and
// too many records would be removed. 4096 offsets are enough: the index has an entry every 4 KiB, so
// the search reads at most 4 KiB, and 4 KiB contain fewer than 4096 records.
func (s *store) truncate(off ids.Offset) error {
	for at := max(s.log.StartOffset(), off-4096); at < off; {
		data, err := s.read(at, 1<<20, off)
		if err != nil {
			return err
		}
		if len(data) == 0 {
			return fmt.Errorf("%w: offset %d is missing in %s", ErrDamaged, at, s.dir)
		}
		for len(data) > 0 {
			v, rest, err := batch.Next(data)
			if err != nil {
				return err
			}
			data, at = rest, v.NextOffset()
		}
	}
	if err := s.log.TruncateTo(off); err != nil {
		return err
	}
	if end := s.log.EndOffset(); end != off {
		return fmt.Errorf("%w: truncated to %d, which is inside of a batch; the log ends at %d", errRecords, off, end)
	}
	return nil
}

// read returns a copy of consecutive batches of the log. The first batch contains the offset `from`.
// All records are before the offset `limit`. The result has at most `max` bytes, unless the first
// batch alone is larger.
//
// read verifies the CRC of each batch, because the records are applied, sent to other nodes, or decide
// elections. It also verifies the offset of each batch, which the CRC does not cover. The error for a
// damaged batch names the file and the position.
func (s *store) read(from ids.Offset, max int, limit ids.Offset) ([]byte, error) {
	sl, err := s.log.Read(from, max, limit, true)
	if err != nil {
		return nil, markDamage(err)
	}
	defer sl.Release()
	if sl.Len == 0 {
		return nil, nil
	}
	buf := make([]byte, sl.Len)
	if _, err = sl.ReadAt(buf, 0); err != nil {
		return nil, markDamage(err)
	}
	for at := 0; at < len(buf); {
		v, _, err := batch.Next(buf[at:])
		if err == nil {
			err = v.Check()
		}
		if err == nil {
			err = v.VerifyCRC()
		}
		if err == nil && (v.BaseOffset() > from || at > 0 && v.BaseOffset() != from || v.NextOffset() <= from) {
			err = fmt.Errorf("offsets %d to %d where %d was expected", v.BaseOffset(), v.LastOffset(), from)
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %s at byte %d: %w", ErrDamaged, sl.File.Name(), sl.Off+int64(at), err)
		}
		at, from = at+v.Len(), v.NextOffset()
	}
	return buf, nil
}

// markDamage wraps ErrDamaged around the error of a read that has found damage.
func markDamage(err error) error {
	if errors.Is(err, segment.ErrCorrupt) && !errors.Is(err, ErrDamaged) {
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return err
}

// readSnapshot adds a part of a snapshot to the reply for another node. The error is that of the disk.
func (s *store) readSnapshot(r raft.SnapshotReply) (raft.SnapshotReply, error) {
	err := s.readSnapshotPart(&r)
	switch {
	case errors.Is(err, fs.ErrNotExist): // retention has deleted it
		r.Err = raft.SnapshotNotFound
	case vfs.Unavailable(err): // the other node asks again
		r.Err = raft.UnknownServerError
	default:
		return r, err
	}
	return r, nil
}

func (s *store) readSnapshotPart(r *raft.SnapshotReply) error {
	f, err := s.fs.OpenFile(s.snapshotPath(r.ID), os.O_RDONLY)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	if r.Position >= size {
		r.Err = raft.PositionOutOfRange
		return nil
	}
	data := make([]byte, min(int64(clampBytes(r.MaxBytes)), size-r.Position))
	if _, err := f.ReadAt(data, r.Position); err != nil {
		return err
	}
	r.Data, r.Size = data, size
	return nil
}

// clampBytes limits n, the number of bytes that a request wants to read. The limit is necessary
// because the bytes are read into memory.
func clampBytes(n int32) int32 { return min(max(n, 1), maxWrite) }

// writeChunk writes a part of the snapshot that is being downloaded.
func (s *store) writeChunk(c *raft.SnapshotChunk) error {
	if c.Position == 0 || s.part == nil {
		s.dropPart()
		f, err := s.fs.OpenFile(s.snapshotPath(c.ID)+partSuffix, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
		if err != nil {
			return err
		}
		s.part = f
	}
	_, err := s.part.WriteAt(c.Data, c.Position)
	return err
}

func (s *store) dropPart() {
	if s.part != nil {
		s.part.Close() // an error does not matter, because install() flushes the downloaded file before it uses the file
		s.part = nil
	}
}

// install checks a downloaded snapshot, renames it to its final name, and makes the log begin after
// the snapshot. If the downloaded file is damaged, the returned state is nil. An error of accept leaves the log as it is.
func (s *store) install(id ids.OffsetAndEpoch, accept func(*SnapshotReader) error) (*raft.SnapshotState, error) {
	name := s.snapshotPath(id)
	err := s.part.Sync()
	s.dropPart()
	if err != nil {
		return nil, err
	}
	// Check the file before it is renamed. The next start would use any file with the final name.
	r, err := OpenSnapshot(s.fs, name+partSuffix)
	if err != nil {
		return nil, nil //nolint:nilerr // the download is repeated
	}
	r.id = id
	state, damage := r.state(), r.check()
	if damage == nil {
		err = accept(r)
	}
	if errors.Join(damage, r.Close()) != nil || err != nil {
		return nil, err // after damage the download is repeated
	}
	if err := publish(s.fs, name+partSuffix, name); err != nil {
		return nil, err
	}
	old, err := s.listSnapshots()
	if err != nil {
		return nil, err
	}
	// Set the offset in highWatermarkFile to 0 before the log is emptied. If the process crashes while it
	// empties the log, some of the records before the old offset may be missing. With the old offset, the
	// next start could report the log as damaged.
	if err := s.setMark(0); err != nil {
		return nil, err
	}
	if err := s.log.TruncateFullyAndStartAt(id.Offset); err != nil {
		return nil, err
	}
	for _, o := range old {
		if o.Offset < id.Offset {
			if err := s.removeSnapshot(o); err != nil {
				return nil, err
			}
		}
	}
	return &state, nil
}

func (s *store) removeSnapshot(id ids.OffsetAndEpoch) error {
	if err := deletion.Remove(s.fs, s.snapshotPath(id), deletion.Copied); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// dropPrefix removes the log before the given start offset. A snapshot at this offset must exist and
// is kept. Then dropPrefix removes the older snapshots, which the caller lists in `gone`. In this
// order, a crash leaves no gap between a snapshot and the log.
func (s *store) dropPrefix(start ids.Offset, now int64, hw ids.Offset, gone []ids.OffsetAndEpoch) error {
	if _, err := s.log.AdvanceStartOffset(start); err != nil {
		return err
	}
	if _, err := s.log.ApplyRetention(now, hw); err != nil {
		return err
	}
	for _, id := range gone {
		if err := s.removeSnapshot(id); err != nil {
			return err
		}
	}
	return nil
}

func (s *store) close(clean bool) error {
	s.dropPart()
	if s.committed != nil {
		s.committed.Close() // an error does not matter, because the file may be outdated anyway
		s.committed = nil
	}
	return s.log.Close(clean)
}

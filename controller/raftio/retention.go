package raftio

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"slices"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// WriteSnapshot writes a checkpoint of all records before a committed position. Then it deletes old
// snapshots (metadata.max.retention.ms and .bytes), and the log before the oldest remaining snapshot.
//
// The parameter `at` contains the offset after a committed record, and the epoch of this record, as
// the Listener received them. appendTime is the append time of this record in ms. WriteSnapshot runs
// on the caller's goroutine and blocks neither appends nor votes. Only one call may run at a time.
func (n *Node) WriteSnapshot(at ids.OffsetAndEpoch, appendTime int64, recs iter.Seq[[]byte]) error {
	var latest ids.OffsetAndEpoch
	var voters raft.VoterSet
	var kraft int16
	var history raft.History
	exists, allowed := false, false
	if !n.do(func(c *raft.Core, _ int64) {
		v := viewOf(c)
		latest, history = v.snapshot, c.Committed().Before(at.Offset)
		exists = v.hasSnap && at.Offset <= latest.Offset
		allowed = at.Offset <= v.hw && at.Offset > v.start && c.EpochAt(at.Offset) == at.Epoch
		voters, kraft, _ = c.VotersAt(at.Offset - 1)
	}) {
		return ErrClosed
	}
	if exists {
		return fmt.Errorf("%w: %v, the latest is %v", ErrSnapshotExists, at, latest)
	}
	if !allowed {
		return fmt.Errorf("%w: %v", ErrSnapshotNotAllowed, at)
	}
	err := WriteSnapshotFile(SnapshotOptions{
		FS: n.o.FS, Path: n.driver.store.snapshotPath(at), AppendTime: appendTime, Now: n.wall(), Epoch: at.Epoch,
		KRaftVersion: kraft, Voters: voters, History: history,
	}, recs)
	if err != nil {
		return err
	}
	var snaps []ids.OffsetAndEpoch
	if !n.do(func(c *raft.Core, _ int64) {
		c.SnapshotWritten(at)
		snaps = c.Snapshots()
		n.publish()
	}) {
		return ErrClosed
	}
	if !slices.Contains(snaps, at) {
		return errors.Join(fmt.Errorf("%w: %v, a later one was downloaded meanwhile", ErrSnapshotExists, at), n.driver.store.removeSnapshot(at))
	}
	return n.applyRetention(snaps)
}

// applyRetention deletes the oldest snapshots in snaps, and the log before the oldest remaining
// snapshot.
//
// While applyRetention runs, the loop may append to the log, truncate the log, or replace the log by a
// downloaded snapshot. This causes no error: the start of the log never moves back, and applyRetention
// ignores files that do not exist. In the worst case, applyRetention deletes less than it could.
func (n *Node) applyRetention(snaps []ids.OffsetAndEpoch) error {
	drop, err := n.driver.store.surplus(snaps, n.wall(), &n.o.Config)
	if err != nil || drop == 0 {
		return err
	}
	start, hw := snaps[drop].Offset, ids.NoOffset
	// The core must forget the records and snapshots before their files are deleted. Otherwise it could
	// offer them to a follower after the deletion.
	if !n.do(func(c *raft.Core, _ int64) {
		if hw = c.HighWatermark(); start <= hw {
			c.PrefixDropped(start)
			n.publish()
		}
	}) {
		return ErrClosed
	}
	if start > hw {
		return nil
	}
	return n.driver.store.dropPrefix(start, n.wall(), hw, snaps[:drop])
}

// surplus returns how many of the oldest snapshots must be deleted. This number includes snapshots
// whose file is missing: the log must begin at the oldest remaining snapshot, so the file of this
// snapshot must exist.
func (s *store) surplus(snaps []ids.OffsetAndEpoch, now int64, cfg *Config) (int, error) {
	sizes, total := make([]int64, len(snaps)), s.log.Size()
	for i, id := range snaps {
		info, err := s.fs.Stat(s.snapshotPath(id))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return 0, err
		}
		sizes[i] = info.Size
		total += info.Size
	}
	drop := 0
	for drop+1 < len(snaps) {
		age, err := s.snapshotTime(snaps[drop])
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return drop, err
		}
		tooOld := cfg.RetentionMs >= 0 && now-age > cfg.RetentionMs
		tooMuch := cfg.RetentionBytes >= 0 && total > cfg.RetentionBytes
		if err == nil && !tooOld && !tooMuch {
			break
		}
		total -= sizes[drop]
		drop++
	}
	return drop, nil
}

// snapshotTime is the append time of the last record in a snapshot, ms since 1970.
func (s *store) snapshotTime(id ids.OffsetAndEpoch) (int64, error) {
	r, err := OpenSnapshot(s.fs, s.snapshotPath(id))
	if err != nil {
		return 0, err
	}
	defer r.Close()
	return r.AppendTime(), nil
}

package raft

import (
	"fmt"
	"sort"

	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Entry is one record batch of the log.
type Entry struct {
	Base, Last ids.Offset
	Epoch      ids.LeaderEpoch
	Time       int64    // timestamp of a fetched batch
	Data       []byte   // the encoded batch; nil if the driver must encode Control
	Control    *Control // nil for batches of metadata records
}

// Control holds the records of a control batch. Each record is optional. The batch has them in the
// order of these fields.
type Control struct {
	LeaderChange *LeaderChange
	KRaftVersion *int16
	Voters       *VoterSet
	// KRaftAt and VotersAt are the offsets of the KRaftVersion and Voters records.
	KRaftAt, VotersAt ids.Offset
}

// place sets the offsets of the batch's records. The first record gets the offset base.
func (c *Control) place(base ids.Offset) {
	if c.LeaderChange != nil {
		base++
	}
	if c.KRaftVersion != nil {
		c.KRaftAt = base
		base++
	}
	c.VotersAt = base
}

// Count is the number of records.
func (c *Control) Count() int {
	n := 0
	for _, has := range []bool{c.LeaderChange != nil, c.KRaftVersion != nil, c.Voters != nil} {
		if has {
			n++
		}
	}
	return n
}

// LeaderChange is the first record of an epoch.
type LeaderChange struct {
	Leader           ids.NodeID
	Voters, Granting []ids.NodeID
}

// EpochStart is the first offset of a leader epoch.
type EpochStart struct {
	Epoch ids.LeaderEpoch
	Start ids.Offset
}

// LogState describes a log and its snapshots without the records. The core keeps it up to date; the
// driver has the files.
type LogState struct {
	Start, End ids.Offset
	// Epochs are in ascending order. Each epoch ends where the next epoch begins. The first entry begins
	// at the log start offset. If a snapshot ends there, the first entry has the epoch of the snapshot,
	// even if the log has no records of this epoch.
	Epochs []EpochStart
	// Snapshots are in ascending order. If the log start offset is greater than 0, the first snapshot ends
	// there.
	Snapshots []ids.OffsetAndEpoch
	// Voters and KRaft are the voter sets and the levels of kraft.version since the latest snapshot, in
	// ascending order. The first snapshot (0-0.checkpoint) is written by `gregor format` and has no
	// position in the log. For its voter set and level, Offset is NoOffset.
	Voters []VotersAt
	KRaft  []KRaftAt
	// Origins are the epochs of the log's History. Unlike Epochs, they are kept when their records are removed.
	Origins []EpochOrigin
	// Committed is the offset up to which the log was known to be committed when it was opened.
	Committed ids.Offset
}

// VotersAt is a voter set with the offset of its VotersRecord.
type VotersAt struct {
	Offset ids.Offset
	Set    VoterSet
}

// KRaftAt is a level of kraft.version and the offset of the record that set it.
type KRaftAt struct {
	Offset  ids.Offset
	Version int16
}

// raftLog answers questions about epochs and voters. It needs only the LogState, not the records.
type raftLog struct {
	LogState
	static VoterSet // controller.quorum.voters; used if Voters is empty
}

// last returns the end offset of the log and the epoch of the last record. The epoch is 0 if the log
// is empty.
func (l *raftLog) last() ids.OffsetAndEpoch {
	return ids.OffsetAndEpoch{Offset: l.End, Epoch: l.lastEpoch()}
}

func (l *raftLog) lastEpoch() ids.LeaderEpoch {
	if n := len(l.Epochs); n > 0 {
		return l.Epochs[n-1].Epoch
	}
	return 0
}

// endOffsetForEpoch returns the latest epoch in the log that is not later than the given epoch, and
// the end offset of that epoch.
func (l *raftLog) endOffsetForEpoch(epoch ids.LeaderEpoch) ids.OffsetAndEpoch {
	i := sort.Search(len(l.Epochs), func(i int) bool { return l.Epochs[i].Epoch > epoch })
	switch {
	case i == 0: // all epochs in this log are later than the given one, so the two logs differ from the first record on
		return ids.OffsetAndEpoch{Offset: l.Start, Epoch: 0}
	case i == len(l.Epochs):
		return ids.OffsetAndEpoch{Offset: l.End, Epoch: l.Epochs[i-1].Epoch}
	}
	return ids.OffsetAndEpoch{Offset: l.Epochs[i].Start, Epoch: l.Epochs[i-1].Epoch}
}

// validation is the leader's answer to a follower's position. Both fields are nil if the follower's
// log is a prefix of the leader's.
type validation struct{ diverging, snapshot *ids.OffsetAndEpoch }

// validate compares the end of a follower's log with this log. The field `diverging` is set if the
// follower must truncate its log first. The field `snapshot` is set if this log no longer has the
// records that the follower needs.
func (l *raftLog) validate(at ids.OffsetAndEpoch) validation {
	latest, have := l.latestSnapshot()
	if at.Offset == 0 && have && latest.Offset > 0 {
		return validation{snapshot: &latest} // loading the snapshot is faster than fetching the whole log
	}
	if l.Start == 0 && at.Offset == 0 {
		return validation{}
	}
	if have {
		earliest := l.Snapshots[0]
		if at.Offset < l.Start || at.Offset == l.Start && at.Epoch != earliest.Epoch || at.Epoch < earliest.Epoch {
			return validation{snapshot: &latest}
		}
	}
	end := l.endOffsetForEpoch(at.Epoch)
	if end.Epoch != at.Epoch || end.Offset < at.Offset {
		return validation{diverging: &end}
	}
	return validation{}
}

// truncationPoint returns the offset at which a follower must truncate this log. The parameter
// `leader` is an epoch and its end offset in the leader's log. After the truncation, the logs may
// still differ in an earlier epoch. The next fetch detects this (KIP-279).
func (l *raftLog) truncationPoint(leader ids.OffsetAndEpoch) ids.Offset {
	local := l.endOffsetForEpoch(leader.Epoch)
	if local.Epoch == leader.Epoch || leader.Epoch == 0 {
		return min(local.Offset, leader.Offset)
	}
	return local.Offset
}

func (l *raftLog) latestSnapshot() (ids.OffsetAndEpoch, bool) {
	if n := len(l.Snapshots); n > 0 {
		return l.Snapshots[n-1], true
	}
	return ids.OffsetAndEpoch{}, false
}

func (l *raftLog) append(e Entry) {
	invariant.Check(e.Base == l.End, "entry at %d appended to a log that ends at %d", e.Base, l.End)
	invariant.Check(e.Epoch >= l.lastEpoch(), "entry of epoch %d after epoch %d", e.Epoch, l.lastEpoch())
	if e.Epoch > l.lastEpoch() || len(l.Epochs) == 0 {
		l.Epochs = append(l.Epochs, EpochStart{e.Epoch, e.Base})
		l.Origins = append(l.Origins, EpochOrigin{e.Epoch, e.Base, e.Time})
	}
	if c := e.Control; c != nil {
		if c.KRaftVersion != nil {
			l.KRaft = append(l.KRaft, KRaftAt{c.KRaftAt, *c.KRaftVersion})
		}
		if c.Voters != nil {
			l.Voters = append(l.Voters, VotersAt{c.VotersAt, *c.Voters})
		}
	}
	l.End = e.Last + 1
}

func (l *raftLog) truncateTo(off ids.Offset) {
	l.End = min(l.End, off)
	l.Origins = l.History().Before(off).Epochs
	for n := len(l.Epochs); n > 0 && l.Epochs[n-1].Start >= off && (n > 1 || l.Start == 0); n-- {
		l.Epochs = l.Epochs[:n-1]
	}
	for n := len(l.Voters); n > 0 && l.Voters[n-1].Offset >= off; n-- {
		invariant.CountState(true, "raft: a change of the voters is truncated")
		l.Voters = l.Voters[:n-1]
	}
	for n := len(l.KRaft); n > 0 && l.KRaft[n-1].Offset >= off; n-- {
		l.KRaft = l.KRaft[:n-1]
	}
}

// install replaces the whole log by a snapshot.
func (l *raftLog) install(s SnapshotState) {
	l.Start, l.End = s.ID.Offset, s.ID.Offset
	l.Epochs = []EpochStart{{s.ID.Epoch, s.ID.Offset}}
	l.Snapshots = []ids.OffsetAndEpoch{s.ID}
	l.Voters, l.KRaft, l.Origins = nil, nil, s.Origins
	if s.HasVoters {
		l.Voters = []VotersAt{{s.ID.Offset - 1, s.Voters}}
	}
	if s.KRaftVersion > 0 {
		l.KRaft = []KRaftAt{{s.ID.Offset - 1, s.KRaftVersion}}
	}
}

// addSnapshot adds a snapshot that this node wrote.
func (l *raftLog) addSnapshot(id ids.OffsetAndEpoch) {
	if latest, ok := l.latestSnapshot(); !ok || latest.Offset < id.Offset {
		l.Snapshots = append(l.Snapshots, id)
	}
}

// forgetBefore removes all records and snapshots before the given offset, at which a snapshot ends.
func (l *raftLog) forgetBefore(start ids.Offset) {
	for len(l.Snapshots) > 1 && l.Snapshots[0].Offset < start {
		l.Snapshots = l.Snapshots[1:]
	}
	l.Start = max(l.Start, start)
	for len(l.Epochs) > 1 && l.Epochs[1].Start <= l.Start {
		l.Epochs = l.Epochs[1:]
	}
	// Keep the epoch of the earliest snapshot, even if the first record after it has a later epoch.
	if len(l.Snapshots) > 0 && l.Snapshots[0].Offset == l.Start {
		if e := l.Snapshots[0].Epoch; len(l.Epochs) == 0 || l.Epochs[0].Epoch > e {
			l.Epochs = append([]EpochStart{{e, l.Start}}, l.Epochs...)
		}
	}
}

// lastVoters is the latest voter set, even if it is not committed.
func (l *raftLog) lastVoters() VoterSet {
	if n := len(l.Voters); n > 0 {
		return l.Voters[n-1].Set
	}
	return l.static
}

// votersAt is the voter set that applies after the record at the given offset.
func (l *raftLog) votersAt(off ids.Offset) VoterSet {
	for i := len(l.Voters) - 1; i >= 0; i-- {
		if l.Voters[i].Offset <= off {
			return l.Voters[i].Set
		}
	}
	return l.static
}

func (l *raftLog) kraftAt(off ids.Offset) int16 {
	for i := len(l.KRaft) - 1; i >= 0; i-- {
		if l.KRaft[i].Offset <= off {
			return l.KRaft[i].Version
		}
	}
	return 0
}

func (l *raftLog) kraftVersion() int16 {
	if n := len(l.KRaft); n > 0 {
		return l.KRaft[n-1].Version
	}
	return 0
}

func (l *raftLog) String() string {
	return fmt.Sprintf("log [%d,%d) epochs %v", l.Start, l.End, l.Epochs)
}

// SnapshotState describes a downloaded snapshot.
type SnapshotState struct {
	ID           ids.OffsetAndEpoch
	KRaftVersion int16
	HasVoters    bool
	Voters       VoterSet
	Origins      []EpochOrigin
}

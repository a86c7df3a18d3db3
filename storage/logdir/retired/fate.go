package retired

import (
	"math"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
)

// A folder's fate is decided in two steps. When the metadata takes a replica from the broker, Departure.Evidence says
// what that proves. When the folder gives up its name, Decide compares all evidence with the folder's contents.

// Fate is what becomes of a folder.
type Fate uint8

const (
	// Delete puts the folder in the trash. Its files are removed after file.delete.delay.ms.
	Delete Fate = iota + 1
	// Wait keeps it for gregor topic undelete, until the controller purges the topic or the disk needs the space.
	Wait
	// Compare makes it a stray, which is deleted if the leader turns out to have its records. See Comparison.
	Compare
	// Keep makes it a stray without a topic id. It is deleted only if it has no records, or if the topic of its name has the same bytes.
	Keep
)

// Cause says why a replica leaves a broker.
type Cause uint8

// The causes.
const (
	NoRecord       Cause = iota // the metadata merely lacks it, as a snapshot of controllers that have lost data would
	TopicDeleted                // a record deletes the topic
	Moved                       // a record moves it away while the broker runs
	MovedWhileDown              // a starting broker replays such a record
	MovingBack                  // it is compacted, and a move adds it to a starting broker that has an old log of it
)

// Departure is what the metadata says about a replica that leaves.
type Departure struct {
	Cause  Cause
	Topic  ids.TopicID
	Before ids.LeaderEpoch // see Evidence
	// LastCopy says that the replica may have committed records which its leader lacks. It has not been in sync since an
	// unclean election, or since a snapshot, which may hide one.
	LastCopy bool
	// For MovedWhileDown: whether the replica was in the ISR, and its high watermark in the checkpoint.
	InSync    bool
	Watermark ids.Offset
}

// Evidence returns what the departure proves, which may be nothing.
func (d Departure) Evidence() []Evidence {
	e := Evidence{Topic: d.Topic, Before: d.Before}
	switch {
	case d.Cause == TopicDeleted:
		e.Why = deletion.TopicDeleted
	case d.LastCopy:
		return nil
	case d.Cause == Moved:
		e.Why = deletion.Reassigned
	case d.Cause == MovingBack:
		e.Why = deletion.Copied
	case d.Cause == MovedWhileDown && (d.Watermark > 0 || d.InSync):
		e.Committed = d.Watermark // it is compared first, because the disks of its successors may have gone back too
	default:
		return nil
	}
	return []Evidence{e}
}

// Evidence is what allows the deletion of a partition's folder. Folders are found by name, and the name may have
// passed to another topic or a later replica. So the evidence applies only if the folder's contents match it.
type Evidence struct {
	Why   deletion.Reason
	Topic ids.TopicID
	// Before limits the evidence to a log whose leader epochs are all lower. A log with a later epoch was written after
	// the partition had come back. AnyEpoch sets no limit.
	Before ids.LeaderEpoch
	// Committed is set instead of Why if the folder must be compared first. See Decision.Committed.
	Committed ids.Offset
}

// AnyEpoch is the value of Evidence.Before for a decision that is newer than the log.
const AnyEpoch = ids.LeaderEpoch(math.MaxInt32)

// Status is what the metadata says about the undeletion of a replica.
type Status struct {
	State State
	Name  string // set if the topic exists, and this broker has the replica
	// Before is above all leader epochs of a topic that waits. A log with such an epoch was written after the topic had
	// returned.
	Before    ids.LeaderEpoch
	DeletedAt int64 // ms
	// Metadata is the position of the metadata that says all this.
	Metadata ids.OffsetAndEpoch
	// Starting is set until the broker has retired the folders that the metadata does not assign to it.
	Starting bool
}

// WentBack reports whether the metadata may lack a deletion that it had at an earlier position: the quorum was recovered
// since, or its log is shorter. The position is zero if it is unknown.
func (s Status) WentBack(from ids.OffsetAndEpoch) bool {
	recovered := s.Metadata.Epoch-from.Epoch >= ids.RecoveryEpochGap/2 // the lost end of the log has used a few of these epochs
	return from != ids.OffsetAndEpoch{} && (recovered || s.Metadata.Offset < from.Offset || s.Metadata.Epoch < from.Epoch)
}

// Waiting is what a broker knows about a folder that waits.
type Waiting struct {
	Newer bool // see Decision
	// Described is a position of the metadata that had the deletion.
	Described ids.OffsetAndEpoch
}

// Returns reports whether the folder is the replica of a topic that exists. If the metadata is from before the deletion, the
// topic is back without an undeletion. In other metadata, gregor restore has used the id again.
func (w Waiting) Returns(s Status) bool {
	return s.State == Returned || s.Name != "" && s.WentBack(w.Described)
}

// Fate returns the fate of the folder when no undeletion needs it any more. Only a purge allows its deletion. That the
// metadata lacks the deletion shows a purge only if the metadata has not gone back, and lacks the topic too.
func (w Waiting) Fate(s Status) Fate {
	unexplained := s.State == Unneeded && s.Name != ""
	if w.Newer || unexplained || s.WentBack(w.Described) {
		return Compare
	}
	return Delete
}

// State says whether an undeletion needs the folder of a replica.
type State uint8

// The states.
const (
	Unneeded  State = iota
	CanReturn       // the topic is deleted, and can return
	Returned        // the topic has returned, and this broker has the replica
)

// Facts describe a replica at the moment when its folder gives up the partition's name.
type Facts struct {
	Evidence []Evidence
	Status   Status

	Topic ids.TopicID // in the folder; zero if that is unknown
	// LastEpoch returns the newest leader epoch of the log, or AnyEpoch if it is unknown. It is a function because it
	// may cost a read, which the deletion of a topic by a running broker does not need.
	LastEpoch func() ids.LeaderEpoch
	Watermark ids.Offset // in the checkpoint

	HasFolder bool // false if the log never had a record
	Open      bool // this process has opened the log
	Original  bool // it is not the copy of a move
	CleanStop bool // the broker's last stop was clean
}

// Decision is the fate of a folder, with what its later steps must know.
type Decision struct {
	Fate Fate
	Why  deletion.Reason // for Delete and Wait
	// Committed, for Compare, is the stored high watermark if this process has read the record of the replica's move,
	// and no unclean election before it. Otherwise it is 0.
	Committed ids.Offset
	// Newer, for Wait, says that the log has records from after the deletion that the metadata shows.
	Newer bool
	// Certain, for Wait, says that the known end of the log covers all that the replica has acknowledged.
	Certain bool
}

// Decide returns the fate of a folder.
func Decide(f Facts) Decision {
	why := f.reason()
	undeletable := f.Original && f.Status.State != Unneeded && (why == 0 || why == deletion.TopicDeleted)
	switch {
	case undeletable && f.HasFolder:
		d := Decision{Fate: Wait, Why: deletion.TopicDeleted, Certain: f.CleanStop}
		d.Newer = !f.sawDeparture() && f.LastEpoch() >= f.Status.Before
		if f.Open {
			d.Certain = f.sawDeparture()
		}
		return d
	case undeletable && f.sawDeparture() && f.Watermark <= 0: // the undeletion must know that the replica was empty
		return Decision{Fate: Wait, Why: deletion.TopicDeleted, Certain: true}
	case why != 0:
		return Decision{Fate: Delete, Why: why}
	case f.Topic.IsZero():
		return Decision{Fate: Keep}
	}
	return Decision{Fate: Compare, Committed: f.committed()}
}

// reason returns why the folder may be deleted, or 0. What cannot be read matches no evidence.
func (f Facts) reason() deletion.Reason {
	if !f.Open && f.Topic.IsZero() {
		return 0
	}
	for _, e := range f.Evidence {
		if e.Why != 0 && e.Topic == f.Topic && (e.Before == AnyEpoch || f.LastEpoch() < e.Before) {
			return e.Why
		}
	}
	return 0
}

func (f Facts) committed() ids.Offset {
	for _, e := range f.Evidence {
		if e.Committed > 0 && e.Topic == f.Topic && f.LastEpoch() < e.Before {
			return e.Committed
		}
	}
	return 0
}

// sawDeparture reports whether the broker was running when the replica left.
func (f Facts) sawDeparture() bool {
	return slices.ContainsFunc(f.Evidence, func(e Evidence) bool { return e.Topic == f.Topic && e.Before == AnyEpoch })
}

// Suffix returns the end of the folder's new name. Apache Kafka knows only the name, and removes a
// waiting folder when they start. So one that is Newer waits under the name of a stray.
func (d Decision) Suffix() string {
	if d.Fate == Delete || d.Fate == Wait && !d.Newer {
		return DeleteSuffix
	}
	return StraySuffix
}

// Unlisted returns the fate of a folder with DeleteSuffix that a starting broker does not find in its list of waiting
// replicas. `topic` returns Facts.Topic. `listComplete` is false if the list is missing or has invalid lines.
func Unlisted(name string, topic func() ids.TopicID, listComplete bool) Fate {
	switch {
	case !strings.HasPrefix(TokenOf(name), waitingPrefix):
		return Delete
	case !topic().IsZero(): // like the replica of a broker that has crashed, until the metadata shows that it is not needed
		return Wait
	case listComplete: // its removal was interrupted
		return Delete
	}
	return Keep
}

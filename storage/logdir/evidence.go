package logdir

import (
	"errors"
	"math"
	"os"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Evidence is what allows the deletion of a partition's directory. Directories are found by name, and the name may have
// passed to another topic or a later replica. So the evidence applies only if the directory's contents match it.
type Evidence struct {
	Why   deletion.Reason
	Topic ids.TopicID
	// Before limits the evidence to a log whose leader epochs are all lower. A log with a later epoch was written after
	// the partition had come back. AnyEpoch sets no limit.
	Before ids.LeaderEpoch
	// Committed is set instead of Why if the directory must be compared first. It becomes StrayReplica.Committed.
	Committed ids.Offset
}

// AnyEpoch is the value of Evidence.Before for a decision that is newer than the log.
const AnyEpoch = ids.LeaderEpoch(math.MaxInt32)

// Removed describes a partition's directory that was renamed.
type Removed struct {
	Partition ids.TopicPartition
	Path      string          // the new name
	Why       deletion.Reason // 0 if the directory has become stray
	Waits     bool            // for gregor topic undelete
}

// OnRemoval registers a function that learns of deleted and stray directories. Register it before the first removal.
func (s *Set) OnRemoval(f func([]Removed)) { s.onRemoval = f }

// AddEvidence records a decision that a starting broker has found in old metadata. It removes nothing, because later
// metadata may bring the partition back. The evidence counts if the directory leaves the set before its log is opened.
func (s *Set) AddEvidence(tp ids.TopicPartition, e Evidence) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.found[tp] != nil || s.futures[tp] != nil || s.logs[tp] != nil {
		s.evidence[tp] = append(s.evidence[tp], e)
	}
}

// reason returns why the directory of r may be deleted, or 0 if it must be kept. What cannot be read matches no evidence.
func (r *removal) reason(fsys vfs.FS) deletion.Reason {
	if len(r.evidence) == 0 {
		return 0
	}
	id := r.topicID(fsys)
	if r.log == nil && id.IsZero() {
		return 0
	}
	for _, e := range r.evidence {
		if e.Why != 0 && e.Topic == id && (e.Before == AnyEpoch || r.lastEpoch(fsys) < e.Before) {
			return e.Why
		}
	}
	return 0
}

// committed returns Evidence.Committed of the evidence that matches the directory, or 0.
func (r *removal) committed(fsys vfs.FS) ids.Offset {
	for _, e := range r.evidence {
		if e.Committed > 0 && r.lastEpoch(fsys) < e.Before {
			if id, _ := partlog.ReadMetadata(fsys, r.path); id == e.Topic {
				return e.Committed
			}
		}
	}
	return 0
}

// topicID returns the zero id if the directory's topic is unknown.
func (r *removal) topicID(fsys vfs.FS) ids.TopicID {
	switch {
	case r.log != nil:
		return r.log.TopicID()
	case r.path == "":
		return r.evidence[0].Topic
	}
	id, _ := partlog.ReadMetadata(fsys, r.path)
	return id
}

// lastEpoch returns the newest leader epoch of the log, or AnyEpoch if it is unknown.
func (r *removal) lastEpoch(fsys vfs.FS) ids.LeaderEpoch {
	if r.log != nil {
		last, _ := r.log.LatestEpoch()
		return last
	}
	b, err := vfs.ReadFile(fsys, r.path+"/"+epochs.FileName, 64<<20)
	if errors.Is(err, os.ErrNotExist) { // the log was never flushed
		return ids.NoEpoch
	}
	h, invalid := epochs.Parse(b)
	if err != nil || invalid != nil {
		return AnyEpoch
	}
	last, _ := h.Latest()
	return last.Epoch
}

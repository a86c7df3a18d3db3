package image

import (
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// These are values of the fields Leader and LeaderRecoveryState in a PartitionChangeRecord.
const (
	noLeaderChange   = -2
	noRecoveryChange = -1
	recovered        = 0
	recovering       = 1
)

// Has reports whether the given broker has a replica.
func (p *Partition) Has(broker ids.NodeID) bool {
	return p != nil && slices.Contains(p.Replicas, broker)
}

// Preferred returns the preferred leader, which is the first replica.
func (p *Partition) Preferred() ids.NodeID {
	if len(p.Replicas) == 0 {
		return ids.NoNode
	}
	return p.Replicas[0]
}

// Reassigning reports whether a reassignment is in progress.
func (p *Partition) Reassigning() bool { return len(p.Adding)+len(p.Removing) > 0 }

// IsEligible reports whether a replica that is not in sync with a leader is known to have all committed
// records. It is in the ELR, or it is the last member of the ISR and has not crashed since.
func (p *Partition) IsEligible(broker ids.NodeID) bool {
	return slices.Contains(p.ELR, broker) || !p.HasLeader() && !p.Recovering && slices.Contains(p.ISR, broker)
}

// IsComplete reports whether the metadata shows that a replica has all committed records.
func (p *Partition) IsComplete(broker ids.NodeID) bool {
	return p.IsEligible(broker) || p.HasLeader() && slices.Contains(p.ISR, broker)
}

// IsElectable reports whether an election may rely on a replica's log: it is in the ISR, the ELR or the last known ELR.
// Unlike an eligible replica, it may have lost records in a crash.
func (p *Partition) IsElectable(broker ids.NodeID) bool {
	return slices.Contains(p.ISR, broker) || slices.Contains(p.ELR, broker) || slices.Contains(p.LastKnownELR, broker)
}

// partitionOf converts a record to a partition. To save memory, partitions share equal lists. The
// parameter `previous` is the topic's previous partition, which usually has the same lists. It may be
// nil. Lists that differ are stored by the allocator m. If m is nil, the partition uses the slices of
// the record.
func partitionOf(r *records.PartitionRecord, previous *Partition, m *allocator) *Partition {
	if previous == nil {
		previous = &emptyPartition
	}
	nodes := func(s, other []ids.NodeID) []ids.NodeID {
		if len(s) == 0 {
			return nil
		}
		if slices.Equal(s, other) {
			return other
		}
		return m.keepNodes(s)
	}
	p := m.partition()
	p.Replicas = nodes(r.Replicas, previous.Replicas)
	p.ISR = nodes(r.ISR, p.Replicas)
	p.Adding = nodes(r.AddingReplicas, previous.Adding)
	p.Removing = nodes(r.RemovingReplicas, previous.Removing)
	p.ELR = nodes(r.EligibleLeaderReplicas, previous.ELR)
	p.LastKnownELR = nodes(r.LastKnownELR, previous.LastKnownELR)
	p.Leader, p.LeaderEpoch, p.PartitionEpoch = r.Leader, r.LeaderEpoch, r.PartitionEpoch
	p.AddedAt = r.AddedAt
	p.Recovering = r.LeaderRecoveryState == recovering
	p.UncleanEpoch = max(r.LeaderEpoch-1, 0) // an epoch without a leader precedes each unclean recovery
	if dirs := directoriesFor(r.Directories, len(r.Replicas)); slices.Equal(dirs, previous.Directories) {
		p.Directories = previous.Directories
	} else {
		p.Directories = m.keepDirs(dirs)
	}
	return p
}

// emptyPartition is the zero value of Partition. partitionOf uses it if there is no previous
// partition.
var emptyPartition Partition

// reuseEqual returns a slice with the elements of s. If the second slice has the same elements,
// reuseEqual returns the second slice, so that its memory is shared. If s is empty, the result is nil.
func reuseEqual[T comparable](s, other []T) []T {
	if len(s) == 0 {
		return nil
	}
	if slices.Equal(s, other) {
		return other
	}
	return s
}

// directoriesFor returns the log directories of a record. Records from before metadata version 3.7-IV2
// have no directories. For these records, it returns MigratingDir for each replica.
func directoriesFor(dirs []ids.DirectoryID, replicas int) []ids.DirectoryID {
	if len(dirs) == replicas {
		return dirs
	}
	dirs = make([]ids.DirectoryID, replicas)
	for i := range dirs {
		dirs[i] = ids.MigratingDir
	}
	return dirs
}

// Changed returns a copy of the partition p to which a change record was applied. The leader epoch
// increases if the record contains a leader, even if that broker is already the leader.
func (p *Partition) Changed(r *records.PartitionChangeRecord) (*Partition, error) {
	n := *p
	n.PartitionEpoch++
	replace(&n.Replicas, r.Replicas)
	replace(&n.ISR, r.ISR)
	replace(&n.Removing, r.RemovingReplicas)
	replace(&n.Adding, r.AddingReplicas)
	replace(&n.ELR, r.EligibleLeaderReplicas)
	replace(&n.LastKnownELR, r.LastKnownELR)
	if r.Directories != nil {
		if len(r.Directories) != len(n.Replicas) {
			return nil, fmt.Errorf("%d replicas in %d directories", len(n.Replicas), len(r.Directories))
		}
		n.Directories = r.Directories
	}
	n.Directories = directoriesFor(n.Directories, len(n.Replicas))
	if r.Leader != noLeaderChange {
		n.Leader = r.Leader
		n.LeaderEpoch++
	}
	switch r.LeaderRecoveryState {
	case noRecoveryChange:
	case recovered, recovering:
		n.Recovering = r.LeaderRecoveryState == recovering
	default:
		return nil, fmt.Errorf("leader recovery state %d", r.LeaderRecoveryState)
	}
	return &n, nil
}

// replace sets one list of the partition to the list in a change record. If the list in the record is
// nil, nothing changes.
func replace(to *[]ids.NodeID, from []ids.NodeID) {
	if from != nil {
		*to = reuseEqual(from, *to)
	}
}

func (p *Partition) equal(q *Partition) bool {
	return p.Leader == q.Leader && p.LeaderEpoch == q.LeaderEpoch && p.PartitionEpoch == q.PartitionEpoch &&
		p.AddedAt == q.AddedAt && p.Recovering == q.Recovering && slices.Equal(p.Replicas, q.Replicas) && slices.Equal(p.ISR, q.ISR) &&
		slices.Equal(p.Directories, q.Directories) && slices.Equal(p.Adding, q.Adding) && slices.Equal(p.Removing, q.Removing) &&
		slices.Equal(p.ELR, q.ELR) && slices.Equal(p.LastKnownELR, q.LastKnownELR)
}

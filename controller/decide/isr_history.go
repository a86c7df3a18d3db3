package decide

import (
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// isrHistory remembers, for each partition whose ISR is incomplete, up to when its replicas had all committed records.
// The metadata forgets this when a replica returns from a crash. Unclean recovery needs it to decide between logs that
// contradict each other.
//
// Like all of Sessions, it is not replicated. A new active controller begins with the ISR, the ELR and the last leader.
type isrHistory map[partitionKey][]replicaHistory

type replicaHistory struct {
	broker ids.NodeID
	until  commitPeriod
	// completeIn is set while only a crash keeps the replica out of the ELR. It is the incarnation that has crashed.
	completeIn ids.UUID
}

// commitPeriod is a state of a partition in which records could be committed: it had a leader, and at least
// min.insync.replicas members in its ISR.
type commitPeriod struct {
	partitionEpoch int32
	leaderEpoch    ids.LeaderEpoch
}

// These values are before all real periods.
var (
	// unknownPeriod stands for a replica that was out of sync before this controller became active.
	unknownPeriod = commitPeriod{partitionEpoch: -1, leaderEpoch: ids.NoEpoch}
	// lostPeriod stands for a replica that is known to have lost records.
	lostPeriod = commitPeriod{partitionEpoch: -2, leaderEpoch: ids.NoEpoch}
)

func (p commitPeriod) after(other commitPeriod) bool { return p.partitionEpoch > other.partitionEpoch }

// latestPossiblePeriod returns an upper bound of the last commit period of a partition.
func latestPossiblePeriod(p *image.Partition) commitPeriod {
	if p.HasLeader() {
		return commitPeriod{p.PartitionEpoch, p.LeaderEpoch}
	}
	return commitPeriod{p.PartitionEpoch, p.LeaderEpoch - 1}
}

// ObservePartitions tells the sessions of the changes in a batch of a decision that this controller has appended. It must be
// called before Sessions.Apply for that decision. The delta may be nil.
func (e *Env) ObservePartitions(d *Decision, delta *image.TopicsDelta) {
	defer e.forgetClearedReplicas(d)
	if delta == nil {
		return
	}
	history := e.Sessions.isrs
	for _, t := range delta.Deleted {
		for i := range t.Partitions {
			delete(history, partitionKey{t.ID, int32(i)})
		}
	}
	for _, t := range delta.Changed {
		minISR := e.minISR(t.New)
		for _, p := range t.Partitions {
			if key := (partitionKey{t.New.ID, p.Index}); p.Old != nil {
				history.update(key, p.Old, p.New, minISR)
				e.noteCrashedReplica(d.Session, key, p.Old, p.New, minISR)
			}
		}
	}
}

func (h isrHistory) update(key partitionKey, was, is *image.Partition, minISR int) {
	if len(is.ISR) == len(is.Replicas) {
		delete(h, key)
		return
	}
	last := unknownPeriod
	for _, r := range h[key] {
		if r.until.after(last) {
			last = r.until
		}
	}
	couldCommit := was.HasLeader() && len(was.ISR) >= min(minISR, len(was.Replicas))
	if couldCommit || last == unknownPeriod {
		last = latestPossiblePeriod(was)
	}
	replicas := make([]replicaHistory, 0, len(is.Replicas))
	for _, id := range is.Replicas {
		former, _ := was.DirectoryOf(id)
		present, _ := is.DirectoryOf(id)
		r := h.of(key, id)
		if former != present || couldCommit || !keepsComplete(was, is, minISR) {
			r.completeIn = ids.UUID{}
		}
		switch hasLostDisk := !is.HasLeader() && former != present; {
		case hasLostDisk:
			r.until = lostPeriod
		case was.IsElectable(id):
			r.until = last
		}
		replicas = append(replicas, r)
	}
	h[key] = replicas
}

// of returns what is known about a replica.
func (h isrHistory) of(key partitionKey, id ids.NodeID) replicaHistory {
	for _, r := range h[key] {
		if r.broker == id {
			return r
		}
	}
	return replicaHistory{broker: id, until: unknownPeriod}
}

// noteIncomplete records which replicas a broker reports as incomplete. Their files may be an old copy.
func (h isrHistory) noteIncomplete(id ids.NodeID, ends []extensions.LogEnd) {
	for _, end := range ends {
		replicas := h[partitionKey{end.Topic, end.Partition}]
		i := slices.IndexFunc(replicas, func(r replicaHistory) bool { return r.broker == id })
		if i >= 0 && end.Incomplete {
			replicas[i] = replicaHistory{broker: id, until: lostPeriod}
		}
	}
}

package decide

import (
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// These are values of the fields Leader and LeaderRecoveryState in a PartitionChangeRecord.
const (
	noLeaderChange   ids.NodeID = -2
	noRecoveryChange int8       = -1
	recovered        int8       = 0
	recovering       int8       = 1
)

// election is the kind of a leader election.
type election uint8

const (
	// online: the current leader stays if it can lead. Otherwise, the successor of a running transfer or the
	// first replica that can lead is elected.
	online election = iota
	// preferred: the first replica is elected if it can lead. If it cannot lead, the rules of an online
	// election apply.
	preferred
	// unclean: if any replica can lead, the rules of an online election apply. If no replica can lead, any
	// available replica is elected, and committed records may be lost.
	unclean
)

// change computes the next state of one partition. A replica can lead if it is available and
// holds every committed record: it is in the ISR or, while the ISR is empty, in the ELR
// (KIP-966).
type change struct {
	env *Env
	key partitionKey
	p   *image.Partition
	// stored is the partition in the image if disqualify has changed p, and otherwise nil.
	stored     *image.Partition
	available  func(ids.NodeID) bool
	mv         image.MetadataVersion
	minISR     int
	elrEnabled bool
	election   election
	// isPlanned is set if the caller waits for the leader before it appends an election (leader_transfers.go).
	isPlanned bool
	// The target state. Initially it is equal to the current state.
	isr, replicas, adding, removing []ids.NodeID
	recovering                      bool
	// moved is the new location that a broker reports for its replica, or nil.
	moved *replicaLocation
	// directoryFor returns the log directory of a new replica.
	directoryFor func(ids.NodeID) ids.DirectoryID
	// uncleanReplicas contains the replicas that may have lost committed records. They leave the ELR.
	uncleanReplicas []ids.NodeID

	elr []ids.NodeID // target state
	// awaited are the replicas for whose log ends the election waits.
	awaited []ids.NodeID
}

// replicaLocation is the log directory of a broker's replica.
type replicaLocation struct {
	broker ids.NodeID
	dir    ids.DirectoryID
}

// newChange returns a change whose target state is the current state of the partition. The function
// live reports whether a broker may lead. A replica is available if its broker may lead and its log
// directory is online.
func (e *Env) newChange(p *image.Partition, minISR int, live func(ids.NodeID) bool) *change {
	c := &change{
		env: e, p: p, mv: e.mv(), minISR: minISR, elrEnabled: e.elr(), isr: p.ISR, elr: p.ELR,
		replicas: p.Replicas, adding: p.Adding, removing: p.Removing, recovering: p.Recovering, directoryFor: e.directoryFor,
	}
	c.available = func(id ids.NodeID) bool {
		b := e.Image.Cluster.Broker(id)
		dir, ok := p.DirectoryOf(id)
		if c.moved != nil && c.moved.broker == id {
			dir = c.moved.dir
		}
		return ok && b != nil && live(id) && b.DirectoryOnline(dir)
	}
	return c
}

func (c *change) canLead(id ids.NodeID) bool {
	return (slices.Contains(c.isr, id) && !c.isrCrashed() || len(c.isr) == 0 && slices.Contains(c.elr, id)) && c.available(id)
}

// elect returns the new leader. The result `lossy` is true if the leader may lack committed records.
func (c *change) elect() (leader ids.NodeID, lossy bool) {
	if c.election == preferred && len(c.replicas) > 0 && c.canLead(c.replicas[0]) {
		return c.replicas[0], false
	}
	if c.canLead(c.p.Leader) {
		return c.p.Leader, false
	}
	for _, candidates := range [][]ids.NodeID{c.env.successors(c.key, c.p), c.replicas} {
		if i := slices.IndexFunc(candidates, c.canLead); i >= 0 {
			return candidates[i], false
		}
	}
	if leader = c.syncedLeader(); leader != ids.NoNode {
		return leader, false
	}
	if c.needsRecovery() {
		if s := c.source(); len(s.Brokers) > 0 {
			return c.returnedLeader(s)
		}
		leader = c.recoveryLeader()
	}
	if leader == ids.NoNode && c.election == unclean {
		leader = c.uncleanLeader()
	}
	return leader, leader != ids.NoNode
}

// updateELR computes the target ELR. While the ISR is smaller than min.insync.replicas, no records are
// committed, so a replica that leaves the ISR still has every committed record. If a reassignment
// removes a replica from the partition, its broker deletes the log, so updateELR removes this replica
// from the ELR. Kafka keeps such a replica in the ELR.
func (c *change) updateELR() {
	if !c.elrEnabled {
		for _, r := range c.uncleanReplicas { // the ELR may be left from the time when it was enabled
			c.elr = without(c.elr, r)
		}
		return
	}
	if len(c.isr) >= min(c.minISR, len(c.replicas)) {
		c.elr = nil
		return
	}
	var out []ids.NodeID
	complete := c.p.ELR
	if !c.isrCrashed() {
		complete = slices.Concat(complete, c.p.ISR)
	}
	for _, r := range complete {
		if slices.Contains(c.replicas, r) && !slices.Contains(c.isr, r) && !slices.Contains(c.uncleanReplicas, r) && !slices.Contains(out, r) {
			out = append(out, r)
		}
	}
	slices.Sort(out)
	c.elr = out
}

// record returns a PartitionChangeRecord with the changes, or nil if nothing changes.
func (c *change) record(topic ids.TopicID, index int32) *records.PartitionChangeRecord {
	r := &records.PartitionChangeRecord{PartitionID: index, TopicID: topic, Leader: noLeaderChange, LeaderRecoveryState: noRecoveryChange}
	c.key = partitionKey{topic, index}
	c.completeReassignment()
	c.updateELR()
	c.applyElection(r)
	if r.Leader == noLeaderChange && !containsAll(c.replicas, c.p.Replicas) {
		r.Leader = c.p.Leader // the same leader gets a new leader epoch, so that the removed replicas stop fetching
	}
	if r.ISR != nil || !c.elrEnabled {
		c.elr = nil
	}
	if !slices.Equal(c.elr, c.p.ELR) {
		r.EligibleLeaderReplicas = orEmpty(c.elr)
	}
	// If ELR is disabled, the last member stays in the ISR, even if its broker fails. If the ISR became
	// empty, the metadata would not show which replica has all committed records.
	if r.ISR == nil && (len(c.isr) > 0 || c.elrEnabled) && !slices.Equal(c.isr, c.p.ISR) {
		r.ISR = orEmpty(c.isr)
	}
	if c.mv.LeaderEpochBumpOnISRShrink() && r.Leader == noLeaderChange && r.ISR != nil && !containsAll(r.ISR, c.p.ISR) {
		r.Leader = c.p.Leader
	}
	c.updateLastKnownELR(r)
	c.recordDisqualification(r)
	c.applyAssignment(r)
	if c.recovering != c.p.Recovering {
		r.LeaderRecoveryState = recovered
		if c.recovering {
			r.LeaderRecoveryState = recovering
		}
	}
	if c.isEmpty(r) {
		return nil
	}
	return r
}

func (c *change) applyElection(r *records.PartitionChangeRecord) {
	leader, lossy := c.elect()
	if leader == c.p.Leader {
		return
	}
	r.Leader = leader
	isCleanWithoutISR := leader != ids.NoNode && !lossy && len(c.isr) == 0
	if isCleanWithoutISR || slices.Contains(c.elr, leader) {
		c.isr = []ids.NodeID{leader}
		c.elr = without(c.elr, leader)
	}
	if lossy {
		// The other replicas may have records that the new leader lacks. They rejoin the ISR
		// after they have truncated their logs.
		r.ISR = []ids.NodeID{leader}
		if !c.p.Recovering {
			r.LeaderRecoveryState = recovering
		}
	}
}

// updateLastKnownELR stores the former leader in the field LastKnownELR when the partition loses its
// leader. It clears this field when a new leader is elected.
func (c *change) updateLastKnownELR(r *records.PartitionChangeRecord) {
	switch {
	case !c.elrEnabled:
	case r.Leader == ids.NoNode && len(c.p.LastKnownELR) == 0:
		r.LastKnownELR = []ids.NodeID{c.p.Leader}
	case r.Leader >= 0 && len(c.p.LastKnownELR) > 0:
		r.LastKnownELR = []ids.NodeID{}
	case c.forgetsLastLeader(r):
		r.LastKnownELR = c.p.ISR
	}
}

// forgetsLastLeader reports whether a record empties an ISR that is the only trace of the last leader. That is the case if
// the partition has lost its leader before eligible leader replicas were enabled.
func (c *change) forgetsLastLeader(r *records.PartitionChangeRecord) bool {
	staysLeaderless := !c.p.HasLeader() && r.Leader == noLeaderChange
	emptiesISR := len(c.p.ISR) == 1 && r.ISR != nil && len(r.ISR) == 0
	return staysLeaderless && emptiesISR && len(c.p.LastKnownELR) == 0
}

func (c *change) isEmpty(r *records.PartitionChangeRecord) bool {
	return r.ISR == nil && r.EligibleLeaderReplicas == nil && r.LastKnownELR == nil && r.Leader == noLeaderChange &&
		r.LeaderRecoveryState == noRecoveryChange && r.Replicas == nil && r.Directories == nil &&
		r.AddingReplicas == nil && r.RemovingReplicas == nil
}

// completeReassignment completes a reassignment when every added replica is in sync. If the
// reassignment decreases the replication factor, all remaining replicas must be in sync too, because
// the removed replicas leave the ISR. A working leader is removed only by a planned change, such as CompleteReassignments.
func (c *change) completeReassignment() {
	if len(c.adding)+len(c.removing) == 0 {
		return
	}
	leaves := func(r ids.NodeID) bool { return slices.Contains(c.removing, r) }
	isr := slices.DeleteFunc(slices.Clone(c.isr), leaves)
	replicas := slices.DeleteFunc(slices.Clone(c.replicas), leaves)
	// A second reassignment may remove a replica that the first reassignment adds. This replica need not
	// join the ISR. Apache Kafka waits for such a replica indefinitely.
	adding := slices.DeleteFunc(slices.Clone(c.adding), leaves)
	switch {
	case len(c.removing) > 0 && (len(isr) == 0 || len(replicas) == 0),
		!containsAll(isr, adding),
		len(adding) < len(c.removing) && !containsAll(isr, replicas),
		leaves(c.p.Leader) && !c.isPlanned && c.canLead(c.p.Leader) && c.env.Sessions.preparesTransfers(c.p.Leader):
		return
	}
	c.isr, c.replicas, c.adding, c.removing = isr, replicas, nil, nil
}

// applyAssignment sets the fields for replicas and directories that have changed.
func (c *change) applyAssignment(r *records.PartitionChangeRecord) {
	replaced := !slices.Equal(c.replicas, c.p.Replicas)
	if replaced {
		r.Replicas = c.replicas
	}
	if c.mv.SupportsDirectories() && (replaced || c.moved != nil) {
		dirs := make([]ids.DirectoryID, len(c.replicas))
		for i, id := range c.replicas {
			dirs[i] = c.directoryOf(id)
		}
		if !slices.Equal(dirs, c.p.Directories) {
			r.Directories = dirs
		}
	}
	if !slices.Equal(c.adding, c.p.Adding) {
		r.AddingReplicas = orEmpty(c.adding)
	}
	if !slices.Equal(c.removing, c.p.Removing) {
		r.RemovingReplicas = orEmpty(c.removing)
	}
}

func (c *change) directoryOf(id ids.NodeID) ids.DirectoryID {
	if c.moved != nil && c.moved.broker == id {
		return c.moved.dir
	}
	if dir, ok := c.p.DirectoryOf(id); ok {
		return dir
	}
	return c.directoryFor(id)
}

// orEmpty returns a non-nil slice: in a change record nil means "unchanged" and an empty list
// means "none".
func orEmpty(s []ids.NodeID) []ids.NodeID {
	if s == nil {
		return []ids.NodeID{}
	}
	return s
}

func containsAll(s, of []ids.NodeID) bool {
	for _, r := range of {
		if !slices.Contains(s, r) {
			return false
		}
	}
	return true
}

func without(s []ids.NodeID, out ids.NodeID) []ids.NodeID {
	if !slices.Contains(s, out) {
		return s
	}
	return slices.DeleteFunc(slices.Clone(s), func(r ids.NodeID) bool { return r == out })
}

package decide

import (
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Unclean recovery (KIP-966) elects a leader when every replica that had all committed records has
// restarted after a crash, and so may have lost some. Brokers report their log ends in heartbeats, and
// the longest log wins (compare_logs.go). The metadata says for whom to wait, so a new active controller continues:
//
//	                                       with ELR                      without ELR
//	the last leader may be complete        LastKnownELR has it           the ISR has it; Recovering is set
//	the last leader has lost records       LastKnownELR is empty         the ISR is empty
//
// In the first state, the election waits a limited time for replicas that do not report. In the second
// state it waits for all of them, or for an operator.

const (
	// formerReplicaWaitMs limits the wait for a replica without which the last leader had gone on.
	formerReplicaWaitMs = 9000
)

// partitionKey identifies a partition.
type partitionKey struct {
	topic ids.TopicID
	index int32
}

// Recoveries describes the partitions whose unclean recovery waits.
type Recoveries struct {
	Partitions int
	First      ids.TopicPartition
	Brokers    []ids.NodeID // whose log ends are missing; sorted
}

func (r *Recoveries) add(tp ids.TopicPartition, brokers []ids.NodeID) {
	if r.Partitions++; r.Partitions == 1 {
		r.First = tp
	}
	for _, id := range brokers {
		if i, found := slices.BinarySearch(r.Brokers, id); !found {
			r.Brokers = slices.Insert(r.Brokers, i, id)
		}
	}
}

// needsRecovery reports whether the partition has no replica that is known to be complete.
func (c *change) needsRecovery() bool {
	return !c.p.HasLeader() && len(c.elr) == 0 && (len(c.p.ISR) == 0 || c.isrCrashed())
}

// isrCrashed reports whether the last member of the ISR may lack committed records.
func (c *change) isrCrashed() bool {
	return !c.p.HasLeader() && c.p.Recovering && len(c.replicas) > 1
}

// lastLeader returns the last leader of a partition that needs recovery. It returns NoNode if that
// replica is unknown or has lost records.
func (c *change) lastLeader() ids.NodeID {
	switch {
	case len(c.p.ISR) == 1:
		return c.p.ISR[0]
	case c.elrEnabled && len(c.p.LastKnownELR) == 1:
		return c.p.LastKnownELR[0]
	}
	return ids.NoNode
}

// recoveryLeader returns the leader for a partition that needs recovery. If the election must wait, it
// returns NoNode and sets c.awaited.
func (c *change) recoveryLeader() ids.NodeID {
	if len(c.replicas) == 1 {
		return c.uncleanLeader()
	}
	last := c.lastLeader()
	if c.available(last) && c.neverReports(last) {
		return last
	}
	var candidates, missing []ids.NodeID
	for _, id := range c.replicas {
		_, reported := c.logEnd(id)
		if reported || id == last || c.neverReports(id) && c.available(id) {
			candidates = append(candidates, id)
		}
		if c.awaits(id) {
			missing = append(missing, id)
		}
	}
	if len(missing) == 0 && c.wouldGuess(candidates) {
		c.awaited = slices.DeleteFunc(candidates, func(id ids.NodeID) bool { return !c.neverReports(id) })
		return ids.NoNode
	}
	leader, uncompared := c.bestLog(candidates), missing
	if slices.Contains(missing, last) {
		uncompared = without(c.replicas, last)
	}
	if c.available(leader) && (len(missing) == 0 || c.available(last) && c.env.waitedFor(uncompared, last)) {
		return leader
	}
	c.awaited = missing
	return ids.NoNode
}

// awaits reports whether the recovery waits for a replica.
func (c *change) awaits(id ids.NodeID) bool {
	_, reported := c.logEnd(id)
	switch {
	case c.env.Image.Cluster.Broker(id) == nil:
		return false
	case c.neverReports(id): // it is needed only as the last leader, or in place of one that has lost records
		return !c.available(id) && (id == c.lastLeader() || c.lastLeader() == ids.NoNode)
	}
	return !reported || !c.available(id)
}

// wouldGuess reports whether neither the logs nor the history show the best candidate, as after a recovery of the quorum.
// Only an operator may then risk the records of a log that is not reported.
func (c *change) wouldGuess(candidates []ids.NodeID) bool {
	wasInSync := func(id ids.NodeID) bool { return c.inSyncUntil(id).after(unknownPeriod) }
	isEmpty := func(id ids.NodeID) bool {
		end, reported := c.logEnd(id)
		return reported && end.Offset == 0 || !reported && c.inSyncUntil(id) == lostPeriod
	}
	rivals := slices.DeleteFunc(slices.Clone(candidates), isEmpty)
	return len(rivals) > 1 && slices.ContainsFunc(rivals, c.neverReports) && !slices.ContainsFunc(candidates, wasInSync)
}

// neverReports reports whether a broker sends no log ends, as those of Apache Kafka. The controller does not ask such a
// broker with Fetch, because a controller needs no credentials for the brokers' listeners.
func (c *change) neverReports(id ids.NodeID) bool {
	b := c.env.Image.Cluster.Broker(id)
	_, reported := c.logEnd(id)
	return b != nil && !reported && !extensions.Supports(b.Registration(), extensions.Gregor)
}

// waitedFor reports whether the last leader has been back for so long that the election goes on without
// the given replicas.
func (e *Env) waitedFor(replicas []ids.NodeID, last ids.NodeID) bool {
	limit := e.Config.Long(prop.GregorUncleanRecoveryTimeoutMs)
	if !slices.ContainsFunc(replicas, func(id ids.NodeID) bool { return !e.Sessions.outlived(last, id) }) {
		limit = min(limit, formerReplicaWaitMs)
	}
	return e.Sessions.heardFor(last, e.Now) >= limit
}

// uncleanLeader returns the available replica that probably has the most records, or NoNode.
func (c *change) uncleanLeader() ids.NodeID {
	available := slices.DeleteFunc(slices.Clone(c.replicas), func(id ids.NodeID) bool { return !c.available(id) })
	return c.bestLog(available)
}

// HasAllLogEnds reports whether an election for a partition without a leader can compare the logs of all replicas.
func (l *Sessions) HasAllLogEnds(topic ids.TopicID, index int32, p *image.Partition) bool {
	return len(p.Replicas) == 1 || !slices.ContainsFunc(p.Replicas, func(id ids.NodeID) bool {
		end, reported := l.logEnd(id, partitionKey{topic, index})
		return !reported || end.LeaderEpoch != p.LeaderEpoch
	})
}

// disqualify ends the claim of a replica that has lost records to lead without a comparison of logs. It
// reports whether the replica had such a claim. The only replica of a partition keeps it.
func (c *change) disqualify(id ids.NodeID) bool {
	waits := !c.p.HasLeader() && (slices.Contains(c.p.ISR, id) || slices.Contains(c.p.LastKnownELR, id))
	if len(c.replicas) == 1 || !waits && !slices.Contains(c.p.ELR, id) {
		return false
	}
	p := *c.p
	p.ISR, p.LastKnownELR = without(p.ISR, id), without(p.LastKnownELR, id)
	c.stored, c.p = c.p, &p
	c.isr, c.uncleanReplicas = p.ISR, []ids.NodeID{id}
	return true
}

// recordDisqualification adds the changes of disqualify to a record, unless it replaces the same lists.
func (c *change) recordDisqualification(r *records.PartitionChangeRecord) {
	if c.stored == nil {
		return
	}
	if r.ISR == nil && len(c.p.ISR) != len(c.stored.ISR) {
		r.ISR = orEmpty(c.p.ISR)
	}
	if r.LastKnownELR == nil && len(c.p.LastKnownELR) != len(c.stored.LastKnownELR) {
		r.LastKnownELR = orEmpty(c.p.LastKnownELR)
	}
}

// disqualifyIncomplete disqualifies the replicas that a broker reports as incomplete.
func (e *Env) disqualifyIncomplete(d *Decision, id ids.NodeID, ends []extensions.LogEnd) {
	done := map[partitionKey]bool{}
	for _, end := range ends {
		key, t := partitionKey{end.Topic, end.Partition}, e.Image.Topics.ByID(end.Topic)
		if !end.Incomplete || done[key] || t == nil || t.Partition(key.index) == nil {
			continue
		}
		done[key] = true
		// No replica counts as available: the election follows when the controller has stored this report.
		p := t.Partition(key.index)
		c := e.newChange(p, e.minISR(t), func(r ids.NodeID) bool { return r == p.Leader })
		if c.disqualify(id) {
			e.elect(d, c, t.ID, key.index)
		}
	}
}

// hasNewDirectory reports whether a broker stores its replica in dir because the former directory is gone.
func hasNewDirectory(p *image.Partition, b *image.Broker, dir ids.DirectoryID) bool {
	former, _ := p.DirectoryOf(b.ID)
	return former != ids.FullDir && !b.DirectoryOnline(former) && b.DirectoryOnline(dir)
}

package decide

import (
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// A replica that syncs its records before they count loses none of them in a crash. KIP-966 cannot know that, and removes it from
// the ELR. The controller remembers each replica that it has removed only for this reason, under the rules of the ELR. If the broker
// then reports that its disks are intact, the replica is complete, and the partition waits for no absent one.
//
// The replica does not stay in the ELR, because a disk may ignore syncs, or be a snapshot. So the logs that are present are still
// compared. A new active controller has forgotten these replicas, and waits as unclean_recovery.go says.

// keepsComplete reports whether a replica outside the ISR stays complete in a change: no record can be committed afterwards, and
// a new leader has all that were.
func keepsComplete(was, is *image.Partition, minISR int) bool {
	return len(is.ISR) < min(minISR, len(is.Replicas)) && (!is.HasLeader() || was.IsComplete(is.Leader))
}

// noteCrashedReplica remembers a replica that the registration of a new process has removed from the ISR or the ELR.
func (e *Env) noteCrashedReplica(s *SessionUpdate, key partitionKey, was, is *image.Partition, minISR int) {
	if s == nil || !s.NewIncarnation || !e.elr() || !keepsComplete(was, is, minISR) {
		return
	}
	former, replicas := e.Sessions.brokers[s.Broker], e.Sessions.isrs[key]
	i := slices.IndexFunc(replicas, func(r replicaHistory) bool { return r.broker == s.Broker })
	if former != nil && i >= 0 && was.IsComplete(s.Broker) && !is.IsComplete(s.Broker) {
		replicas[i].completeIn = former.incarnation
	}
}

// forgetClearedReplicas follows the decisions that clear the ELR, because they may let a smaller ISR commit records.
func (e *Env) forgetClearedReplicas(d *Decision) {
	history := e.Sessions.isrs
	forget := func(key partitionKey) {
		for i := range history[key] {
			history[key][i].completeIn = ids.UUID{}
		}
	}
	forgetsAll := false
	for _, v := range d.Records {
		switch r := v.Record.(type) {
		case *records.FeatureLevelRecord:
			forgetsAll = true
		case *records.ClearELRRecord:
			forgetsAll = forgetsAll || r.TopicName == ""
			if t := e.Image.Topics.ByName(r.TopicName); t != nil {
				for i := range t.Partitions {
					forget(partitionKey{t.ID, int32(i)})
				}
			}
		}
	}
	if forgetsAll {
		for key := range history {
			forget(key)
		}
	}
}

// syncedReplica returns a replica that has crashed and is still complete, or NoNode. It prefers an available one.
func (c *change) syncedReplica() ids.NodeID {
	found := ids.NoNode
	for _, r := range c.env.Sessions.isrs[c.key] {
		_, isCurrent := c.logEnd(r.broker)
		report, _ := c.env.Sessions.logEnd(r.broker, c.key)
		isIntact := isCurrent && r.completeIn != ids.UUID{} && r.completeIn == report.Survived
		if isIntact && slices.Contains(c.replicas, r.broker) && !c.available(found) {
			found = r.broker
		}
	}
	return found
}

// syncedLeader returns a leader that has all committed records, although no eligible replica is available. If there is none, or if
// other replicas may still report longer logs, it returns NoNode.
func (c *change) syncedLeader() ids.NodeID {
	synced := c.syncedReplica()
	if synced == ids.NoNode || len(c.isr) > 0 {
		return ids.NoNode
	}
	c.awaited = slices.DeleteFunc(slices.Clone(c.replicas), func(id ids.NodeID) bool { return !c.awaits(id) })
	hasWaited := len(c.awaited) == 0 || c.env.Sessions.heardFor(synced, c.env.Now) >= formerReplicaWaitMs
	if !c.available(synced) || !hasWaited {
		return ids.NoNode
	}
	leader := c.longestLog(c.replicas)
	best, _ := c.env.Sessions.logEnd(leader, c.key)
	if !c.available(leader) || best.Incomplete { // a longer log that has lost records contradicts the report
		return ids.NoNode
	}
	return leader
}

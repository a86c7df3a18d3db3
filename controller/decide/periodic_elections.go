package decide

import (
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// maxElections is the largest number of partitions that one periodic task changes at once.
const maxElections = 1000

// BalanceLeaders moves leadership back to preferred replicas that are in sync
// (auto.leader.rebalance.enable). It changes at most maxElections partitions; if this limit is
// reached, the second result is true.
func BalanceLeaders(e *Env) (d Decision, more bool) {
	elections := plannedElections{env: e, isOptional: true}
	e.Image.Topics.Each(func(t *image.Topic) bool {
		for i, p := range t.Partitions {
			if !p.HasLeader() || p.Leader == p.Preferred() || !slices.Contains(p.ISR, p.Preferred()) {
				continue
			}
			canTakeOver := e.active(p.Preferred()) && !e.Sessions.Health.PassesOver(p.Preferred()) && !e.Sessions.drains(p.Preferred())
			if !canTakeOver || e.Sessions.keeps(p.Leader, t.ID) || e.Sessions.drains(p.Leader) {
				continue
			}
			c := e.newChange(p, e.minISR(t), e.active)
			c.election = preferred
			if !elections.add(c, t.ID, int32(i)) {
				return false
			}
		}
		return true
	})
	return elections.decision()
}

// CompleteReassignments completes the reassignments that only wait for the transfer of their leadership. Its results are
// those of BalanceLeaders.
func CompleteReassignments(e *Env) (d Decision, more bool) {
	elections := plannedElections{env: e}
	e.Image.Topics.Each(func(t *image.Topic) bool {
		for i, p := range t.Partitions {
			if MayCompleteReassignment(p) && !elections.add(e.newChange(p, e.minISR(t), e.active), t.ID, int32(i)) {
				return false
			}
		}
		return true
	})
	return elections.decision()
}

// MayCompleteReassignment reports whether CompleteReassignments may change a partition.
func MayCompleteReassignment(p *image.Partition) bool {
	lags := func(r ids.NodeID) bool { return !slices.Contains(p.ISR, r) && !slices.Contains(p.Removing, r) }
	return slices.Contains(p.Removing, p.Leader) && !slices.ContainsFunc(p.Adding, lags)
}

// ElectLeaderless elects leaders for partitions that have no leader, if one of their replicas can
// lead. It changes at most maxElections partitions; if this limit is reached, the second result is
// true.
//
// Usually, the decision that makes a replica able to lead also elects this replica. Three cases remain
// for ElectLeaderless: unclean recovery, a configuration change that allows unclean elections, and an active
// controller that failed after it had unfenced a broker and before it elected the broker.
func ElectLeaderless(e *Env) (d Decision, more bool) {
	e.eachPartitionOf(ids.NoNode, func(t *image.Topic, i int32, p *image.Partition) bool {
		if !p.HasLeader() {
			c := e.newChange(p, e.minISR(t), e.active)
			c.election = e.electionOf(t.Name)
			before := len(d.Records)
			if e.elect(&d, c, t.ID, i); len(d.Records) == before && len(c.awaited) > 0 {
				d.Waiting.add(ids.TopicPartition{Topic: t.Name, Partition: i}, c.awaited)
			}
		}
		return len(d.Records) < maxElections
	})
	return d, len(d.Records) >= maxElections
}

// MayAllowElections reports whether the given records may allow the election of leaders for partitions
// that have none. If it returns true, the caller must call ElectLeaderless.
func MayAllowElections(recs []records.Versioned) bool {
	for _, v := range recs {
		switch r := v.Record.(type) {
		case *records.ConfigRecord:
			if r.Name == uncleanElectionKey {
				return true
			}
		case *records.PartitionChangeRecord:
			if r.Leader < 0 && (r.EligibleLeaderReplicas != nil && len(r.EligibleLeaderReplicas) == 0 || r.LeaderRecoveryState == recovering) {
				return true // an unclean recovery may begin
			}
		case *records.ClearELRRecord, *records.UnregisterBrokerRecord:
			return true
		case *records.RegisterBrokerRecord:
			if !r.Fenced { // a running broker has registered again with other log directories
				return true
			}
		}
	}
	return false
}

func (e *Env) elect(d *Decision, c *change, topic ids.TopicID, index int32) {
	if r := c.record(topic, index); r != nil {
		d.add(r, e.mv().PartitionVersion())
	}
}

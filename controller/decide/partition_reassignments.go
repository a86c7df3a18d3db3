package decide

import (
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AlterPartitionReassignments changes the replicas of partitions, or cancels reassignments (KIP-455,
// 860). If one partition has an error, the others are still changed.
//
// A reassignment first adds the new replicas to the existing ones. When all new replicas have joined
// the ISR, the old replicas are removed and the reassignment is complete (see
// change.completeReassignment). A reassignment without new replicas is complete at once.
func AlterPartitionReassignments(e *Env, req *kmsg.AlterPartitionAssignmentsRequest) (Decision, error) {
	resp := req.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
	resp.AllowReplicationFactorChange = req.AllowReplicationFactorChange
	d := Decision{Atomic: true, Reply: resp}
	if len(req.Topics) == 0 {
		resp.AllowReplicationFactorChange, resp.ErrorMessage = true, new(string) // as in Kafka
	}
	rules := rulesOf(e)
	for i := range req.Topics {
		out := kmsg.NewAlterPartitionAssignmentsResponseTopic()
		out.Topic = req.Topics[i].Topic
		for _, p := range req.Topics[i].Partitions {
			err := rules.checkReassignment(out.Topic, p.Partition, p.Replicas)
			if err == nil {
				err = e.reassign(&d, out.Topic, p.Partition, p.Replicas, req.AllowReplicationFactorChange)
			}
			r := kmsg.NewAlterPartitionAssignmentsResponseTopicPartition()
			r.Partition, r.ErrorCode, r.ErrorMessage = p.Partition, err.code(), err.message()
			out.Partitions = append(out.Partitions, r)
		}
		resp.Topics = append(resp.Topics, out)
	}
	if first, isNeeded := e.beforeFewerReplicas(d, rules); isNeeded {
		return first, nil
	}
	return e.afterTransfers(d), nil
}

// reassign appends the change of one partition. If the parameter `replicas` is nil, reassign cancels
// the partition's reassignment.
func (e *Env) reassign(d *Decision, name string, index int32, replicas []int32, allowFactorChange bool) *Error {
	topic := e.Image.Topics.ByName(name)
	if topic == nil {
		return errorf(kerr.UnknownTopicOrPartition, "Unable to find a topic named %s.", name)
	}
	p := topic.Partition(index)
	if p == nil {
		return errorf(kerr.UnknownTopicOrPartition, "Unable to find partition %s:%d.", name, index)
	}
	if e.Elected[partitionKey{topic.ID, index}] {
		return nil
	}
	if len(d.Records) >= MaxRecords {
		return &Error{Code: kerr.UnknownServerError.Code}
	}
	c := e.newChange(p, e.minISR(topic), e.active)
	c.isPlanned = true
	var err *Error
	if replicas == nil {
		err = e.revert(c, name, index)
	} else {
		err = e.retarget(c, nodes(replicas), allowFactorChange)
	}
	if err != nil {
		return err
	}
	if r := c.record(topic.ID, index); r != nil {
		d.add(r, e.mv().PartitionVersion())
	}
	return nil
}

// revert restores the replicas that the partition had before the reassignment. If the reassignment
// added all members of the ISR, revert needs an unclean election.
func (e *Env) revert(c *change, name string, index int32) *Error {
	if !c.p.Reassigning() {
		return &Error{Code: kerr.NoReassignmentInProgress.Code}
	}
	added := func(r ids.NodeID) bool { return slices.Contains(c.p.Adding, r) }
	c.replicas = slices.DeleteFunc(slices.Clone(c.replicas), added)
	c.isr = slices.DeleteFunc(slices.Clone(c.isr), added)
	c.adding, c.removing = nil, nil
	c.election = e.electionOf(name)
	if len(c.isr) > 0 {
		return nil
	}
	if len(c.replicas) == 0 {
		return errorf(kerr.InvalidReplicaAssignment, "Invalid replica assignment: addingReplicas contains all replicas.")
	}
	c.isr = c.replicas[:1]
	if c.election != unclean {
		return errorf(kerr.InvalidReplicaAssignment, "Unable to revert partition assignment for %s:%d because it would require an unclean leader election.", name, index)
	}
	return nil
}

// retarget sets the new list of replicas. The list begins with the wanted replicas, and ends with the
// replicas that will be removed.
func (e *Env) retarget(c *change, want []ids.NodeID, allowFactorChange bool) *Error {
	if err := e.checkAssignment(want, -1); err != nil {
		return err
	}
	if have := len(c.replicas) - len(c.removing); !allowFactorChange && have != len(want) {
		return errorf(kerr.InvalidReplicationFactor, "The replication factor is changed from %d to %d", have, len(want))
	}
	removed, added := difference(c.replicas, want), difference(want, c.replicas)
	c.replicas = slices.Concat(want, removed)
	// If this reassignment adds no replicas, c.adding keeps the replicas of an earlier reassignment, as in
	// Kafka. Some of these replicas may now be in c.removing too; completeReassignment handles this case.
	// The list c.removing is always replaced. Kafka may keep the list of the earlier reassignment, and
	// then removes a replica that the new reassignment wants to keep.
	c.removing = removed
	if len(added) > 0 {
		// Kafka forgets all earlier ones here. But only this list tells a returning broker that its compacted log is outdated.
		waiting := slices.DeleteFunc(slices.Clone(c.adding), func(r ids.NodeID) bool { return c.p.IsElectable(r) || e.active(r) && c.p.HasLeader() })
		c.adding = slices.Sorted(slices.Values(append(added, waiting...)))
	}
	return nil
}

// difference returns the members of the first list that are not in the second list, sorted.
func difference(s, other []ids.NodeID) []ids.NodeID {
	var out []ids.NodeID
	for _, r := range s {
		if !slices.Contains(other, r) {
			out = append(out, r)
		}
	}
	slices.Sort(out)
	return out
}

// ListPartitionReassignments lists the ongoing reassignments of the requested topics, or of all
// topics.
func ListPartitionReassignments(e *Env, req *kmsg.ListPartitionReassignmentsRequest) (Decision, error) {
	resp := req.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
	list := func(t *image.Topic, partitions []int32) {
		out := kmsg.NewListPartitionReassignmentsResponseTopic()
		out.Topic = t.Name
		for _, i := range partitions {
			if p := t.Partition(i); p != nil && p.Reassigning() {
				out.Partitions = append(out.Partitions, ongoingReassignment(i, p))
			}
		}
		if len(out.Partitions) > 0 {
			resp.Topics = append(resp.Topics, out)
		}
	}
	if req.Topics == nil {
		e.Image.Topics.Each(func(t *image.Topic) bool {
			var all []int32
			for i := range t.Partitions {
				all = append(all, int32(i))
			}
			list(t, all)
			return true
		})
	}
	for i := range req.Topics {
		if t := e.Image.Topics.ByName(req.Topics[i].Topic); t != nil {
			list(t, req.Topics[i].Partitions)
		}
	}
	return Decision{Reply: resp}, nil
}

func ongoingReassignment(index int32, p *image.Partition) kmsg.ListPartitionReassignmentsResponseTopicPartition {
	out := kmsg.NewListPartitionReassignmentsResponseTopicPartition()
	out.Partition, out.Replicas = index, brokerIDs(p.Replicas)
	out.AddingReplicas, out.RemovingReplicas = brokerIDs(p.Adding), brokerIDs(p.Removing)
	return out
}

func brokerIDs(in []ids.NodeID) []int32 {
	out := make([]int32, len(in))
	for i, n := range in {
		out[i] = int32(n)
	}
	return out
}

package sharemembers

import (
	"github.com/gregorbroker/gregor/groupcoord/assignor"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
)

func epochRecord(group string, epoch int32, hash int64) runtime.Record {
	return modern.Put(&records.ShareGroupMetadataKey{GroupID: group}, &records.ShareGroupMetadataValue{Epoch: epoch, MetadataHash: hash})
}

func memberMetadataRecord(group, member string, a *Metadata) runtime.Record {
	return modern.Put(&records.ShareGroupMemberMetadataKey{GroupID: group, MemberID: member}, &records.ShareGroupMemberMetadataValue{
		RackID: a.Rack, ClientID: a.ClientID, ClientHost: a.Host, SubscribedTopicNames: a.Topics.Names(),
	})
}

func currentAssignmentRecord(group, member string, s *MemberState) runtime.Record {
	v := &records.ShareGroupCurrentMemberAssignmentValue{MemberEpoch: s.Epoch, PreviousMemberEpoch: s.Previous}
	for _, t := range s.Assigned {
		v.AssignedPartitions = append(v.AssignedPartitions, records.ShareGroupCurrentMemberAssignmentTopicPartitions{TopicID: t.Topic, Partitions: t.Partitions})
	}
	return modern.Put(&records.ShareGroupCurrentMemberAssignmentKey{GroupID: group, MemberID: member}, v)
}

func targetRecord(group, member string, a assignor.Assignment) runtime.Record {
	v := &records.ShareGroupTargetAssignmentMemberValue{}
	for _, t := range a {
		v.TopicPartitions = append(v.TopicPartitions, records.ShareGroupTargetAssignmentMemberTopicPartition{TopicID: t.Topic, Partitions: t.Partitions})
	}
	return modern.Put(&records.ShareGroupTargetAssignmentMemberKey{GroupID: group, MemberID: member}, v)
}

func assignmentRecord(group string, epoch int32, at int64) runtime.Record {
	return modern.Put(&records.ShareGroupTargetAssignmentMetadataKey{GroupID: group},
		&records.ShareGroupTargetAssignmentMetadataValue{AssignmentEpoch: epoch, AssignmentTimestamp: at})
}

// memberTombstones returns the tombstones of a member that leaves.
func memberTombstones(group, member string) []runtime.Record {
	return []runtime.Record{
		modern.Tombstone(&records.ShareGroupCurrentMemberAssignmentKey{GroupID: group, MemberID: member}),
		modern.Tombstone(&records.ShareGroupTargetAssignmentMemberKey{GroupID: group, MemberID: member}),
		modern.Tombstone(&records.ShareGroupMemberMetadataKey{GroupID: group, MemberID: member}),
	}
}

// Tombstones returns the records that delete the group, which must be empty.
func (g *Group) Tombstones() []runtime.Record {
	return append(g.groups.retired.retire(g.Epoch),
		modern.Tombstone(&records.ShareGroupTargetAssignmentMetadataKey{GroupID: g.ID}),
		modern.Tombstone(&records.ShareGroupStatePartitionMetadataKey{GroupID: g.ID}),
		modern.Tombstone(&records.ShareGroupMetadataKey{GroupID: g.ID}),
	)
}

package promises

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
)

// member is a member of a group. The test sends its requests itself, because a client library would leave
// the group at its end, and would hide a lost membership by joining again.
type member struct {
	Group, ID string
	Epoch     int32 // the generation, in a classic group
}

func (c *client) joinClassic(group, topic string) member {
	c.findCoordinator(0, group)
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{topic}}
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.InstanceID, join.ProtocolType = group, new("instance-1"), "consumer"
	join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = 1_800_000, 60_000
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}}
	joined := ask(c, join, func(r *kmsg.JoinGroupResponse) int16 { return r.ErrorCode })
	assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: topic, Partitions: []int32{0}}}}
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group, sync.MemberID, sync.Generation, sync.ProtocolType, sync.Protocol = group, joined.MemberID, joined.Generation, new("consumer"), new("range")
	sync.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: joined.MemberID, MemberAssignment: assignment.AppendTo(nil)}}
	ask(c, sync, func(r *kmsg.SyncGroupResponse) int16 { return r.ErrorCode })
	return member{group, joined.MemberID, joined.Generation}
}

func (c *client) classicHeartbeat(m member) {
	req := kmsg.NewPtrHeartbeatRequest()
	req.Group, req.MemberID, req.Generation = m.Group, m.ID, m.Epoch
	ask(c, req, func(r *kmsg.HeartbeatResponse) int16 { return r.ErrorCode })
}

// joinConsumer joins a group of KIP-848 and waits for partitions.
func (c *client) joinConsumer(group, topic string) member {
	m := member{Group: group, ID: "consumer-member-000001"}
	rig.Await(c.t, func() error {
		if a := c.consumerHeartbeat(&m, topic).Assignment; a == nil || len(a.Topics) == 0 {
			return fmt.Errorf("the member of %s has no partitions", group)
		}
		return nil
	})
	return m
}

func (c *client) consumerHeartbeat(m *member, topic string) *kmsg.ConsumerGroupHeartbeatResponse {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch = m.Group, m.ID, m.Epoch
	req.RebalanceTimeoutMillis, req.SubscribedTopicNames, req.RackID = 60_000, []string{topic}, new("rack-1")
	if m.Epoch == 0 {
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	resp := ask(c, req, func(r *kmsg.ConsumerGroupHeartbeatResponse) int16 { return r.ErrorCode })
	m.Epoch = resp.MemberEpoch
	return resp
}

// joinShare joins a share group and waits for partitions.
func (c *client) joinShare(group, topic string) member {
	m := member{Group: group, ID: "c2hhcmUtbWVtYmVyLTAwMQ"}
	rig.Await(c.t, func() error {
		if a := c.shareHeartbeat(&m, topic).Assignment; a == nil || len(a.TopicPartitions) == 0 {
			return fmt.Errorf("the member of %s has no partitions", group)
		}
		return nil
	})
	return m
}

func (c *client) shareHeartbeat(m *member, topic string) *kmsg.ShareGroupHeartbeatResponse {
	req := kmsg.NewPtrShareGroupHeartbeatRequest()
	req.GroupID, req.MemberID, req.MemberEpoch, req.SubscribedTopicNames = m.Group, m.ID, m.Epoch, []string{topic}
	resp := ask(c, req, func(r *kmsg.ShareGroupHeartbeatResponse) int16 { return r.ErrorCode })
	m.Epoch = resp.MemberEpoch
	return resp
}

// acquire opens a share session and locks the available records of partition 0. It returns their
// delivery counts by offset.
func (c *client) acquire(m member, topic string) map[int64]int16 {
	req := kmsg.NewPtrShareFetchRequest()
	req.GroupID, req.MemberID, req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.MaxRecords, req.BatchSize = &m.Group, &m.ID, 1000, 1, 1<<20, 100, 100
	req.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: c.topicID(topic), Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}}
	counts := map[int64]int16{}
	rig.Await(c.t, func() error {
		resp := ask(c, req, func(r *kmsg.ShareFetchResponse) int16 { return r.ErrorCode })
		for _, t := range resp.Topics {
			for _, r := range t.Partitions[0].AcquiredRecords {
				for offset := r.FirstOffset; offset <= r.LastOffset; offset++ {
					counts[offset] = r.DeliveryCount
				}
			}
		}
		if len(counts) == 0 {
			return fmt.Errorf("%s gets no records: %+v", m.Group, resp)
		}
		return nil
	})
	return counts
}

// Kinds of acknowledgements.
const accept, release, reject = 1, 2, 3

// acknowledge must be the first request after acquire. The first kind belongs to the offset `first`.
func (c *client) acknowledge(m member, topic string, first int64, kinds ...int8) {
	c.acknowledgeBatches(m, topic, []acknowledgement{{FirstOffset: first, LastOffset: first + int64(len(kinds)) - 1, AcknowledgeTypes: kinds}})
}

type acknowledgement = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch

func (c *client) acknowledgeBatches(m member, topic string, batches []acknowledgement) {
	req := kmsg.NewPtrShareAcknowledgeRequest()
	req.GroupID, req.MemberID, req.ShareSessionEpoch = &m.Group, &m.ID, 1
	req.Topics = []kmsg.ShareAcknowledgeRequestTopic{{TopicID: c.topicID(topic), Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{
		AcknowledgementBatches: batches}}}}
	ask(c, req, func(r *kmsg.ShareAcknowledgeResponse) int16 {
		if r.ErrorCode != 0 {
			return r.ErrorCode
		}
		return r.Topics[0].Partitions[0].ErrorCode
	})
}

// commit stores an offset of partition 0.
func (c *client) commit(m member, topic string, offset int64) {
	p := kmsg.NewOffsetCommitRequestTopicPartition()
	p.Offset, p.LeaderEpoch, p.Metadata = offset, 0, new("from "+m.Group)
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.Generation = m.Group, m.ID, m.Epoch
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}}}
	ask(c, req, func(r *kmsg.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
}

// commitInTransaction adds an offset of partition 0 to the producer's transaction.
func (c *client) commitInTransaction(p producer, group, topic string, offset int64) {
	partition := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	partition.Offset = offset
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = *p.TransactionalID, p.ID, p.Epoch, group
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{partition}}}
	ask(c, req, func(r *kmsg.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
}

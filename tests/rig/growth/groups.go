package growth

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	consumerGroup = "consumers"
	shareGroup    = "workers"
	sessionMs     = 1_800_000
)

func (w *workload) joinGroups() error {
	w.consumer = *joinConsumerGroup("first")
	if err := w.consumerHeartbeat(); err != nil {
		return err
	}
	return w.formClassicGroup(1)
}

func joinConsumerGroup(member string) *kmsg.ConsumerGroupHeartbeatRequest {
	return &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: consumerGroup, MemberID: member,
		RebalanceTimeoutMillis: sessionMs, SubscribedTopicNames: []string{topic},
		Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}
}

// consumerHeartbeat sends a heartbeat of the first member. The next heartbeat acknowledges a new assignment.
func (w *workload) consumerHeartbeat() error {
	req := &w.consumer
	resp, err := ask[*kmsg.ConsumerGroupHeartbeatResponse](w.groups, req)
	if err != nil {
		return err
	}
	req.MemberEpoch, req.RebalanceTimeoutMillis = resp.MemberEpoch, -1
	req.SubscribedTopicNames, req.Topics = nil, nil
	if resp.Assignment != nil {
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, t := range resp.Assignment.Topics {
			owned := kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions}
			req.Topics = append(req.Topics, owned)
		}
	}
	return nil
}

// reconcile succeeds if the first member has acknowledged its assignment for the group's epoch.
func (w *workload) reconcile() error {
	if err := w.consumerHeartbeat(); err != nil {
		return err
	}
	resp, err := ask[*kmsg.ConsumerGroupDescribeResponse](w.groups, describeConsumerGroup())
	if err == nil && (resp.Groups[0].Epoch != w.consumer.MemberEpoch || w.consumer.Topics != nil) {
		return errNotYet
	}
	return err
}

func describeConsumerGroup() kmsg.Request {
	return &kmsg.ConsumerGroupDescribeRequest{Groups: []string{consumerGroup}}
}

// commit stores an offset of partition 0. The epoch is -1 for a client that is no member.
func (w *workload) commit(group, member string, epoch int32) error {
	return w.groups.send(&kmsg.OffsetCommitRequest{Version: 9, Group: group, MemberID: member, Generation: epoch,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: topic,
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: w.end, LeaderEpoch: -1}}}}})
}

// classicGroup is a stable group of the classic protocol.
type classicGroup struct {
	name, leader string
	generation   int32
	size         int
}

// formClassicGroup replaces the classic group by one with n members.
func (w *workload) formClassicGroup(n int) error {
	g := &w.classic
	*g = classicGroup{name: w.newName(), size: n}
	leader, err := w.newJoin(w.groups)
	if err != nil {
		return err
	}
	if err := w.groups.send(leader); err != nil {
		return err
	}
	for range g.size - 1 {
		c, err := w.dialCoordinator(0) // each member waits for its response on a connection of its own
		if err != nil {
			return err
		}
		join, err := w.newJoin(c)
		if err != nil {
			return err
		}
		if err := c.write(join); err != nil {
			return err
		}
	}
	if err := retry(w.ctx, w.checkAllJoined); err != nil {
		return err
	}
	resp, err := ask[*kmsg.JoinGroupResponse](w.groups, leader) // completes the rebalance
	if err != nil {
		return err
	}
	g.leader, g.generation = resp.LeaderID, resp.Generation
	return w.groups.send(&kmsg.SyncGroupRequest{Version: 4, Group: g.name, Generation: g.generation, MemberID: g.leader})
}

// newJoin returns the request with which a new member joins the classic group.
func (w *workload) newJoin(c *connection) (*kmsg.JoinGroupRequest, error) {
	join := &kmsg.JoinGroupRequest{Version: 9, Group: w.classic.name, ProtocolType: "growth",
		SessionTimeoutMillis: sessionMs, RebalanceTimeoutMillis: sessionMs,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "any"}}}
	resp, err := ask[*kmsg.JoinGroupResponse](c, join)
	if !errors.Is(err, kerr.MemberIDRequired) {
		return nil, errors.Join(err, errors.New("a new member was not told its id"))
	}
	join.MemberID = resp.MemberID
	return join, nil
}

func (w *workload) checkAllJoined() error {
	resp, err := w.describeClassicGroup()
	if err == nil && len(resp.Groups[0].Members) < w.classic.size {
		return errNotYet
	}
	return err
}

func (w *workload) describeClassicGroup() (*kmsg.DescribeGroupsResponse, error) {
	req := &kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{w.classic.name}}
	return ask[*kmsg.DescribeGroupsResponse](w.groups, req)
}

// worker is the first member of the share group.
type worker struct {
	heartbeat kmsg.ShareGroupHeartbeatRequest
	fetch     kmsg.ShareFetchRequest
}

func joinShareGroup(member string) *kmsg.ShareGroupHeartbeatRequest {
	return &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: shareGroup, MemberID: member,
		SubscribedTopicNames: []string{topic}}
}

// joinShareGroup returns when the worker has its partition.
func (w *workload) joinShareGroup() error {
	const member = "AAAAAAAAAAAAAAAAAAAAAg"
	w.worker.heartbeat = *joinShareGroup(member)
	w.worker.fetch = kmsg.ShareFetchRequest{Version: 1, GroupID: new(shareGroup), MemberID: new(member),
		MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 500, BatchSize: 500,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: w.topicID,
			Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}}}
	return retry(w.ctx, func() error {
		resp, err := w.shareHeartbeat()
		if err == nil && (resp.Assignment == nil || len(resp.Assignment.TopicPartitions) == 0) {
			return errNotYet
		}
		return err
	})
}

func (w *workload) shareHeartbeat() (*kmsg.ShareGroupHeartbeatResponse, error) {
	req := &w.worker.heartbeat
	resp, err := ask[*kmsg.ShareGroupHeartbeatResponse](w.groups, req)
	if err == nil {
		req.MemberEpoch, req.SubscribedTopicNames = resp.MemberEpoch, nil
	}
	return resp, err
}

// shareFetch produces a record, and fetches until the worker has acquired it.
func (w *workload) shareFetch() error {
	err := w.produce(&w.idempotent, smallValueBytes)
	for last := int64(-1); err == nil && last < w.end-1; {
		last, err = w.acquire()
	}
	return err
}

// acquire accepts the records of the last call, and returns the offset of the last new one.
func (w *workload) acquire() (last int64, _ error) {
	const accept = 1
	req := &w.worker.fetch
	acknowledged := &req.Topics[0].Partitions[0].AcknowledgementBatches
	resp, err := ask[*kmsg.ShareFetchResponse](w.leader, req)
	req.ShareSessionEpoch++
	*acknowledged = nil
	if err != nil {
		return 0, err
	}
	for _, t := range resp.Topics {
		for _, r := range t.Partitions[0].AcquiredRecords {
			*acknowledged = append(*acknowledged, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{
				FirstOffset: r.FirstOffset, LastOffset: r.LastOffset, AcknowledgeTypes: []int8{accept}})
			last = r.LastOffset
		}
	}
	if len(*acknowledged) == 0 {
		return 0, errNotYet
	}
	return last, nil
}

package growth

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// request is a row of the table.
type request struct {
	name string
	send func(*workload) error
	// growsWith has the sizes with which the cost may grow beyond Limit.
	growsWith exceptions
}

// exceptions has the name of a Size as its key.
type exceptions map[string]exception

type exception struct {
	reason string
	limit  int // replaces Limit; 0 means that the request is not measured
}

var (
	listed   = exception{reason: "the response lists them"}
	bisected = exception{reason: "above 4 MiB, a search opens and bisects the index files of a sealed segment", limit: 8}
)

const smallValueBytes = 100

// Special timestamps of ListOffsets.
const latest, earliest, maxTimestamp = -1, -2, -3

var requests = []request{
	{name: "Produce, and the follower's Fetch", send: func(w *workload) error {
		return w.produce(&w.idempotent, smallValueBytes)
	}},
	{name: "a transaction", send: func(w *workload) error {
		if err := w.produce(&w.transactional, smallValueBytes); err != nil {
			return err
		}
		return w.endTransaction(true)
	}},
	{name: "InitProducerId", send: func(w *workload) error {
		_, err := w.initProducer(nil)
		return err
	}, growsWith: exceptions{acls: {reason: "the authorizer searches any topic that the user may write"}}},

	// These come before Fetch, which loads the indexes of a sealed segment.
	{name: "ListOffsets, earliest", send: listOffsets(earliest, readUncommitted)},
	{name: "ListOffsets, latest", send: listOffsets(latest, readUncommitted)},
	{name: "ListOffsets, latest with read_committed", send: listOffsets(latest, readCommitted)},
	{name: "ListOffsets, largest timestamp", send: listOffsets(maxTimestamp, readUncommitted)},
	{name: "ListOffsets by timestamp", send: (*workload).searchByTime,
		growsWith: exceptions{sealedBatches: bisected, sealedAborts: bisected}},
	{name: "OffsetForLeaderEpoch", send: toLeader(&kmsg.OffsetForLeaderEpochRequest{Version: 4, ReplicaID: -1,
		Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: topic,
			Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{}}}}})},

	{name: "Fetch of an old record", send: func(w *workload) error {
		return w.fetchRecords(newFetch(w.middle().offset, readUncommitted))
	}},
	{name: "Fetch of an old record with read_committed", send: func(w *workload) error {
		return w.fetchRecords(newFetch(w.middle().offset, readCommitted))
	}},
	{name: "Fetch of the last record with read_committed", send: func(w *workload) error {
		return w.fetchRecords(newFetch(w.end-1, readCommitted))
	}},
	{name: "Fetch of the last record in a session", send: func(w *workload) error {
		w.session.SessionEpoch++
		w.session.Topics[0].Partitions[0].FetchOffset = w.end - 1
		return w.fetchRecords(&w.session)
	}},
	{name: "Fetch that asks for a new session", send: func(w *workload) (err error) {
		w.replacedSession, err = w.askForSession(w.replacedSession)
		return err
	}},
	{name: "Produce and ShareFetch", send: (*workload).shareFetch},

	{name: "a new connection with ApiVersions", send: func(w *workload) error {
		nc, err := w.cluster.Dial(w.ctx, w.cluster.Address)
		if err != nil {
			return err
		}
		defer nc.Close()
		return (&connection{Conn: nc}).send(apiVersions)
	}},
	{name: "Metadata of a topic", growsWith: exceptions{partitions: listed},
		send: toLeader(&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: new(topic)}}})},
	{name: "Metadata of all topics", send: toLeader(&kmsg.MetadataRequest{Version: 12}),
		growsWith: exceptions{partitions: listed, topics: listed}},
	{name: "DescribeCluster", send: toLeader(&kmsg.DescribeClusterRequest{Version: 1, EndpointType: 1})},
	{name: "DescribeConfigs of a topic", send: toLeader(&kmsg.DescribeConfigsRequest{Version: 4,
		Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic,
			ResourceName: topic}}})},
	{name: "DescribeLogDirs of a partition", send: toLeader(&kmsg.DescribeLogDirsRequest{Version: 4,
		Topics: []kmsg.DescribeLogDirsRequestTopic{{Topic: topic, Partitions: []int32{0}}}})},

	{name: "FindCoordinator", send: toLeader(findCoordinator(0))},
	{name: "Heartbeat", send: func(w *workload) error {
		g := &w.classic
		return w.groups.send(&kmsg.HeartbeatRequest{Version: 4, Group: g.name,
			Generation: g.generation, MemberID: g.leader})
	}},
	{name: "ConsumerGroupHeartbeat", send: (*workload).consumerHeartbeat},
	{name: "ShareGroupHeartbeat", send: func(w *workload) error {
		_, err := w.shareHeartbeat()
		return err
	}},
	{name: "OffsetCommit of a classic member", send: func(w *workload) error {
		return w.commit(w.classic.name, w.classic.leader, w.classic.generation)
	}},
	{name: "OffsetCommit of a consumer", send: func(w *workload) error {
		return w.commit(consumerGroup, w.consumer.MemberID, w.consumer.MemberEpoch)
	}},
	{name: "OffsetFetch of a group", send: toCoordinator(&kmsg.OffsetFetchRequest{Version: 9, RequireStable: true,
		Groups: []kmsg.OffsetFetchRequestGroup{{Group: consumerGroup, MemberEpoch: -1}}}),
		growsWith: exceptions{partitions: listed}}, // they are new to the group
	{name: "OffsetFetch of a partition", send: toCoordinator(&kmsg.OffsetFetchRequest{Version: 9, RequireStable: true,
		Groups: []kmsg.OffsetFetchRequestGroup{{Group: consumerGroup, MemberEpoch: -1,
			Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: topic, Partitions: []int32{0}}}}}})},
	{name: "DescribeGroups", growsWith: exceptions{members: listed},
		send: func(w *workload) error {
			_, err := w.describeClassicGroup()
			return err
		}},
	{name: "ConsumerGroupDescribe", send: toCoordinator(describeConsumerGroup()),
		growsWith: exceptions{members: listed, partitions: listed}},
	{name: "ListGroups", send: toCoordinator(&kmsg.ListGroupsRequest{Version: 5}),
		growsWith: exceptions{groups: listed}},
}

var apiVersions = &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "growth", ClientSoftwareVersion: "1"}

func toLeader(req kmsg.Request) func(*workload) error {
	return func(w *workload) error { return w.leader.send(req) }
}

func toCoordinator(req kmsg.Request) func(*workload) error {
	return func(w *workload) error { return w.groups.send(req) }
}

func listOffsets(timestamp int64, isolation int8) func(*workload) error {
	return toLeader(newListOffsets(timestamp, isolation))
}

func newListOffsets(timestamp int64, isolation int8) kmsg.Request {
	return &kmsg.ListOffsetsRequest{Version: 8, ReplicaID: -1, IsolationLevel: isolation,
		Topics: []kmsg.ListOffsetsRequestTopic{{Topic: topic,
			Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: timestamp}}}}}
}

func (w *workload) searchByTime() error {
	want := w.middle()
	resp, err := ask[*kmsg.ListOffsetsResponse](w.leader, newListOffsets(want.timestamp, readUncommitted))
	if err == nil && resp.Topics[0].Partitions[0].Offset != want.offset {
		return fmt.Errorf("found offset %d instead of %d", resp.Topics[0].Partitions[0].Offset, want.offset)
	}
	return err
}

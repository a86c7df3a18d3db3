package integration

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// do sends a request in exactly the given version.
func do[R kmsg.Response](b *broker, req kmsg.Request, version int16) R {
	b.T.Helper()
	req.SetVersion(version)
	resp, err := b.client("c").Do(b.T.Context(), req)
	if err != nil {
		b.T.Fatal(err)
	}
	return resp.(R)
}

// TestClientNamesItsNode: a client that has reached another node than it wanted learns that its addresses
// are outdated (KIP-1242). The error codes are those of Apache Kafka 4.4.0.
func TestClientNamesItsNode(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t)
		here, other := node.ClusterID, "other"
		for _, c := range []struct {
			cluster *string
			node    int32
			want    int16
		}{
			{nil, -1, 0}, {&here, 1, 0},
			{&here, -1, kerr.InvalidRequest.Code}, {nil, 1, kerr.InvalidRequest.Code},
			{&here, 5, kerr.RebootstrapRequired.Code}, {&other, 1, kerr.RebootstrapRequired.Code},
		} {
			req := kmsg.NewPtrApiVersionsRequest()
			req.ClientSoftwareName, req.ClientSoftwareVersion, req.ClusterID, req.NodeID = "test", "1", c.cluster, c.node
			if resp := do[*kmsg.ApiVersionsResponse](b, req, 5); resp.ErrorCode != c.want || (len(resp.ApiKeys) > 0) != (c.want == 0) {
				t.Errorf("node %d: error %d and %d keys, want error %d", c.node, resp.ErrorCode, len(resp.ApiKeys), c.want)
			}
		}
	})
}

// TestTransactionalOffsetsByTopicID commits offsets by topic id (KIP-1319). The error codes are those of
// Apache Kafka 4.4.0.
func TestTransactionalOffsetsByTopicID(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "offsets.topic.num.partitions=1") // so that all groups have the coordinator that joinGroup waits for
		if err := b.Create("t", 1, 1); err != nil {
			t.Fatal(err)
		}
		member := b.member("g", "AAAAAAAAAAAAAAAAAAAAAQ") // of group g; waits for the coordinator
		if member.ErrorCode != 0 {
			t.Fatal(kerr.ErrorForCode(member.ErrorCode))
		}
		p := b.producerOf("x", 60_000)
		name, metadata := "t", kmsg.NewPtrMetadataRequest()
		metadata.Topics = []kmsg.MetadataRequestTopic{{Topic: &name}}
		topic := ask[*kmsg.MetadataResponse](b, metadata).Topics[0].TopicID
		for name, c := range map[string]struct {
			group     string
			topic     [16]byte
			partition int32
			epoch     int32
			member    string
			want      int16
		}{
			"good":                   {"other", topic, 0, -1, "", 0},
			"unknown topic id":       {"other", [16]byte{9}, 0, -1, "", kerr.UnknownTopicID.Code},
			"unknown partition":      {"other", topic, 7, -1, "", kerr.UnknownTopicOrPartition.Code},
			"member without a group": {"none", topic, 0, 3, "m", kerr.GroupIDNotFound.Code},
			"stale epoch":            {"g", topic, 0, 77, *member.MemberID, kerr.StaleMemberEpoch.Code},
			"unknown member":         {"g", topic, 0, 1, "BBBBBBBBBBBBBBBBBBBBBQ", kerr.UnknownMemberID.Code},
		} {
			req := kmsg.NewPtrTxnOffsetCommitRequest()
			req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group, req.Generation, req.MemberID = "x", p.ProducerID, p.ProducerEpoch, c.group, c.epoch, c.member
			part := kmsg.NewTxnOffsetCommitRequestTopicPartition()
			part.Partition, part.Offset = c.partition, 5
			req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{TopicID: c.topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{part}}}
			got := do[*kmsg.TxnOffsetCommitResponse](b, req, 6).Topics[0]
			for got.Partitions[0].ErrorCode == kerr.CoordinatorLoadInProgress.Code { // producers send the request again
				time.Sleep(10 * time.Millisecond)
				got = do[*kmsg.TxnOffsetCommitResponse](b, req, 6).Topics[0]
			}
			if got.TopicID != c.topic || got.Partitions[0].ErrorCode != c.want {
				t.Errorf("%s: %+v, want error %d", name, got, c.want)
			}
		}
	})
}

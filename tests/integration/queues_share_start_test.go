package integration

import (
	"encoding/json"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tests/rig"
)

var oneShareCoordinator = []string{"share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1",
	"share.coordinator.state.topic.num.partitions=1", "offsets.topic.num.partitions=1"}

// startShareGroup starts a broker with an empty topic t, and a member of share group g.
func startShareGroup(t *testing.T, properties ...string) *shareReader {
	b := startBroker(t, append(properties, oneShareCoordinator...)...)
	if err := b.Create("t", 1, 1); err != nil {
		t.Fatal(err)
	}
	return &shareReader{b: b, topic: b.joinShareGroup(shareMember)}
}

// fetchOf returns a ShareFetch of a member of group g for one partition.
func (r *shareReader) fetchOf(member string, epoch, partition, waitMs int32) *kmsg.ShareFetchRequest {
	req := kmsg.NewPtrShareFetchRequest()
	req.Version, req.GroupID, req.MemberID, req.ShareSessionEpoch = 2, kmsg.StringPtr("g"), &member, epoch
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.MaxRecords, req.BatchSize = waitMs, 1, 1<<20, 500, 500
	req.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: r.topic, Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: partition}}}}
	return req
}

// wantFirst fails unless the first fetch of a new member acquires records from the given offset.
func (r *shareReader) wantFirst(member string, partition int32, offset int64) {
	r.b.T.Helper()
	resp := ask[*kmsg.ShareFetchResponse](r.b, r.fetchOf(member, 0, partition, 20_000))
	if p := resp.Topics[0].Partitions[0]; len(p.AcquiredRecords) == 0 || p.AcquiredRecords[0].FirstOffset != offset {
		r.b.T.Fatalf("%s acquires %+v with error %d, want offset %d", member, p.AcquiredRecords, p.ErrorCode, offset)
	}
}

// closeSession ends the share session of the member.
func (r *shareReader) closeSession() {
	r.b.T.Helper()
	req := kmsg.NewPtrShareAcknowledgeRequest()
	req.GroupID, req.MemberID, req.ShareSessionEpoch = kmsg.StringPtr("g"), kmsg.StringPtr(shareMember), -1
	rig.Must(r.b.T, kerr.ErrorForCode(ask[*kmsg.ShareAcknowledgeResponse](r.b, req).ErrorCode))
	r.epoch = 0
}

// leave removes the member from the group, but not its session.
func (r *shareReader) leave() {
	r.b.T.Helper()
	req := kmsg.NewPtrShareGroupHeartbeatRequest()
	req.GroupID, req.MemberID, req.MemberEpoch = "g", shareMember, -1
	rig.Must(r.b.T, kerr.ErrorForCode(ask[*kmsg.ShareGroupHeartbeatResponse](r.b, req).ErrorCode))
}

// describe returns the offsets of group g, and the statistics of its partitions.
func (r *shareReader) describe() (offsets []kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition, stats []extensions.ShareStats) {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "g"}}
	extensions.AskStatsTag.Ask(&req.UnknownTags)
	resp := ask[*kmsg.DescribeShareGroupOffsetsResponse](r.b, req)
	resp.UnknownTags.Each(func(_ uint32, text []byte) { rig.Must(r.b.T, json.Unmarshal(text, &stats)) })
	for _, t := range resp.Groups[0].Topics {
		offsets = append(offsets, t.Partitions...)
	}
	return offsets, stats
}

// send writes records to a partition of topic t.
func (r *shareReader) send(partition int32, records int) {
	r.b.T.Helper()
	for range records {
		req := produceRequest(r.b.T, 1)
		req.Topics[0].TopicID, req.Topics[0].Partitions[0].Partition = r.topic, partition
		rig.Must(r.b.T, kerr.ErrorForCode(ask[*kmsg.ProduceResponse](r.b, req).Topics[0].Partitions[0].ErrorCode))
	}
}

func TestAddedSharePartitionStartsAtItsBeginning(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		r := startShareGroup(t)
		if added, err := kadm.NewClient(r.b.Client).CreatePartitions(t.Context(), 1, "t"); err != nil || added.Error() != nil {
			t.Fatal(err, added)
		}
		r.send(1, 3)
		rig.Until(r.b.T, "the group has a state for the new partition", func() bool {
			offsets, _ := r.describe()
			return len(offsets) == 2
		})
		r.wantFirst("a", 1, 0)
	})
}

// The only member has fetched from a quiet partition, and restarts. The group must get the records that arrive meanwhile.
func TestChosenStartOffsetOutlivesTheMember(t *testing.T) {
	t.Parallel()
	for name, before := range map[string]int{"empty": 0, "with old records": 2} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				r := startShareGroup(t)
				r.send(0, before)
				ask[*kmsg.ShareFetchResponse](r.b, r.fetchOf(shareMember, 0, 0, 0))
				rig.Until(r.b.T, "the partition is loaded", func() bool {
					_, stats := r.describe()
					return len(stats) == 1
				})
				if offsets, _ := r.describe(); before == 0 && offsets[0].StartOffset != -1 {
					t.Errorf("a partition without records has the offset %d, and none in Kafka", offsets[0].StartOffset)
				}
				r.closeSession()
				r.send(0, 3)
				if offsets, _ := r.describe(); offsets[0].StartOffset != int64(before) || offsets[0].Lag != 3 {
					t.Errorf("the group has %+v", offsets[0])
				}
				r.wantFirst("restarted", 0, int64(before))
			})
		})
	}
}

// A member has left its group, but its connection and its share session remain. A new member must see what an
// administrator has done with the offsets since.
func TestShareOffsetsChangeBesideAHungMember(t *testing.T) {
	t.Parallel()
	alter := func(offset int64) func(*shareReader) {
		return func(r *shareReader) {
			req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
			req.GroupID, req.Topics = "g", []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}}}}
			resp := ask[*kmsg.AlterShareGroupOffsetsResponse](r.b, req)
			rig.Must(r.b.T, kerr.ErrorForCode(resp.ErrorCode|resp.Topics[0].Partitions[0].ErrorCode))
		}
	}
	for name, c := range map[string]struct {
		change func(*shareReader)
		want   int64
	}{
		"back": {alter(0), 0}, "forward": {alter(3), 3},
		"group deleted": {func(r *shareReader) {
			_, err := kadm.NewClient(r.b.Client).DeleteGroup(r.b.T.Context(), "g")
			rig.Must(r.b.T, err)
			rig.Must(r.b.T, r.b.groupConfig("share.auto.offset.reset", "earliest"))
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				r := startShareGroup(t)
				rig.Must(r.b.T, r.b.groupConfig("share.auto.offset.reset", "earliest"))
				r.acknowledge(r.next(), 1)
				rig.Must(r.b.T, r.b.Client.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
				r.send(0, 3)
				r.leave()
				c.change(r)
				r.b.joinShareGroup("new")
				r.wantFirst("new", 0, c.want)
			})
		})
	}
}

func TestShareStatisticsNeedPermissionForTheTopic(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		r := startShareGroup(t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true")
		rig.Must(r.b.T, r.b.groupConfig("share.auto.offset.reset", "earliest"))
		r.next()
		if _, stats := r.describe(); len(stats) != 1 {
			t.Fatalf("with the permission: %+v", stats)
		}
		_, err := kadm.NewClient(r.b.Client).CreateACLs(t.Context(), kadm.NewACLs().Topics("t").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:other").Operations(kadm.OpAll))
		rig.Must(r.b.T, err)
		if offsets, stats := r.describe(); len(offsets)+len(stats) > 0 {
			t.Errorf("without the permission: %+v %+v", offsets, stats)
		}
	})
}

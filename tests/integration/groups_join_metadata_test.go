package integration

import (
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig"
)

// joinWithMetadata joins a group with one protocol for each size of metadata. If the join succeeds, it sends
// SyncGroup, which stores the group. It returns the errors of both requests.
func (b *broker) joinWithMetadata(group string, sizes ...int) (joinErr, syncErr error) {
	join := joinGroup(b)
	join.Group, join.Protocols = group, nil
	for i, size := range sizes {
		join.Protocols = append(join.Protocols, kmsg.JoinGroupRequestProtocol{Name: strconv.Itoa(i), Metadata: make([]byte, size)})
	}
	joined := ask[*kmsg.JoinGroupResponse](b, join)
	if joined.ErrorCode == kerr.MemberIDRequired.Code {
		join.MemberID = joined.MemberID
		joined = ask[*kmsg.JoinGroupResponse](b, join)
	}
	if joined.ErrorCode != 0 {
		return kerr.ErrorForCode(joined.ErrorCode), nil
	}
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group, sync.MemberID, sync.Generation = group, joined.MemberID, joined.Generation
	sync.ProtocolType, sync.Protocol = joined.ProtocolType, joined.Protocol
	return nil, kerr.ErrorForCode(ask[*kmsg.SyncGroupResponse](b, sync).ErrorCode)
}

func (b *broker) memberCount(group string) int {
	describe := kmsg.NewPtrDescribeGroupsRequest()
	describe.Groups = []string{group}
	return len(ask[*kmsg.DescribeGroupsResponse](b, describe).Groups[0].Members)
}

func TestMetadataThatCannotBeStoredIsRefusedAtJoin(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0")
		const fits = 1_000_000
		for group, sizes := range map[string][]int{
			"one large protocol": {2 << 20, 10},
			"many protocols":     {fits, fits, fits, fits, fits, fits, fits, fits, fits},
		} {
			if joinErr, syncErr := b.joinWithMetadata(group, sizes...); joinErr != kerr.UnknownServerError {
				t.Errorf("%s: JoinGroup: %v, SyncGroup: %v; want UNKNOWN_SERVER_ERROR for JoinGroup", group, joinErr, syncErr)
			}
			if members := b.memberCount(group); members != 0 {
				t.Fatalf("%s: the group has %d members", group, members)
			}
			if joinErr, syncErr := b.joinWithMetadata(group, fits, fits); joinErr != nil || syncErr != nil {
				t.Errorf("%s, next member: JoinGroup: %v, SyncGroup: %v", group, joinErr, syncErr)
			}
		}
	})
}

func TestLimitOfMetadataFollowsTheOffsetsTopic(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0")
		joinGroup(b) // creates the topic
		raise := []kadm.AlterConfig{{Name: "max.message.bytes", Value: kmsg.StringPtr("3000000")}}
		if r, err := kadm.NewClient(b.Client).AlterTopicConfigs(t.Context(), raise, ids.OffsetsTopic); err != nil || r[0].Err != nil {
			t.Fatal(r, err)
		}
		if joinErr, syncErr := b.joinWithMetadata("g", 2<<20); joinErr != nil || syncErr != nil {
			t.Errorf("JoinGroup: %v, SyncGroup: %v", joinErr, syncErr)
		}
	})
}

func TestLargeMetadataIsAcceptedIfItCanBeStored(t *testing.T) {
	t.Parallel()
	for _, property := range []string{"message.max.bytes=3000000", "offsets.topic.compression.codec=3"} {
		t.Run(property, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				b := startBroker(t, "offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0", property)
				if joinErr, syncErr := b.joinWithMetadata("g", 2<<20); joinErr != nil || syncErr != nil {
					t.Errorf("JoinGroup: %v, SyncGroup: %v", joinErr, syncErr)
				}
			})
		})
	}
}

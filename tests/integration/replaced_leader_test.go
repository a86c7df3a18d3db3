//go:build synctests

package integration

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/tests/rig"
)

// replaceUnawareVictim returns when the victim has lost its partitions. It still has its lease, and needs seconds to
// store the metadata of that election.
func (c *slowCluster) replaceUnawareVictim() {
	c.CreateTopic("load", nil, []int32{int32(c.other), int32(c.victim), int32(c.healthy)})
	c.produce("load", []int{0})
	time.Sleep(10 * time.Second)
	c.delayDisk(c.victim, 50*time.Millisecond)
	metadata := rig.Disk{Node: c.victim, LogDir: cluster.MetadataDir}
	c.Must(c.SetDiskFault(metadata, faultdisk.Fault{Delay: 500 * time.Millisecond}))
	c.Until("an election", func() bool { return c.elections() > 0 })
	c.Must(c.SetDiskFault(metadata, faultdisk.Fault{Delay: 3 * time.Second}))
}

// fetchFromVictim returns the error for a consumer without leader epochs.
func (c *slowCluster) fetchFromVictim(topic string, partition int, offset int64) error {
	asked := []kmsg.FetchRequestTopicPartition{{Partition: int32(partition), FetchOffset: offset, PartitionMaxBytes: 1000}}
	resp, err := c.call(c.victim, time.Second, &kmsg.FetchRequest{Version: 4, ReplicaID: -1, MaxBytes: 1000,
		Topics: []kmsg.FetchRequestTopic{{Topic: topic, Partitions: asked}}})
	c.Must(err)
	return kerr.ErrorForCode(resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].ErrorCode)
}

func (c *slowCluster) listAtVictim(topic string, partition int, replica int32, timestamp int64) error {
	asked := []kmsg.ListOffsetsRequestTopicPartition{{Partition: int32(partition), Timestamp: timestamp}}
	resp, err := c.call(c.victim, time.Second, &kmsg.ListOffsetsRequest{Version: 2, ReplicaID: replica,
		Topics: []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: asked}}})
	c.Must(err)
	return kerr.ErrorForCode(resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].ErrorCode)
}

// deleteAtVictim deletes all records up to the high watermark.
func (c *slowCluster) deleteAtVictim(topic string, partition int) error {
	asked := []kmsg.DeleteRecordsRequestTopicPartition{{Partition: int32(partition), Offset: -1}}
	resp, err := c.call(c.victim, time.Second, &kmsg.DeleteRecordsRequest{Version: 1, TimeoutMillis: 100,
		Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: topic, Partitions: asked}}})
	c.Must(err)
	return kerr.ErrorForCode(resp.(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode)
}

func (c *slowCluster) shareFetchFromVictim(topic string, partition int) error {
	resp, err := c.call(c.victim, time.Second, &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}})
	c.Must(err)
	asked := kmsg.ShareFetchRequestTopic{TopicID: resp.(*kmsg.MetadataResponse).Topics[0].TopicID,
		Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: int32(partition)}}}
	resp, err = c.call(c.victim, time.Second, &kmsg.ShareFetchRequest{Version: 1, GroupID: new("queue"), MemberID: new("AAAAAAAAAAAAAAAAAAAAAg"),
		MaxBytes: 1000, MaxRecords: 1, BatchSize: 1, Topics: []kmsg.ShareFetchRequestTopic{asked}})
	c.Must(err)
	fetched := resp.(*kmsg.ShareFetchResponse)
	c.Must(kerr.ErrorForCode(fetched.ErrorCode))
	return kerr.ErrorForCode(fetched.Topics[0].Partitions[0].ErrorCode)
}

// OFFSET_OUT_OF_RANGE would reset a valid position, an old end would end a copy early, and an old commit would repeat records.
func TestSlowLeaderHidesNothingThatItsSuccessorHas(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startSlow(t, rig.Options{Controllers: 1})
		groups, p := []string{"a", "b", "c"}, c.victim-1
		for _, group := range groups {
			c.Until("a commit", func() bool { return c.commitOffset(group) })
		}
		c.Must(c.write(p, 1, time.Second))
		c.replaceUnawareVictim()
		for name, err := range map[string]error{
			"a fetch beyond the end": c.fetchFromVictim("t", p, 2),
			"the high watermark":     c.listAtVictim("t", p, -1, -1),
			"the log end":            c.listAtVictim("t", p, -2, -1),
			"a search for a time":    c.listAtVictim("t", p, -1, time.Now().UnixMilli()),
			"a deletion":             c.deleteAtVictim("t", p),
			"a ShareFetch":           c.shareFetchFromVictim("t", p),
		} {
			if err != kerr.NotLeaderForPartition {
				t.Errorf("%s: %v", name, err)
			}
		}
		for _, group := range groups {
			resp, err := c.call(c.victim, time.Second, &kmsg.OffsetFetchRequest{Version: 5, Group: group})
			c.Must(err)
			if err := kerr.ErrorForCode(resp.(*kmsg.OffsetFetchResponse).ErrorCode); err != kerr.NotCoordinator {
				t.Errorf("the offsets of group %s: %v", group, err)
			}
		}
		if err := c.fetchFromVictim("t", p, 0); err != nil {
			t.Errorf("the victim already knows of the election: %v", err)
		}
	})
}

func TestSlowLeaderThatStaysAlwaysNamesItsEnd(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startSlow(t, rig.Options{Controllers: 1})
		all := []int32{int32(c.victim), int32(c.other), int32(c.healthy)}
		c.CreateTopic("unsafe", nil, all)
		c.CreateTopic("single", nil, all[:1])
		c.produce("unsafe", []int{0}, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
		c.Await(func() error { return c.listAtVictim("single", 0, -1, -1) }) // opens the log while the disk is quick
		c.replaceUnawareVictim()
		for range 20 {
			for _, topic := range []string{"unsafe", "single"} {
				listed, fetched := c.listAtVictim(topic, 0, -1, -1), c.fetchFromVictim(topic, 0, 1<<20)
				if listed != nil || fetched != kerr.OffsetOutOfRange {
					t.Fatalf("%s: the end gets %v, and a fetch beyond it %v", topic, listed, fetched)
				}
			}
			time.Sleep(100 * time.Millisecond)
		}
	})
}

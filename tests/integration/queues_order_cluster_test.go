package integration

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tests/rig"
)

// orderCluster has the topic "jobs" with one partition, and a share group. The tests fetch with sessions of their own,
// so that they decide who has which record.
type orderCluster struct {
	*rig.Rig
	topicName string // of the topic, unless that is "jobs"
	group     string
	topic     [16]byte
	epochs    map[string]int32 // of the members' sessions
	mode      int8             // ShareAcquireMode
}

// startOrder starts a cluster. The settings of the group are names and values in turn.
func startOrder(t testing.TB, o rig.Options, settings ...string) *orderCluster {
	o.Properties = rig.WithDefaults(o.Properties, "broker.heartbeat.interval.ms", "200", "auto.leader.rebalance.enable", "false", "group.share.min.record.lock.duration.ms", "1000")
	if o.Topics == nil {
		o.Topics = []rig.Topic{{Name: "jobs", Partitions: 1}}
	}
	return newOrderCluster(rig.Start(t, o), settings...)
}

// newOrderCluster creates the group in a cluster that has the topic.
func newOrderCluster(r *rig.Rig, settings ...string) *orderCluster {
	c := &orderCluster{Rig: r, group: "workers", epochs: map[string]int32{}, mode: 1}
	c.Client = c.client()
	topics, err := kmsg.NewPtrMetadataRequest().RequestWith(c.Ctx, c.Client.Broker(c.LeaderOf("jobs", 0)))
	c.Must(err)
	c.topic = topics.Topics[slices.IndexFunc(topics.Topics, func(t kmsg.MetadataResponseTopic) bool { return *t.Topic == "jobs" })].TopicID
	c.ConfigureGroup(c.group, append(settings, "share.auto.offset.reset", "earliest")...)
	create := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	create.GroupID = c.group
	create.Topics = []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "jobs", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{}}}}
	c.Await(func() error {
		resp, err := create.RequestWith(c.Ctx, c.Client)
		if err != nil || resp.ErrorCode != 0 {
			return errors.Join(err, kerr.ErrorForCode(resp.ErrorCode))
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
	return c
}

// client lingers and compresses as franz-go does by default.
func (c *orderCluster) client(more ...kgo.Opt) *kgo.Client {
	return c.NewClient(append([]kgo.Opt{kgo.DefaultProduceTopic("jobs"), kgo.ProducerLinger(10 * time.Millisecond), kgo.ProducerBatchCompression(kgo.SnappyCompression())}, more...)...)
}

// orderRecords returns a record for each letter, with the letter as its key. "-" is no key, and "_" the empty key.
func orderRecords(keys string) (list []*kgo.Record) {
	for _, k := range keys {
		r := &kgo.Record{Value: make([]byte, 50)}
		if k != '-' {
			r.Key = append([]byte{}, strings.Trim(string(k), "_")...)
		}
		list = append(list, r)
	}
	return list
}

func (c *orderCluster) produce(keys string) {
	c.Must(c.Client.ProduceSync(c.Ctx, orderRecords(keys)...).FirstErr())
}

// exchange sends a ShareFetch with acknowledgements, and returns the acquired offsets.
func (c *orderCluster) exchange(member string, n int32, wait time.Duration, kind kgo.AckStatus, acks ...int64) (got []int64, err error) {
	req := kmsg.NewPtrShareFetchRequest()
	req.GroupID, req.MemberID, req.ShareSessionEpoch, req.MaxWaitMillis, req.MinBytes = &c.group, &member, c.epochs[member], int32(wait.Milliseconds()), 1
	req.MaxBytes, req.MaxRecords, req.BatchSize, req.ShareAcquireMode = 10<<20, n, n, c.mode
	if kind == kgo.AckRenew { // such a request must ask for nothing
		req.IsRenewAck, req.MinBytes, req.MaxBytes = true, 0, 0
	}
	var p kmsg.ShareFetchRequestTopicPartition
	for _, o := range acks {
		p.AcknowledgementBatches = append(p.AcknowledgementBatches,
			kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{FirstOffset: o, LastOffset: o, AcknowledgeTypes: []int8{int8(kind)}})
	}
	req.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: c.topic, Partitions: []kmsg.ShareFetchRequestTopicPartition{p}}}
	resp, err := req.RequestWith(c.Ctx, c.Client.Broker(c.LeaderOf(cmp.Or(c.topicName, "jobs"), 0)))
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if c.epochs[member]++; err != nil {
		delete(c.epochs, member)
		return nil, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = errors.Join(kerr.ErrorForCode(p.ErrorCode), kerr.ErrorForCode(p.AcknowledgeErrorCode))
			for _, a := range p.AcquiredRecords {
				for o := a.FirstOffset; o <= a.LastOffset; o++ {
					got = append(got, o)
				}
			}
		}
	}
	return got, err
}

// take waits until a member has acquired as many records as are wanted, and checks which ones they are.
func (c *orderCluster) take(member string, want ...int64) {
	c.T.Helper()
	var got []int64
	c.Await(func() error {
		more, err := c.exchange(member, int32(len(want)-len(got)), time.Second, 0)
		if got = append(got, more...); len(got) < len(want) {
			return fmt.Errorf("%s got %v, want %v (%v)", member, got, want, err)
		}
		return nil
	})
	if slices.Sort(got); !slices.Equal(got, want) {
		c.T.Fatalf("%s got %v, want %v", member, got, want)
	}
}

// nothing checks that a member gets no record. It asks twice, because a new session first waits for a check of the state.
func (c *orderCluster) nothing(member string) {
	c.T.Helper()
	for range 2 {
		if got, err := c.exchange(member, 100, 30*time.Millisecond, 0); len(got) > 0 || err != nil {
			c.T.Fatalf("%s got %v, %v", member, got, err)
		}
	}
}

func (c *orderCluster) ack(member string, kind kgo.AckStatus, offsets ...int64) {
	c.T.Helper()
	_, err := c.exchange(member, 0, 0, kind, offsets...)
	c.Must(err)
}

func (c *orderCluster) leave(member string) {
	c.epochs[member] = -1
	c.ack(member, 0)
}

func (c *orderCluster) awaitStats(ok func(extensions.ShareStats) bool) {
	c.T.Helper()
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: c.group, Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{}}}
	extensions.AskStatsTag.Ask(&req.UnknownTags)
	c.Await(func() error {
		var list []extensions.ShareStats
		resp, err := req.RequestWith(c.Ctx, c.Client.Broker(c.LeaderOf("jobs", 0)))
		if err == nil {
			list, _, err = extensions.ShareStatsTag.Read(&resp.UnknownTags)
		}
		if len(list) == 1 && ok(list[0]) {
			return nil
		}
		return fmt.Errorf("the leader has %+v (%v)", list, err)
	})
}

// killLeader kills the leader of the partition, and waits for the next one.
func (c *orderCluster) killLeader() {
	old := c.LeaderOf("jobs", 0)
	c.Must(c.WaitInSync(c.Ctx))
	c.Kill(old)
	c.Await(func() error {
		if c.LeaderOf("jobs", 0) == old {
			return errors.New("the partition has no new leader")
		}
		return nil
	})
	clear(c.epochs)
}

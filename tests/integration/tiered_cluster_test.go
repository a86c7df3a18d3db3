package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
	"github.com/gregorbroker/gregor/tests/rig"
)

// tieredCluster is a cluster in memory whose nodes share a store. Its topics have one partition.
type tieredCluster struct {
	rig.Rig // a copy of a tieredCluster can have a client of its own
	bucket  *objectstest.Memory
	store   *objectstest.Faulty // the bucket, as the nodes see it
	next    map[string]int64    // the offset of the next record of each topic
}

// startTiered starts a cluster with further properties, as keys and values.
func startTiered(t *testing.T, nodes int, properties ...string) *tieredCluster {
	return startTieredWith(t, rig.Options{Nodes: nodes, Properties: rig.WithDefaults(nil, properties...)})
}

func startTieredWith(t *testing.T, o rig.Options, clientOptions ...kgo.Opt) *tieredCluster {
	t.Helper()
	c := &tieredCluster{bucket: objectstest.NewMemory(), next: map[string]int64{}}
	c.store = objectstest.NewFaulty(c.bucket)
	o.Store, o.Properties = c.store, rig.WithDefaults(o.Properties,
		"gregor.remote.storage.url", "file:///replaced", "rlmm.config.remote.log.metadata.topic.num.partitions", "1",
		"remote.log.manager.task.interval.ms", "50", "log.retention.check.interval.ms", "50", "log.initial.task.delay.ms", "0",
		"remote.log.manager.task.retry.backoff.ms", "10", "remote.log.manager.task.retry.backoff.max.ms", "50")
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("the store has", c.bucket.Keys())
		}
	})
	c.Rig = *rig.Start(t, o, clientOptions...)
	return c
}

// Each record of produce is a batch of a little more than recordBytes, so that a segment has segmentRecords.
const recordBytes, segmentRecords = 1000, 4

// create creates a tiered topic on the given brokers, the first of which leads. Its local segments are deleted as soon as they are copied.
func (c *tieredCluster) create(topic string, replicas []int32, configs ...string) {
	c.T.Helper()
	c.CreateTopic(topic, rig.WithDefaults(rig.WithDefaults(nil, configs...), "remote.storage.enable", "true", "internal.segment.bytes", "4500", "local.retention.bytes", "1"), replicas)
	c.next[topic] = 0
}

// alter sets keys of a topic.
func (c *tieredCluster) alter(topic string, configs ...string) error {
	var changes []kadm.AlterConfig
	for key, value := range rig.WithDefaults(nil, configs...) {
		changes = append(changes, kadm.AlterConfig{Name: key, Value: &value})
	}
	results, err := c.Admin.AlterTopicConfigs(c.Ctx, changes, topic)
	if err == nil && results[0].Err != nil {
		err = fmt.Errorf("%w: %s", results[0].Err, results[0].ErrMessage)
	}
	c.Until("a broker has the change", func() bool {
		described, _ := c.Admin.DescribeTopicConfigs(c.Ctx, topic)
		return err != nil || len(described) == 1 && !slices.ContainsFunc(changes, func(want kadm.AlterConfig) bool {
			return !slices.ContainsFunc(described[0].Configs, func(is kadm.Config) bool { return is.Key == want.Name && is.MaybeValue() == *want.Value })
		})
	})
	return err
}

func valueAt(offset int64) string { return fmt.Sprintf("%0*d", recordBytes, offset) }

// produce appends records whose values are their offsets.
func (c *tieredCluster) produce(topic string, records int) {
	c.T.Helper()
	for range records {
		r, err := c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: topic, Value: []byte(valueAt(c.next[topic]))}).First()
		if c.Must(err); r.Offset != c.next[topic] {
			c.T.Fatalf("%s: the record has offset %d, want %d", topic, r.Offset, c.next[topic])
		}
		c.next[topic]++
	}
}

// expectRecords checks that a consumer gets all records from an offset on, and that it is the log start.
func (c *tieredCluster) expectRecords(topic string, from int64) {
	c.T.Helper()
	client := c.NewClient(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}), kgo.FetchMaxWait(100*time.Millisecond))
	defer client.Close()
	for next := from; next < c.next[topic]; {
		fetches := client.PollFetches(c.Ctx)
		if c.Ctx.Err() != nil {
			c.T.Fatalf("%s: offset %d never came", topic, next)
		}
		for _, r := range fetches.Records() {
			if r.Offset != next || string(r.Value) != valueAt(next) {
				c.T.Fatalf("%s: got offset %d with the value of %s, want %d", topic, r.Offset, strings.TrimLeft(string(r.Value), "0"), next)
			}
			next++
		}
	}
}

// The timestamps of ListOffsets for the two starts of a log.
const logStart, localStart = -2, -4

// offset returns -1 while the leader does not answer.
func (c *tieredCluster) offset(topic string, which int64) int64 {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: which}}}}
	resp, err := req.RequestWith(c.Ctx, c.Client)
	if err != nil || len(resp.Topics) == 0 || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		return -1
	}
	return resp.Topics[0].Partitions[0].Offset
}

func (c *tieredCluster) awaitOffset(topic string, which, want int64) {
	c.T.Helper()
	c.Until(fmt.Sprintf("offset %d of %s is %d", which, topic, want), func() bool { return c.offset(topic, which) == want })
}

// replica returns what a broker says about its replica: the remote log, and the local bytes.
func (c *tieredCluster) replica(node int, topic string) (stats extensions.RemoteLog, localBytes int64) {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Topics = []kmsg.DescribeLogDirsRequestTopic{{Topic: topic, Partitions: []int32{0}}}
	extensions.StoreStatsTag.Ask(&req.UnknownTags)
	resp, err := req.RequestWith(c.Ctx, c.Client.Broker(node))
	if err != nil || len(resp.Dirs[0].Topics) == 0 {
		return stats, -1
	}
	p := resp.Dirs[0].Topics[0].Partitions[0]
	stats, _, err = extensions.RemoteLogTag.Read(&p.UnknownTags)
	c.Must(err)
	return stats, p.Size
}

func (c *tieredCluster) awaitStats(node int, topic, what string, holds func(extensions.RemoteLog) bool) {
	c.T.Helper()
	c.Until(what, func() bool { s, _ := c.replica(node, topic); return s.Loaded && holds(s) })
}

// objects returns the keys of a topic's objects. A complete segment has three.
func (c *tieredCluster) objects(topic string) (keys []string) {
	for _, key := range c.bucket.Keys() {
		if strings.HasPrefix(key, topic+"-") {
			keys = append(keys, key)
		}
	}
	return keys
}

func (c *tieredCluster) awaitSegments(topic string, n int) {
	c.T.Helper()
	c.Until(fmt.Sprintf("the store has %d segments of %s", n, topic), func() bool { return len(c.objects(topic)) == 3*n })
}

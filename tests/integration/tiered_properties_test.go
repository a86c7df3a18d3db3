package integration

import (
	"bytes"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
	"github.com/gregorbroker/gregor/tests/rig"
)

// Three partitions have work for a pool of one, while the store hangs.
func TestPoolsLimitTheCallsAtATime(t *testing.T) {
	t.Parallel()
	for _, pool := range []struct {
		key   string
		fault objectstest.Fault
		work  func(c *tieredCluster, topic string)
	}{
		{"remote.log.manager.copier.thread.pool.size", objectstest.Fault{Op: objectstest.Put, Key: ".rsm-manifest"},
			func(c *tieredCluster, topic string) { c.produce(topic, segmentRecords) }},
		{"remote.log.manager.expiration.thread.pool.size", objectstest.Fault{Op: objectstest.Delete},
			func(c *tieredCluster, topic string) { c.deleteBefore(topic, segmentRecords) }},
		{"remote.log.reader.threads", objectstest.Fault{Op: objectstest.Get, Key: ".log"}, func(c *tieredCluster, topic string) {
			c.NewClient(kgo.ConsumeTopics(topic), kgo.FetchMaxWait(100*time.Millisecond))
		}},
	} {
		t.Run(pool.key, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c, topics := startTiered(t, 1, pool.key, "1"), []string{"a", "b", "c"}
				for _, topic := range topics {
					c.create(topic, []int32{1})
					c.produce(topic, segmentRecords+1)
				}
				for _, topic := range topics {
					c.awaitOffset(topic, localStart, segmentRecords)
				}
				calls := func(topic string) int { return c.store.Count(pool.fault.Op, topic+"-") }
				before := map[string]int{}
				pool.fault.Hang = true
				c.store.Set(pool.fault)
				for _, topic := range topics {
					before[topic] = calls(topic)
					pool.work(c, topic)
				}
				c.Until("a call hangs", func() bool { return c.store.Hanging() > 0 })
				time.Sleep(300 * time.Millisecond) // time for the calls that must not come
				if n := c.store.Hanging(); n != 1 {
					t.Errorf("%d calls at a time", n)
				}
				c.store.Set()
				c.Until("each partition had its turn", func() bool {
					return !slices.ContainsFunc(topics, func(topic string) bool { return calls(topic) == before[topic] })
				})
			})
		})
	}
}

func TestOneThreadTellsAllFollowersOfTheCopies(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c, topics := startTiered(t, 2, "remote.log.manager.follower.thread.pool.size", "1"), []string{"a", "b", "c"}
		for _, topic := range topics {
			c.create(topic, []int32{1, 2})
			c.produce(topic, segmentRecords+1)
		}
		for _, topic := range topics {
			c.awaitStats(2, topic, "the follower knows the copy", func(s extensions.RemoteLog) bool { return s.CopiedEnd == segmentRecords })
		}
	})
}

func TestCopiesStayBehindByBytes(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1, "log.remote.copy.lag.bytes", "6000", "log.remote.copy.lag.ms", "3600000")
		c.create("t", []int32{1}, "local.retention.bytes", "-2")
		c.produce("t", 3*segmentRecords+1)
		c.awaitOffset("t", firstUncopied, segmentRecords)
		c.awaitStats(1, "t", "two segments wait", func(s extensions.RemoteLog) bool { return s.Records == 1 && s.CopyLagSegments == 2 })
		c.Must(c.alter("t", "remote.copy.lag.bytes", "1"))
		c.awaitOffset("t", firstUncopied, 3*segmentRecords)
	})
}

func TestPausesWithoutJitterAreNeverShorter(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const retries, pause = 6, 100 * time.Millisecond
		c := startTiered(t, 1, "remote.log.manager.task.retry.jitter", "0",
			"remote.log.manager.task.retry.backoff.ms", "100", "remote.log.manager.task.retry.backoff.max.ms", "100")
		failure := objectstest.Fault{Op: objectstest.Put, Key: ".rsm-manifest", Err: objectstest.ErrInjected, Hang: true}
		c.store.Set(failure)
		c.create("t", []int32{1})
		c.produce("t", segmentRecords+1)
		c.Until("the first copy hangs", func() bool { return c.store.Hanging() == 1 })
		begun := time.Now()
		failure.Hang = false
		c.store.Set(failure)
		c.Until("the copy is repeated", func() bool { return c.store.Count(failure.Op, failure.Key) > retries })
		if took := time.Since(begun); took < retries*pause {
			t.Errorf("%d retries within %v", retries, took)
		}
	})
}

// A request without a timeout of its own gets that of the broker, whose default is longer than the client waits here.
func TestSearchInAHungStoreEndsAtTheBrokersTimeout(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1, "remote.list.offsets.request.timeout.ms", "50")
		c.create("t", []int32{1})
		c.store.Set(objectstest.Fault{Op: objectstest.Get, Hang: true})
		c.produce("t", segmentRecords+1)
		c.awaitOffset("t", localStart, segmentRecords)
		req := &kmsg.ListOffsetsRequest{ReplicaID: -1,
			Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: 1}}}}}
		resp, err := req.RequestWith(c.Ctx, c.Client.Broker(1))
		if c.Must(err); resp.Topics[0].Partitions[0].ErrorCode != kerr.RequestTimedOut.Code {
			t.Fatalf("%+v", resp)
		}
	})
}

func TestSecondReaderDownloadsWhatTheCacheCannotHold(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		for size, again := range map[string]bool{"1048576": true, "67108864": false} {
			c := startTiered(t, 1, "gregor.remote.storage.cache.bytes", size)
			c.create("t", []int32{1}, "internal.segment.bytes", "200000")
			var records []*kgo.Record
			for offset := range int64(3000) {
				records = append(records, &kgo.Record{Topic: "t", Value: []byte(valueAt(offset))})
			}
			for chunk := range slices.Chunk(records, 150) { // a segment each
				c.Must(c.Client.ProduceSync(c.Ctx, chunk...).FirstErr())
			}
			c.next["t"] = int64(len(records))
			c.Until("most records are only in the store", func() bool { return c.offset("t", localStart) > 2800 })
			c.awaitStats(1, "t", "all is copied", func(s extensions.RemoteLog) bool {
				return s.CopyLagSegments == 0 && s.CopiedEnd == c.offset("t", localStart)
			})
			c.expectRecords("t", 0)
			downloads := c.store.Count(objectstest.Get, ".log")
			c.expectRecords("t", 0)
			if more := c.store.Count(objectstest.Get, ".log") - downloads; more > 0 != again {
				t.Errorf("a cache of %s bytes: %d further downloads", size, more)
			}
		}
	})
}

func TestRemainsAreRemovedAtTheConfiguredAge(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1, "gregor.remote.storage.orphan.age.ms", "1000")
		c.create("t", []int32{1})
		c.produce("t", segmentRecords+1)
		c.awaitSegments("t", 1)
		time.Sleep(time.Millisecond) // an object is kept unless it is younger than the first record of the metadata topic
		remains := filepath.ToSlash(filepath.Dir(c.objects("t")[0])) + "/" + strings.Repeat("0", 20) + "-AQAAAAAAAAAAAAAAAAAAAA.log"
		c.Must(c.bucket.Put(c.Ctx, remains, bytes.NewReader([]byte{1}), 1))
		c.Until("the remains are removed", func() bool { return !slices.Contains(c.objects("t"), remains) })
		c.awaitSegments("t", 1)
	})
}

func TestSettingsOfTheMetadataTopicHaveAnotherPrefix(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1, "remote.log.metadata.manager.impl.prefix", "mine.", "mine.remote.log.metadata.topic.num.partitions", "2")
		c.create("t", []int32{1})
		c.produce("t", segmentRecords+1)
		c.awaitSegments("t", 1)
		topics, err := c.Admin.ListTopicsWithInternal(c.Ctx, "__remote_log_metadata")
		if c.Must(err); len(topics["__remote_log_metadata"].Partitions) != 2 {
			t.Errorf("%+v", topics)
		}
	})
}

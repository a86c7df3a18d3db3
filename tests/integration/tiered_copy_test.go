package integration

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorbroker/gregor/node/faultnet"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/tests/rig"
)

// awaitMetric waits until /metrics has a line that matches.
func (c *tieredCluster) awaitMetric(node int, line string) {
	c.T.Helper()
	pattern := regexp.MustCompile("(?m)^" + line + "$")
	c.Until("the metric "+line, func() bool {
		page, err := c.Metrics(node)
		c.Must(err)
		return pattern.MatchString(page)
	})
}

// moveTo gives a topic other replicas, and waits until the first one leads.
func (c *tieredCluster) moveTo(topic string, replicas ...int32) {
	c.T.Helper()
	moved, err := c.Admin.AlterPartitionAssignments(c.Ctx, kadm.AlterPartitionAssignmentsReq{topic: {0: replicas}})
	c.Must(errors.Join(err, moved.Error()))
	c.Until("the new leader is elected", func() bool {
		_, _ = c.Admin.ElectLeaders(c.Ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{topic: {0: {}}})
		leader, _ := c.Leader(topic, 0)
		return leader == int(replicas[0])
	})
}

func TestHungUploadIsVisibleAndEndsWithTheLeadership(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 2, "gregor.http.listener", "127.0.0.1:0")
		c.store.Set(objectstest.Fault{Op: objectstest.Put, Key: ".rsm-manifest", Hang: true, Times: 1})
		c.create("t", []int32{1, 2})
		c.produce("t", segmentRecords+1)
		c.Until("the upload hangs", func() bool { return c.store.Hanging() == 1 })
		c.produce("t", segmentRecords)
		c.Must(c.AdvanceClock(time.Hour))
		c.awaitMetric(1, `gregor_remote_oldest_uncopied_seconds\{topic="t"\} 3[67]\d\d(\.\d+)?`)
		c.awaitMetric(1, `kafka_server_brokertopicmetrics_remotecopylagsegments\{topic="t"\} 2`)
		c.Until("the hang is logged", func() bool { return c.Logged("Copying to remote storage fails") == 1 })
		c.awaitOffset("t", localStart, 0)

		c.moveTo("t", 2, 1)
		c.Until("the upload is cancelled", func() bool { return c.store.Hanging() == 0 })
		c.awaitStats(2, "t", "only finished segments are left", func(s extensions.RemoteLog) bool { return s.CopiedEnd >= 8 && s.Records == s.Segments })
		c.Until("the objects of the first attempt are deleted", func() bool { s, _ := c.replica(2, "t"); return len(c.objects("t")) == 3*s.Segments })
		c.expectRecords("t", 0)
	})
}

func TestFailingStoreKeepsLocalSegmentsAndIsLoggedOnce(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.store.Set(objectstest.Fault{Op: objectstest.Put, Key: ".rsm-manifest", Err: objectstest.ErrInjected})
		c.create("t", []int32{1}, "retention.bytes", "1")
		c.produce("t", 2*segmentRecords+1)
		c.Until("the copy is repeated", func() bool { return c.store.Count(objectstest.Put, ".rsm-manifest") >= 4 })
		c.awaitStats(1, "t", "the error is shown", func(s extensions.RemoteLog) bool { return strings.Contains(s.Error, objectstest.ErrInjected.Error()) })
		c.expectRecords("t", 0)

		c.store.Set()
		c.awaitOffset("t", logStart, 8)
		c.awaitSegments("t", 0)
		c.Until("the end of the failure is logged", func() bool { return c.Logged("Copying to remote storage no longer fails") == 1 })
		if n := c.Logged("Copying to remote storage fails"); n != 1 {
			t.Errorf("the failure is logged %d times", n)
		}
	})
}

func TestFailedUploadsLeaveNoObjects(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.store.Set(objectstest.Fault{Op: objectstest.Put, Key: ".rsm-manifest", Err: objectstest.ErrInjected, LoseReply: true, Times: 2})
		c.create("t", []int32{1}, "retention.ms", "-1")
		c.produce("t", segmentRecords+1)
		c.awaitOffset("t", localStart, 4)
		c.awaitSegments("t", 1)

		// Objects without a record: a part of a segment, and a whole one, which may be the only copy of its records.
		name := func(id byte) string {
			return fmt.Sprintf("%s%020d-%v", c.objects("t")[0][:strings.LastIndex(c.objects("t")[0], "/")+1], 0, ids.UUID{id})
		}
		part, whole := name(1)+".log", name(2)
		for _, key := range []string{part, whole + ".log", whole + ".indexes", whole + ".rsm-manifest"} {
			c.Must(c.bucket.Put(c.Ctx, key, bytes.NewReader([]byte{1}), 1))
		}
		c.Must(c.AdvanceClock(2 * time.Hour))
		c.Until("the first sweep has ended", func() bool { return c.store.Count(objectstest.Abort, "") > 0 })
		if !slices.Contains(c.objects("t"), part) {
			t.Error("a young object was removed")
		}
		sweeps := c.store.Count(objectstest.Abort, "")
		c.Until("the part is removed", func() bool {
			c.Must(c.AdvanceClock(time.Hour))
			time.Sleep(20 * time.Millisecond)
			return !slices.Contains(c.objects("t"), part) && c.store.Count(objectstest.Abort, "") > sweeps
		})
		if keys := c.objects("t"); len(keys) != 6 {
			t.Errorf("the store has %v", keys)
		}
	})
}

func TestFollowersThatRollAtOtherOffsetsDeleteTheirSegments(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTieredWith(t, rig.Options{Nodes: 2})
		c.create("t", []int32{1}, "local.retention.bytes", "-2")
		c.produce("t", 2*segmentRecords+1)
		c.awaitSegments("t", 2)
		c.Must(c.alter("t", "internal.segment.bytes", "3400"))
		c.moveTo("t", 2, 1) // the new replica has rolled at other offsets
		c.produce("t", 2*segmentRecords)
		c.Must(c.alter("t", "local.retention.bytes", "1"))
		for node := 1; node <= 2; node++ {
			c.Until("most local segments are deleted", func() bool { _, bytes := c.replica(node, "t"); return bytes >= 0 && bytes < 7*recordBytes })
		}
		c.expectRecords("t", 0)
		c.moveTo("t", 1, 2)
		c.expectRecords("t", 0)
		c.deleteBefore("t", c.next["t"])
		c.awaitSegments("t", 0)
	})
}

func TestNewLeaderDeletesNothingWithinTheRetention(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 2)
		c.create("t", []int32{1, 2}, "retention.bytes", "12000", "local.retention.bytes", "12000")
		c.produce("t", 3*segmentRecords+1) // all segments are in both tiers
		c.awaitSegments("t", 3)
		c.moveTo("t", 2, 1)
		c.awaitStats(2, "t", "the new leader has decided", func(s extensions.RemoteLog) bool { return s.Leader && s.CopiedEnd == 12 })
		c.expectRecords("t", 0)
		c.produce("t", 3)
		c.awaitOffset("t", logStart, 4)
		c.expectRecords("t", 4)
	})
}

func TestLossOfPowerLosesNoCopiedSegment(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.create("t", []int32{1})
		c.produce("t", 2*segmentRecords+1)
		c.awaitOffset("t", localStart, 8)
		c.PowerOff(1)
		c.Restart(1)
		c.next["t"] = 8 // the active segment was not synced
		c.expectRecords("t", 0)
	})
}

func TestStartReadsOnlyTheRecordsAfterItsSnapshot(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1, "rlmm.config.remote.log.metadata.topic.retention.ms", "3600000")
		c.create("t", []int32{1})
		c.produce("t", 2*segmentRecords+1)
		c.awaitOffset("t", localStart, 8)
		c.Must(c.AdvanceClock(2 * time.Hour))
		c.awaitOffset(ids.RemoteMetadataTopic, logStart, 4) // from now on, only the snapshot has these two segments
		c.Stop(1)
		c.Restart(1)
		c.expectRecords("t", 0)
	})
}

func TestLossOfTheMetadataTopicKeepsTheObjects(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1, "rlmm.config.remote.log.metadata.topic.retention.ms", "3600000")
		c.create("t", []int32{1})
		c.produce("t", 2*segmentRecords+1)
		c.awaitOffset("t", localStart, 8)
		c.Must(c.AdvanceClock(2 * time.Hour))
		c.awaitOffset(ids.RemoteMetadataTopic, logStart, 4)
		c.Kill(1) // without a snapshot
		c.Restart(1)
		c.awaitStats(1, "t", "the gap is counted", func(s extensions.RemoteLog) bool { return s.MissingOffsets == 8 })
		c.Until("the loss is logged", func() bool { return c.Logged("does not name, so consumers stop") > 0 })
		if bytes, err := c.fetchFirst(1, "t"); bytes > 0 || !kerr.IsRetriable(err) {
			t.Errorf("the fetch in the gap gets %d bytes and %v", bytes, err)
		}
		c.produce("t", segmentRecords)
		c.awaitOffset("t", localStart, 12)
		c.awaitOffset("t", logStart, 0)
		c.awaitSegments("t", 3)
	})
}

func TestQuotasAndCopyLag(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.create("late", []int32{1}, "remote.copy.lag.ms", "3600000", "local.retention.bytes", "-2")
		c.produce("late", segmentRecords+1)
		const copyQuota, fetchQuota = "remote.log.manager.copy.max.bytes.per.second", "remote.log.manager.fetch.max.bytes.per.second"
		setQuota := func(key string, op kadm.IncrementalOp) {
			_, err := c.Admin.AlterBrokerConfigs(c.Ctx, []kadm.AlterConfig{{Op: op, Name: key, Value: new("1")}})
			c.Must(err)
		}
		setQuota(copyQuota, kadm.SetConfig)
		setQuota(fetchQuota, kadm.SetConfig)
		c.create("slow", []int32{1})
		c.produce("slow", segmentRecords+1)
		c.awaitStats(1, "slow", "the copy has begun", func(s extensions.RemoteLog) bool { return s.Records == 1 })
		c.awaitStats(1, "late", "the segment waits", func(s extensions.RemoteLog) bool { return s.CopyLagSegments == 1 })
		if keys := append(c.objects("slow"), c.objects("late")...); len(keys) > 0 {
			t.Errorf("the store has %v", keys)
		}
		setQuota(copyQuota, kadm.DeleteConfig)
		c.awaitOffset("slow", localStart, 4)

		fetches := func() bool {
			req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
			topics, err := c.Admin.ListTopics(c.Ctx, "slow")
			c.Must(err)
			p.PartitionMaxBytes, req.MinBytes, req.MaxWaitMillis = 1<<20, 1, 20
			req.Topics = []kmsg.FetchRequestTopic{{TopicID: topics["slow"].ID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
			resp, err := req.RequestWith(c.Ctx, c.Client.Broker(1))
			c.Must(err)
			return len(resp.Topics[0].Partitions[0].RecordBatches) > 0
		}
		c.Until("the first fetch gets records", fetches)
		if fetches() {
			t.Error("the second fetch has got records beyond the quota")
		}
		setQuota(fetchQuota, kadm.DeleteConfig)
		c.Until("a fetch without a quota gets records", fetches)

		c.Must(c.AdvanceClock(time.Hour))
		c.awaitSegments("late", 1)
	})
}

func TestSeparateControllersAndAnAuthorizer(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTieredWith(t, rig.Options{Nodes: 1, Controllers: 1, Users: []rig.User{{Name: "admin", Password: "secret", Super: true}},
			Properties: map[string]string{"rsm.config.storage.aws.secret.access.key": "hidden"}},
			kgo.SASL(scram.Auth{User: "admin", Pass: "secret"}.AsSha256Mechanism()))
		c.create("t", []int32{1})
		c.produce("t", segmentRecords+1)
		c.awaitOffset("t", localStart, 4)

		for _, refused := range [][]string{
			{ids.RemoteMetadataTopic, "remote.storage.enable", "true", "cannot have remote storage"},
			{"t", "remote.storage.enable", "false", "without deleting remote data"},
			{"t", "remote.copy.lag.bytes", "2", "must not exceed local.retention.bytes (effective value: 1)"},
			{"t", "remote.log.copy.disable", "true", "identical value"},
			{"t", "cleanup.policy", "compact", "only supports topics with cleanup.policy=delete"},
		} {
			if err := c.alter(refused[0], refused[1:3]...); !errors.Is(err, kerr.InvalidConfig) || !strings.Contains(err.Error(), refused[3]) {
				t.Errorf("%v: %v", refused, err)
			}
		}
		grown, err := c.Admin.CreatePartitions(c.Ctx, 1, ids.RemoteMetadataTopic)
		if !errors.Is(errors.Join(err, grown.Error()), kerr.InvalidPartitions) {
			t.Errorf("more partitions of the metadata topic: %v, %v", err, grown)
		}
		req := kmsg.NewPtrDescribeConfigsRequest()
		req.IncludeSynonyms, req.Resources = true, []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1"}}
		resp, err := req.RequestWith(c.Ctx, c.Client)
		c.Must(err)
		if described := resp.AppendTo(nil); !bytes.Contains(described, []byte("gregor.remote.storage.url")) || bytes.Contains(described, []byte("hidden")) {
			t.Errorf("the configuration is described as %q", described)
		}
	})
}

func TestFailedReadIsNotReportedLongAfterItsConsumerHasLeft(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.create("t", []int32{1})
		c.produce("t", 2*segmentRecords+1)
		c.awaitOffset("t", localStart, 2*segmentRecords)
		c.store.Set(objectstest.Fault{Op: objectstest.Get, Key: "/0/", Err: objectstest.ErrInjected})
		reader := c.NewClient(kgo.ConsumeTopics("t"))
		c.awaitStats(1, "t", "the error is shown", func(s extensions.RemoteLog) bool { return s.Error != "" })
		reader.Close()
		c.store.Set()
		if !rig.Within(3*time.Minute, func() bool { return c.Logged("Reading from remote storage no longer fails") > 0 }) {
			t.Error("the failure is still reported")
		}
	})
}

// The successor deletes such a copy as needless while it is made, and the old leader would begin it again at once.
func TestLeaderThatMayBeReplacedBeginsNoCopy(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTieredWith(t, rig.Options{Nodes: 3, Controllers: 1})
		c.create("first", []int32{1, 2, 3})
		c.produce("first", segmentRecords+1)
		c.awaitSegments("first", 1)
		next := c.LeaderOf("__remote_log_metadata", 0)
		old, third := next%3+1, (next+1)%3+1
		c.create("t", []int32{int32(old), int32(next), int32(third)}, "local.retention.bytes", "-2", "local.retention.ms", "40000")
		c.produce("t", 1)
		c.Must(c.Cut(old, 4))
		c.Until("the successor leads", func() bool { s, _ := c.replica(next, "t"); return s.Leader })
		c.Must(c.Cut(old, faultnet.Clients))
		c.Client = c.NewClient(kgo.SeedBrokers(c.Addr(next)))
		c.produce("t", segmentRecords)
		c.awaitSegments("t", 1)

		time.Sleep(time.Minute) // both leaders seal their last segment; that of the old one has one record
		if n := c.Logged("Segments were deleted from remote storage"); n > 0 || len(c.objects("t")) != 2*3 {
			t.Errorf("%d copies were deleted, and the store has %v", n, c.objects("t"))
		}
		c.Must(c.Heal())
		c.expectRecords("t", 0)
	})
}

func TestCopyThatHangsIsReported(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.create("t", []int32{1})
		c.store.Set(objectstest.Fault{Op: objectstest.Put, Key: ".log", Hang: true})
		c.produce("t", segmentRecords+1)
		c.awaitStats(1, "t", "the report", func(s extensions.RemoteLog) bool {
			c.Must(c.AdvanceClock(time.Minute))
			return strings.Contains(s.Error, "a copy has made no progress")
		})
	})
}

// Only a failure makes the next attempt wait. The test writes the records of a successor that this leader does not know of.
func TestCopyThatAnotherBrokerDeletesIsAFailure(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.store.Set(objectstest.Fault{Op: objectstest.Put, Key: ".log", Hang: true})
		c.create("t", []int32{1})
		c.produce("t", segmentRecords+1)
		c.Until("the upload hangs", func() bool { return c.store.Hanging() == 1 })
		fetches := c.NewClient(kgo.ConsumeTopics(ids.RemoteMetadataTopic)).PollRecords(c.Ctx, 1)
		c.Must(fetches.Err())
		started, err := catalog.Decode(fetches.Records()[0].Value)
		c.Must(err)
		for _, state := range []catalog.State{catalog.DeleteStarted, catalog.DeleteFinished} {
			r := catalog.Updated(&started.Segment, state, 2, started.EventTime)
			c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: ids.RemoteMetadataTopic, Value: r.AppendTo(nil)}).FirstErr())
		}

		c.store.Set()
		c.awaitOffset("t", localStart, segmentRecords)
		if !strings.Contains(c.LogText(), "another broker has deleted the copy") || strings.Contains(c.LogText(), "check the store") {
			t.Error("the deleted copy was not reported with its cause and fix")
		}
		if len(c.objects("t")) != 3 {
			t.Error("the store must have only the second copy")
		}
		c.expectRecords("t", 0)
	})
}

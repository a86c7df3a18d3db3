package integration

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/schemas/subjects"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/cli/produce"
	saved "github.com/gregorbroker/gregor/tools/transfer/archive"
)

const closingKey = "gregor.mirror.source"

// shownSource returns the gregor.mirror.source that a broker describes.
func shownSource(c *rig.Rig, broker int, topic string) (string, error) {
	own, err := config.Get(c.Ctx, c.Client.Broker(broker), config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: topic}, false)
	return own[closingKey], err
}

// closeWith sets the key, and waits until some brokers, or else all, show it. The source "" opens the topic.
func closeWith(c *rig.Rig, topic, source string, brokers ...int) {
	c.T.Helper()
	resource := config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: topic}
	c.Must(config.Change(c.Ctx, c.Client, resource, map[string]string{closingKey: source}, nil))
	if brokers == nil {
		brokers = c.IDs()
	}
	for _, id := range brokers {
		c.Until("the broker shows the source", func() bool {
			shown, err := shownSource(c, id, topic)
			return err == nil && shown == source
		})
	}
}

// copiedBatch returns a batch of a copy, with one record.
func copiedBatch(c *rig.Rig, offset, timestamp int64, value string) []byte {
	b := batch.NewBuilder(batch.Options{BaseOffset: ids.Offset(offset)})
	b.Append(timestamp, []byte(value[:1]), []byte(value), nil)
	data, err := b.Bytes()
	c.Must(err)
	return data
}

// sendCopies sends one request with the batches of the partitions 0, 1 and so on, and joins their errors.
func sendCopies(c *rig.Rig, topic, source string, batches ...[]byte) (err error) {
	found, err := admin.FindTopics(c.Ctx, c.Client, topic)
	c.Must(err)
	req := kmsg.NewPtrProduceRequest()
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, TopicID: found[topic].TopicID}}
	for i, data := range batches {
		p := kmsg.ProduceRequestTopicPartition{Partition: int32(i)}
		extensions.RestoredBatchesTag.Set(&p.UnknownTags, data)
		extensions.MirrorTag.Set(&p.UnknownTags, source)
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
	}
	resp, err := req.RequestWith(c.Ctx, c.Client.Broker(c.LeaderOf(topic, 0)))
	c.Must(err)
	for _, p := range resp.Topics[0].Partitions {
		err = errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
	}
	return err
}

func wantRefusal(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

func TestClosedTopicRefusesProducers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT()
		o.Nodes = 3
		c := startBackedUp(t, "", o)
		c.write(c.Client, "a")
		open := c.begin("open", "b")
		closeWith(c.Rig, "t", "there")
		for _, id := range c.IDs() { // each broker leads once, also after a start from its stored metadata
			c.Restart(id)
			c.Must(c.WaitInSync(c.Ctx))
			for name, cl := range map[string]*kgo.Client{"idempotent": c.Client, "plain": c.NewClient(kgo.DisableIdempotentWrite())} {
				wantRefusal(t, name, cl.ProduceSync(c.Ctx, &kgo.Record{Topic: "t"}).FirstErr(), kerr.PolicyViolation)
			}
		}
		stray := c.NewClient(kgo.TransactionalID("stray"))
		c.Must(stray.BeginTransaction())
		wantRefusal(t, "transactional", stray.ProduceSync(c.Ctx, &kgo.Record{Topic: "t"}).FirstErr(), kerr.PolicyViolation)
		c.Must(stray.EndTransaction(c.Ctx, kgo.TryAbort))
		c.Must(open.EndTransaction(c.Ctx, kgo.TryCommit))
		c.Until("the open transaction has its marker", func() bool { return c.content("t") == "0 0:a 1:b 3" })

		closeWith(c.Rig, "t", "")
		c.write(c.Client, "c")
		c.Must(stray.BeginTransaction())
		c.write(stray, "d")
		c.want("t", "0 0:a 1:b 3:c 4:d 5")
	})
}

func TestClosedTopicAnswersRetriesAndSaysWhy(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, withTopicT())
		nc, err := c.Dial(c.Ctx, c.Addr(1))
		c.Must(err)
		client := pipelineOn(t, nc, java)
		for sequence := range int32(7) {
			client.want("the open topic", nil, idempotentBatch(t, sequence, "a"))
		}
		for source, fix := range map[string]string{"there": "gregor mirror promote", extensions.FromBackup: "gregor restore"} {
			closeWith(c, "t", source)
			client.want("retries", nil, idempotentBatch(t, 0, "a"), idempotentBatch(t, 6, "a"))
			client.want("other records", kerr.PolicyViolation, idempotentBatch(t, 6, "b"), idempotentBatch(t, 9, "b"))
			next := idempotentBatch(t, 7, "a")
			client.send(next)
			answer := client.receive(next).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
			if answer.ErrorCode != kerr.PolicyViolation.Code || answer.ErrorMessage == nil || !strings.Contains(*answer.ErrorMessage, fix) {
				t.Errorf("with the source %s: %+v", source, answer)
			}
		}
	})
}

// An append that has passed the check hangs in the disk. The broker must not show the key before it has ended.
func TestClosedTopicIsShownAfterRunningAppends(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT()
		o.LogDirs = 1
		c := startBackedUp(t, "", o)
		c.write(c.Client, "a")
		disk := rig.Disk{Node: 1, LogDir: 1}
		c.Must(c.SetDiskFault(disk, faultdisk.Fault{Hangs: true}))
		c.NewClient().Produce(c.Ctx, &kgo.Record{Topic: "t", Value: []byte("b")}, nil)
		time.Sleep(time.Second)
		c.run("config set topic t segment.ms=7777777 "+closingKey+"=there", 0, ``)
		c.Until("the broker has the metadata", func() bool {
			own, _ := config.Get(c.Ctx, c.Client, config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: "t"}, false)
			return own["segment.ms"] != ""
		})
		if shown, err := shownSource(c.Rig, 1, "t"); shown != "" || err != nil {
			t.Errorf("during the append the broker shows %q, %v", shown, err)
		}
		c.Must(c.SetDiskFault(disk, faultdisk.Fault{}))
		closeWith(c.Rig, "t", "there")
		c.want("t", "0 0:a 1:b 2")
	})
}

func (p *oldProducer) setSource(source string) {
	p.Configure(1, "t", closingKey, source)
	rig.Until(p.T, "the leader shows the source", func() bool {
		leader := rig.Client(p.T, p.Brokers[2]).Broker(2)
		own, err := config.Get(p.Context(), leader, config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: "t"}, false)
		return err == nil && own[closingKey] == source
	})
}

// A skipped marker is acknowledged when the whole log is committed, because an earlier attempt may have appended it. It
// also waits for the broker's next heartbeat, because no follower would reveal that another leader has the transaction.
// The leader remembers its fence, and has transactions confirmed again, so late markers and batches do no harm after
// the topic has opened. The log does not learn the producer's new epoch: without
// transaction.partition.verification.enable, a fenced producer of transaction version 1 can then begin a transaction
// that hangs.
func TestClosedTopicGetsNoMarkerWithoutATransaction(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		p := newOldProducer(t)
		p.setSource("there")
		p.begin()
		late := p.batchAt(0, "late")
		wantRefusal(t, "a batch", delayRequests(p.Ward, 2)(late), kerr.PolicyViolation)
		p.abort()
		p.begin() // succeeds only when the marker is acknowledged
		p.init()  // aborts, and fences the former epoch
		if end, err := p.Latest(2, "t", 0); end != 0 || err != nil {
			t.Errorf("the closed log ends at %d, %v", end, err)
		}
		p.setSource("")
		wantRefusal(t, "the late batch", delayRequests(p.Ward, 2)(late), kerr.InvalidProducerEpoch)
		p.begin()
		p.wantOnlyNextEpoch(2)
	})
}

// The leader of a closed topic hears no controller. It cannot know that no successor has the transaction.
func TestSkippedMarkerWaitsForCurrentMetadata(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT(closingKey, "there")
		o.Nodes, o.Controllers = 1, 1
		c := rig.Start(t, o)
		nc, err := c.Dial(c.Ctx, c.Addr(1))
		c.Must(err)
		coordinator := pipelineOn(t, nc, java)
		marker := &kmsg.WriteTxnMarkersRequest{Version: 2, Markers: []kmsg.WriteTxnMarkersRequestMarker{{
			ProducerID: 7, TransactionVersion: 2, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "t", Partitions: []int32{0}}}}}}
		coordinator.want("with a controller", nil, marker)
		c.Must(c.Isolate(1))
		coordinator.want("without one", kerr.NotLeaderForPartition, marker)
	})
}

func TestCopiesNeedTheSourceAndTheLogEnd(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, "", withTopicT("max.message.bytes", "0"))
		a, b := copiedBatch(c.Rig, 0, 1, "a"), copiedBatch(c.Rig, 1, 1, "b")
		wantRefusal(t, "an open topic", sendCopies(c.Rig, "t", "there", a), kerr.PolicyViolation)
		wantRefusal(t, "the empty source", sendCopies(c.Rig, "t", "", a), kerr.PolicyViolation)
		closeWith(c.Rig, "t", "there")
		wantRefusal(t, "no tag", c.sendRestored(a), kerr.PolicyViolation)
		wantRefusal(t, "another source", sendCopies(c.Rig, "t", "there 2", a), kerr.PolicyViolation)
		wantRefusal(t, "a gap", sendCopies(c.Rig, "t", "there", b), kerr.OffsetOutOfRange)
		wantRefusal(t, "no batch", sendCopies(c.Rig, "t", "there", a[:20]), kerr.InvalidRecord)
		c.Must(sendCopies(c.Rig, "t", "there", a))
		wantRefusal(t, "a repetition", sendCopies(c.Rig, "t", "there", a), kerr.OffsetOutOfRange)
		wantRefusal(t, "an overlap", sendCopies(c.Rig, "t", "there", slices.Concat(a, b)), kerr.OffsetOutOfRange)
		c.want("t", "0 0:a 1")
		c.run("config unset topic t max.message.bytes", 0, ``)
		closeWith(c.Rig, "t", extensions.FromBackup)
		wantRefusal(t, "the former source", sendCopies(c.Rig, "t", "there", b), kerr.PolicyViolation)
		c.Must(c.sendRestored(slices.Concat(a, b)))
		c.want("t", "0 0:a 1:b 2")
	})
}

func TestCopiesOfManyPartitionsMayBeLarge(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, "", rig.Options{Nodes: 2})
		settings := map[string]string{closingKey: "there", "segment.bytes": "1048576", "min.insync.replicas": "2"}
		c.CreateTopic("t", settings, slices.Repeat([][]int32{{1, 2}}, 4)...)
		large := strings.Repeat("x", 2<<20)
		batches := slices.Concat(copiedBatch(c.Rig, 0, 1, large), copiedBatch(c.Rig, 1, 1, large))
		c.Must(sendCopies(c.Rig, "t", "there", batches, batches, batches, batches))
		if _, end, records := c.read("t", 3); end != 2 || string(records[1].Value) != large {
			t.Errorf("the log ends at %d", end)
		}
	})
}

// taggedRequests send a request with extensions.MirrorTag for the topic t. Each changes something to the value n.
var taggedRequests = map[string]func(c *rig.Rig, tags kmsg.Tags, n int32) int16{
	"DeleteRecords": func(c *rig.Rig, tags kmsg.Tags, n int32) int16 {
		req := &kmsg.DeleteRecordsRequest{TimeoutMillis: 10_000, Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: "t", UnknownTags: tags,
			Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: int64(n)}}}}}
		resp, err := req.RequestWith(c.Ctx, c.Client.Broker(1))
		c.Must(err)
		return resp.Topics[0].Partitions[0].ErrorCode
	},
	"OffsetCommit": func(c *rig.Rig, tags kmsg.Tags, n int32) int16 {
		found, err := admin.FindTopics(c.Ctx, c.Client, "t")
		c.Must(err)
		req := &kmsg.OffsetCommitRequest{Group: "g", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "t",
			TopicID: found["t"].TopicID, UnknownTags: tags, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: int64(n)}}}}}
		resp, err := req.RequestWith(c.Ctx, c.Client)
		c.Must(err)
		return resp.Topics[0].Partitions[0].ErrorCode
	},
	"AlterShareGroupOffsets": func(c *rig.Rig, tags kmsg.Tags, n int32) int16 {
		req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: "q", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "t",
			UnknownTags: tags, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: int64(n)}}}}}
		resp, err := req.RequestWith(c.Ctx, c.Client)
		c.Must(errors.Join(err, kerr.ErrorForCode(resp.ErrorCode)))
		return resp.Topics[0].Partitions[0].ErrorCode
	},
	"CreatePartitions": func(c *rig.Rig, tags kmsg.Tags, n int32) int16 {
		req := &kmsg.CreatePartitionsRequest{TimeoutMillis: 10_000,
			Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: n, UnknownTags: tags}}}
		resp, err := req.RequestWith(c.Ctx, c.Client)
		c.Must(err)
		return resp.Topics[0].ErrorCode
	},
	"IncrementalAlterConfigs": func(c *rig.Rig, tags kmsg.Tags, n int32) int16 {
		req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t", UnknownTags: tags,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "segment.jitter.ms", Value: new(fmt.Sprint(n))}}}}}
		resp, err := req.RequestWith(c.Ctx, c.Client.Broker(1))
		c.Must(err)
		return resp.Resources[0].ErrorCode
	},
}

func TestMirrorTagFencesEachRequest(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, "", withTopicT("cleanup.policy", "compact"))
		c.write(c.Client, "a b c d")
		sendAll := func(source string, n int32, want error) {
			t.Helper()
			for name, send := range taggedRequests {
				var tags kmsg.Tags
				extensions.MirrorTag.Set(&tags, source)
				wantRefusal(t, name+" for "+source, kerr.ErrorForCode(send(c.Rig, tags, n)), want)
			}
		}
		closeWith(c.Rig, "t", "there")
		sendAll("there", 2, nil)
		closeWith(c.Rig, "t", "there promoting")
		sendAll("there", 3, kerr.PolicyViolation)
		closeWith(c.Rig, "t", "")
		sendAll("there", 3, kerr.PolicyViolation)
		sendAll("", 3, kerr.PolicyViolation)
		c.want("t", "2 2:c 3:d 4")
		c.wantCommitted("g", 2)
		c.run("config show topic t", 0, `segment.jitter.ms\s+2\b`)
		if got := c.NewClient(kgo.ShareGroup("q"), kgo.ConsumeTopics("t")).PollFetches(c.Ctx).Records(); got[0].Offset != 2 {
			t.Errorf("the queue begins at %d", got[0].Offset)
		}

		c.run("config unset topic t cleanup.policy --execute", 0, ``)
		closeWith(c.Rig, "t", "there")
		for _, name := range []string{"DeleteRecords", "OffsetCommit", "CreatePartitions"} {
			wantRefusal(t, name+" without a tag", kerr.ErrorForCode(taggedRequests[name](c.Rig, kmsg.Tags{}, 3)), nil)
		}
	})
}

func TestClosedTopicOpensOnlyOnPurpose(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT()
		o.Properties = map[string]string{"gregor.topic.rules.settings": closingKey + "=nowhere"}
		c := startBackedUp(t, "", o)
		c.write(c.Client, "a")
		closeWith(c.Rig, "t", "there")
		replaced, err := c.Admin.AlterTopicConfigsState(c.Ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: new("-1")}}, "t")
		c.Must(errors.Join(err, replaced[0].Err))
		_, err = c.Admin.DeleteTopic(c.Ctx, "t")
		c.Must(err)
		c.run("topic undelete t --execute", 0, ``)
		c.run("config show topic t", 0, `gregor.mirror.source\s+there.*retention.ms\s+-1`)
		wantRefusal(t, "after the return", c.NewClient().ProduceSync(c.Ctx, &kgo.Record{Topic: "t"}).FirstErr(), kerr.PolicyViolation)

		c.Must(c.Admin.CommitAllOffsets(c.Ctx, "g", offsetInT(1)))
		c.run("config set topic __consumer_offsets "+closingKey+"=there", 1, `the brokers write it themselves`)
		c.run("config set broker 1 "+closingKey+"=there", 1, `set it on each topic`)
	})
}

func TestDeadLettersWaitForAClosedTopic(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		r := startCopies(t)
		r.createLetterTopic(closingKey, "there")
		r.acknowledge(r.next(), reject)
		r.b.AwaitOutput("dead letters of a share group are pending", "dlq.g is closed")
		r.awaitLetterCounts(0, 0, 1)
		resource := config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: "dlq.g"}
		rig.Must(t, config.Change(t.Context(), r.b.Client, resource, nil, []string{closingKey}))
		r.awaitLetterCounts(1, 0, 0)
	})
}

func TestRegistryServesAClosedTopic(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		source := startRegistries(t, rig.Options{})
		source.register(1, "s", 1)
		var records []subjects.Record
		for line := range strings.Lines(source.stored()) {
			key, value, _ := bytes.Cut([]byte(line), []byte(" "))
			records = append(records, subjects.Record{Key: key, Value: value})
		}

		c := startRegistries(t, rig.Options{Nodes: 2})
		c.CreateTopic(ids.SchemasTopic, nil, []int32{1, 2})
		c.expect("GET /subjects → 200 []\nGET /subjects → 200 []")
		c.deleteSchemasTopic()
		c.CreateTopic(ids.SchemasTopic, map[string]string{closingKey: "there", "cleanup.policy": "compact"}, []int32{2, 1})
		closeWith(c.Rig, ids.SchemasTopic, "there")
		c.expect("GET /subjects → 200 []\nGET /subjects → 200 []")
		copied, err := subjects.Batch(records, 3, time.Now().UnixMilli())
		c.Must(err)
		c.Must(sendCopies(c.Rig, ids.SchemasTopic, "there", append(saved.AppendEmpty(nil, 0, 3), copied...)))
		for _, node := range c.IDs() {
			c.expect(`GET /subjects → 200 ["s"]
				POST /subjects/s/versions {"schema":«{"type":"string","mark":"1"}»} → 200 …"id":1,…
				POST /subjects/new/versions {"schema":«"int"»} → 422 …42205…gregor mirror promote…
				DELETE /subjects/s → 422 …42205…`, node)
		}
		closeWith(c.Rig, ids.SchemasTopic, "")
		if id := c.register(1, "new", 2); id != 2 {
			t.Errorf("the open registry gives the id %d", id)
		}
	})
}

// farOffset is more offsets than one segment can have, so a copy gets segments with only empty batches.
const farOffset = 5_000_000_000

func TestEmptyBatchesOfCopiesHaveNoAge(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT(closingKey, "there", "retention.ms", "-1", "segment.ms", "3600000", "gregor.retention.from.arrival", "false")
		o.Properties = map[string]string{"log.retention.check.interval.ms": "1000", "log.initial.task.delay.ms": "0"}
		c := startBackedUp(t, "", o)
		hoursAgo := func(n int64) int64 { return time.Now().UnixMilli() - n*3_600_000 }
		end := int64(0)
		add := func(offset, timestamp int64, value string) { // each request begins with an empty batch
			c.Must(sendCopies(c.Rig, "t", "there", append(saved.AppendEmpty(nil, end, offset), copiedBatch(c.Rig, offset, timestamp, value)...)))
			end = offset + 1
		}
		add(1, hoursAgo(50), "a")
		add(farOffset, hoursAgo(40), "b")
		c.Restart(1)
		add(farOffset+2, hoursAgo(10), "c")
		add(2*farOffset, hoursAgo(1), "d")

		for hours, want := range map[int64]int64{60: 1, 45: farOffset, 20: farOffset + 2, 5: 2 * farOffset} {
			if found, err := c.Admin.ListOffsetsAfterMilli(c.Ctx, hoursAgo(hours), "t"); err != nil || found["t"][0].Offset != want {
				t.Errorf("the first record of the last %d hours is at %+v, %v", hours, found["t"][0], err)
			}
		}
		c.ConfigureGroup("q", "share.auto.offset.reset", "earliest")
		for name, kind := range map[string]kgo.Opt{"queue": kgo.ShareGroup("q"), "group": kgo.ConsumerGroup("g")} {
			cl, values := c.NewClient(kind, kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted())), ""
			for len(values) < 4 && c.Ctx.Err() == nil {
				cl.PollFetches(c.Ctx).EachRecord(func(r *kgo.Record) { values += string(r.Value) })
			}
			cl.Close()
			if values != "abcd" {
				t.Errorf("the %s gets %q", name, values)
			}
		}

		c.run(fmt.Sprint("config set topic t --execute retention.ms=", 20*3_600_000), 0, ``)
		wantStarts(c.Rig, map[string]int64{"t": 0}) // the holds of a copy may still come
		closeWith(c.Rig, "t", "")
		left := fmt.Sprintf("%d %d:c %d:d %d", farOffset+1, farOffset+2, 2*farOffset, end)
		c.Until("retention has removed a and b", func() bool {
			starts, err := c.Admin.ListStartOffsets(c.Ctx, "t")
			return err == nil && starts["t"][0].Offset > farOffset
		})
		c.want("t", left)
	})
}

func TestClosedTopicIsTieredAndExpires(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.create("t", []int32{1}, "gregor.retention.from.arrival", "false")
		c.Must(c.alter("t", "retention.ms", "-1"))
		closeWith(&c.Rig, "t", "there")
		old := time.Now().Add(-48 * time.Hour).UnixMilli()
		c.Must(sendCopies(&c.Rig, "t", "there", slices.Concat(
			copiedBatch(&c.Rig, 0, old, "a"), saved.AppendEmpty(nil, 1, farOffset),
			copiedBatch(&c.Rig, farOffset, old+1, "b"), saved.AppendEmpty(nil, farOffset+1, 2*farOffset),
			copiedBatch(&c.Rig, 2*farOffset, time.Now().UnixMilli(), "c"))))
		c.Until("b is only in the store", func() bool { return c.offset("t", localStart) > farOffset })
		c.awaitOffset("t", old+1, farOffset)
		c.Must(c.alter("t", "retention.ms", "86400000"))
		wantStarts(&c.Rig, map[string]int64{"t": 0}) // the holds of a copy may still come
		closeWith(&c.Rig, "t", "")
		c.Until("b has expired", func() bool { return c.offset("t", logStart) > farOffset })
		c.awaitOffset("t", old, 2*farOffset)
	})
}

func TestClosedTopicIsCompacted(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT(closingKey, "there", "cleanup.policy", "compact", "min.cleanable.dirty.ratio", "0.01")
		o.Properties = map[string]string{"log.cleaner.backoff.ms": "100"}
		c := startBackedUp(t, "", o)
		now := time.Now().UnixMilli()
		c.Must(sendCopies(c.Rig, "t", "there", slices.Concat(
			copiedBatch(c.Rig, 0, now, "a1"), saved.AppendEmpty(nil, 1, farOffset),
			copiedBatch(c.Rig, farOffset, now, "a2"), saved.AppendEmpty(nil, farOffset+1, 2*farOffset))))
		want := fmt.Sprintf("0 %d:a2 %d", farOffset, 2*farOffset)
		c.Until("the first value is removed", func() bool { return c.content("t") == want })
		c.Must(sendCopies(c.Rig, "t", "there", copiedBatch(c.Rig, 2*farOffset, now, "b")))
	})
}

func TestProduceNamesAClosedTopicOnce(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, withTopicT())
		for source, fix := range map[string]string{"there": "gregor mirror promote", extensions.FromBackup: "gregor restore"} {
			closeWith(c, "t", source)
			for _, acks := range []string{"all", "0"} {
				cmd := produce.Command()
				cmd.SetIn(strings.NewReader("a\nb\nc\n"))
				out, err := c.CommandAt(1, cmd, "t", "--acks", acks)
				if err == nil || !strings.Contains(err.Error(), fix) || strings.Contains(out+err.Error(), "line") {
					t.Errorf("with the source %s and acks=%s: %s%v", source, acks, out, err)
				}
			}
		}
	})
}

// restoreUntilClosed interrupts a restore of the topic t as u, when that exists and has no record. It returns its settings.
func (c *backedUp) restoreUntilClosed() (own map[string]string) {
	ctx, interrupt := context.WithCancel(c.Ctx)
	defer interrupt()
	var mu sync.Mutex
	c.beforeWrite = func() {
		found, err := config.Get(c.Ctx, c.Client, config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: "u"}, false)
		mu.Lock()
		defer mu.Unlock()
		if err == nil && own == nil {
			own = found
			interrupt()
		}
	}
	if out, err := c.try(ctx, "restore t --as u --execute"); err == nil {
		c.T.Fatal(out)
	}
	c.beforeWrite = nil
	return own
}

func TestRestoreClosesItsTopics(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopicT())
		c.write(c.Client, "a b")
		closeWith(c.Rig, "t", "there")
		c.run("backup --execute", 0, ``)
		if own := c.restoreUntilClosed(); !maps.Equal(own, admin.Restoring) {
			t.Errorf("the unfinished topic has %v", own)
		}
		wantRefusal(t, "a producer", c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "u"}).FirstErr(), kerr.PolicyViolation)
		c.run("backup u --execute", 1, `its restore is not finished`)

		c.run("config set topic u max.message.bytes=0", 0, ``) // as the command leaves it beside Apache Kafka
		c.run("config unset topic u "+closingKey, 0, ``)
		c.run("restore t --as u --execute", 0, ``)
		c.Must(c.NewClient().ProduceSync(c.Ctx, &kgo.Record{Topic: "u", Value: []byte("c")}).FirstErr())
		c.want("u", "0 0:a 1:b 2:c 3")

		c.CreateTopic("standby", map[string]string{closingKey: "there"}, []int32{1})
		c.run("restore t --as standby --execute", 1, `add --replace`)
	})
}

func TestRestoreBesideABrokerThatCannotCloseTopics(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopicT())
		c.write(c.Client, "a b")
		c.run("backup --execute", 0, ``)
		cluster, err := c.Admin.BrokerMetadata(c.Ctx)
		c.Must(err)
		older := &kmsg.BrokerRegistrationRequest{Version: 3, BrokerID: 9, ClusterID: cluster.Cluster, LogDirs: [][16]byte{{9}},
			Listeners: []kmsg.BrokerRegistrationRequestListener{{Name: "PLAINTEXT", Host: "localhost", Port: 9}}}
		for _, f := range image.SupportedFeatures() {
			older.Features = append(older.Features, kmsg.BrokerRegistrationRequestFeature{
				Name: f.Feature, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
		}
		nc, err := c.Dial(c.Ctx, c.Addresses(1).Controller)
		c.Must(err)
		controller := pipelineOn(t, nc, java)
		controller.send(older)
		c.Must(kerr.ErrorForCode(controller.receive(older).(*kmsg.BrokerRegistrationResponse).ErrorCode))
		c.run("config set topic t "+closingKey+"=there", 1, `because broker 9`)

		if own := c.restoreUntilClosed(); !maps.Equal(own, admin.RestoringBySize) {
			t.Errorf("the unfinished topic has %v", own)
		}
		c.CreateTopic("unused", nil, []int32{1})
		for _, name := range []string{"u", "unused"} {
			c.run("restore t --as "+name+" --execute", 0, ``)
			c.Must(c.NewClient().ProduceSync(c.Ctx, &kgo.Record{Topic: name, Value: []byte("c")}).FirstErr())
			c.want(name, "0 0:a 1:b 2:c 3")
		}
	})
}

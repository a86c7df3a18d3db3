//go:build synctests

package integration

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tests/rig"
)

func (c *orderCluster) configureTopic(topic, key, value string) {
	c.T.Helper()
	altered, err := kadm.NewClient(c.Client).AlterTopicConfigs(c.Ctx, []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
	c.Must(err)
	c.Must(altered[0].Err)
	time.Sleep(time.Second) // until all brokers have the change
}

// letterHeaders returns the headers of the first n dead letters, by their keys.
func (c *orderCluster) letterHeaders(n int) map[string]string {
	c.T.Helper()
	cl, out := c.client(kgo.ConsumeTopics("dlq.jobs")), map[string]string{}
	defer cl.Close()
	for len(out) < n {
		got := cl.PollFetches(c.Ctx)
		c.Must(got.Err())
		got.EachRecord(func(r *kgo.Record) { out[string(r.Key)] = fmt.Sprintf("%s", r.Headers) })
	}
	return out
}

func withMetrics() rig.Options {
	return rig.Options{Properties: map[string]string{"gregor.http.listener": "127.0.0.1:0"}}
}

func (c *orderCluster) wantMetrics(lines ...string) {
	c.T.Helper()
	page, err := c.Metrics(1)
	c.Must(err)
	for _, line := range lines {
		if !strings.Contains(page, line+"\n") {
			c.T.Fatalf("the metrics lack %s", line)
		}
	}
}

// storedState reads the state as a broker of Apache Kafka does.
func (c *orderCluster) storedState() kmsg.ReadShareGroupStateResponseTopicPartition {
	c.T.Helper()
	req := kmsg.ReadShareGroupStateRequest{GroupID: c.group, Topics: []kmsg.ReadShareGroupStateRequestTopic{
		{TopicID: c.topic, Partitions: []kmsg.ReadShareGroupStateRequestTopicPartition{{LeaderEpoch: -1}}}}}
	resp, err := req.RequestWith(c.Ctx, c.Client.Broker(1))
	c.Must(err)
	c.Must(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
	return resp.Topics[0].Partitions[0]
}

func (c *orderCluster) restartOnlyNode() {
	c.Kill(1)
	c.Restart(1)
	clear(c.epochs)
}

// The letters wait until another broker leads the partition.
func TestQueueLettersKeepTheirCauses(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{Nodes: 3})
		c.share("create workers jobs --scheduled --max-age 1m --delivery-limit 2 --dead-letter-topic dlq.jobs")
		c.configureTopic("dlq.jobs", "errors.deadletterqueue.group.enable", "false")
		records := orderRecords("rfo")
		records[2].Timestamp = time.Now().Add(-time.Hour)
		c.Must(c.Client.ProduceSync(c.Ctx, records...).FirstErr())
		c.produceAt("b", "tomorrow")
		c.produceAt("s", msIn(time.Hour))
		c.poll("x", 0, 1)
		c.ack("x", kgo.AckReject, 0)
		c.ack("x", kgo.AckRelease, 1)
		c.poll("x", 1)
		c.ack("x", kgo.AckRelease, 1)
		c.share("skip workers jobs 0 4 --execute")
		c.share("describe workers", "CAUSE GIVEN UP bad-time 1 failed 1 rejected 1 skipped 1 too-old 1")
		old := c.LeaderOf("jobs", 0)
		c.killLeader()
		c.Restart(old)
		c.configureTopic("dlq.jobs", "errors.deadletterqueue.group.enable", "true")
		c.nothingFor("x", 3*time.Second)
		letters := c.letterHeaders(5)
		for key, want := range map[string][2]string{"r": {"rejected", "1"}, "f": {"failed", "2"}, "o": {"too-old", "0"}, "b": {"bad-time", "0"}, "s": {"skipped", "0"}} {
			if got := letters[key]; !strings.Contains(got, "errors.cause "+want[0]+"}") || !strings.Contains(got, "delivery.count "+want[1]+"}") {
				t.Errorf("the letter %s has %s, want %v", key, got, want)
			}
		}
		c.share("redrive workers --cause lost", "error: ", "write rejected, failed")
		c.share("redrive workers --cause failed,too-old", "2 letters sent")
		c.share("redrive workers", "1 letter sent", "1 job that an operator has skipped", "--cause skipped", "1 job whose gregor-deliver-at", "--cause bad-time")
		c.share("redrive workers --cause skipped", "1 letter sent")
		c.share("redrive workers -o json", `"sent":0`, `"leftOut":{"skipped":0,"badTime":1}`)
	})
}

func TestQueueWithoutOptionsStoresOnlyTheCauseOfASkip(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{})
		c.share("create workers jobs --retry-delay 0 --dead-letter-topic dlq.jobs")
		c.configureTopic("dlq.jobs", "errors.deadletterqueue.group.enable", "false")
		c.useKafkaDispatch()
		c.produce("rs")
		c.poll("x", 0, 1)
		c.ack("x", kgo.AckReject, 0)
		c.share("skip workers jobs 0 1 --execute")
		if got := c.storedState().StateBatches[0]; got.LastOffset != 0 || got.DeliveryCount != 1 {
			t.Fatalf("the rejection is stored as %+v", got)
		}
		c.restartOnlyNode()
		c.configureTopic("dlq.jobs", "errors.deadletterqueue.group.enable", "true")
		c.nothingFor("x", 3*time.Second)
		if got := c.letterHeaders(2)["r"]; strings.Contains(got, "cause") {
			t.Fatalf("the letter has %s", got)
		}
		c.share("redrive workers", "1 letter sent", "1 job that an operator has skipped")
	})
}

func TestQueueRedriveFindsTheCauseOfOlderLetters(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const badTime = "The header gregor-deliver-at is neither milliseconds since 1970 as text, nor a time of RFC 3339."
		c := startOrder(t, rig.Options{})
		c.share("create workers jobs --scheduled --dead-letter-topic dlq.jobs")
		for offset, l := range []struct{ count, message, deliverAt string }{
			{"1", "An operator has skipped the record.", "0"},
			{"24001", "", "0"}, // a newer leader has stored the cause
			{"0", badTime, "tomorrow"},
			{"0", badTime, "2030-01-01 10:00:00+01:00"},
			{"5", "Offset delivery count exceeded the threshold.", "0"},
			{"1", "", "0"},
		} {
			r := &kgo.Record{Topic: "dlq.jobs", Headers: []kgo.RecordHeader{{Key: "gregor-deliver-at", Value: []byte(l.deliverAt)}}}
			for _, h := range [][2]string{{"topic", "jobs"}, {"partition", "0"}, {"offset", fmt.Sprint(offset)}, {"group", "workers"}, {"delivery.count", l.count}, {"message", l.message}} {
				r.Headers = append(r.Headers, kgo.RecordHeader{Key: "__dlq.errors." + h[0], Value: []byte(h[1])})
			}
			c.Must(c.Client.ProduceSync(c.Ctx, r).FirstErr())
		}
		c.share("redrive workers --dry-run -o json", `"sent":3`, `"leftOut":{"skipped":2,"badTime":1}`)
		for cause, n := range map[string]int{"skipped": 2, "bad-time": 2, "failed": 1, "unknown": 1, "rejected": 0} {
			c.share("redrive workers --dry-run -o json --cause "+cause, fmt.Sprintf(`"complete":true,"sent":%d`, n))
		}
	})
}

func TestQueueRetryOverridesTheMaximumAge(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{})
		c.share("create workers jobs --order key --block-key --delivery-limit 2 --max-age 1m")
		c.produce("a")
		for range 2 {
			c.poll("x", 0)
			c.ack("x", kgo.AckRelease, 0)
		}
		c.leave("x")
		time.Sleep(2 * time.Minute)
		c.produce("a")
		c.share("retry workers jobs 0 0")
		time.Sleep(15 * time.Second)
		c.poll("y", 0)
		c.ack("y", kgo.AckRelease, 0)
		c.nothing("y")
		c.share("jobs workers", "0 0 a stopped")

		c = startOrder(t, rig.Options{})
		c.share("create workers jobs --retry-delay 10m --max-age 1m")
		c.produce("abc")
		c.poll("x", 0, 1, 2)
		c.ack("x", kgo.AckRelease, 0, 1, 2)
		time.Sleep(2 * time.Minute)
		c.share("retry workers jobs 0 1")
		c.share("create workers jobs --retry-delay 1s")
		c.poll("x", 1)
		c.ack("x", kgo.AckRelease, 1) // the exception was for one delivery
		c.nothingFor("x", 5*time.Second)
		c.share("describe workers", "too-old 3")

		c = startOrder(t, rig.Options{}, "gregor.share.max.age.ms", "10000")
		c.produce("a")
		c.poll("x", 0)
		c.leave("x")
		time.Sleep(20 * time.Second)
		c.share("retry workers jobs 0 0")
		time.Sleep(15 * time.Second)
		c.poll("y", 0)
	})
}

func TestQueueCountsDiscardedJobsWithoutMembers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, withMetrics(), deliverAtSetting, "true")
		c.produce("a")
		c.poll("x", 0)
		c.ack("x", kgo.AckReject, 0)
		c.wantDoctor("")
		c.produceAt("bb", "2030-01-01T10:00:00")
		c.nothing("x")
		c.leave("x")
		time.Sleep(time.Minute)
		c.share("describe workers", "bad-time 2 rejected 1")
		c.wantMetrics(`gregor_sharegroup_given_up_total{cause="bad-time",partition="0",sharegroup="workers",topic="jobs"} 2`)
		c.wantDoctor("(2 bad-time)")
		time.Sleep(25 * time.Hour)
		c.wantDoctor("")
	})
}

func TestQueueShowsAndCancelsScheduledJobsWithoutMembers(t *testing.T) {
	t.Parallel()
	for _, flags := range []string{"--scheduled", "--scheduled --order key", "--scheduled --order partition", "--delay 1m"} {
		t.Run(flags, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				const due = 3000 // more than a fetch reads ahead
				c := startOrder(t, withMetrics())
				c.share("create workers jobs --records-per-key 500 --order key")
				c.share("create workers jobs --order none " + flags)
				c.produce(strings.Repeat("-", due))
				time.Sleep(time.Minute)
				c.produceAt("abcd", pythonTime(time.Minute))
				c.share("describe workers -o json", `"scheduled":4`)
				c.wantMetrics(`gregor_sharegroup_scheduled{partition="0",sharegroup="workers",topic="jobs"} 4`)
				c.share("jobs workers --limit 2", "0 3000 a scheduled - 0 1m0s", "0 3001 b scheduled", "and 2 more")
				c.share("retry workers jobs 0 3001", "error: ", "not due")
				c.share("skip workers jobs 0 5 --execute", "error: ", "is not scheduled")
				c.share("skip workers jobs 0 4000 --execute", "error: ", "is not scheduled")
				c.share("skip workers jobs 0 3001 --execute")
				c.finishMany(due)
				c.nothing("x")
				c.restartOnlyNode()
				c.share("skip workers jobs 0 3001 --execute", "error: ", "already finished")
				c.share("jobs workers --limit 2", "0 3000 a scheduled", "0 3002 c scheduled", "and 1 more")
				c.share("skip workers jobs 0 3002 --execute")
				time.Sleep(time.Second) // the job is unfinished until its dead letter is written
				c.share("describe workers -o json", `"scheduled":2`)
				c.take("x", 3000, 3003)
			})
		})
	}
}

func TestQueueRetentionIsWatchedWithoutMembers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{}, deliverAtSetting, "true")
		c.configureTopic("jobs", "retention.ms", "1000")
		c.configureTopic("jobs", "gregor.retention.hold.ms", "60000")
		c.produceAt("a", msIn(59*time.Second))
		c.wantDoctor("")
		c.produceAt("bb", msIn(65*time.Second))
		c.wantDoctor("2 jobs are scheduled beyond gregor.retention.hold.ms=60000")
		c.share("skip workers jobs 0 1 --execute")
		c.wantDoctor("1 job is scheduled beyond")
		c.configureTopic("jobs", "retention.ms", "70000") // the limit of the hold is now the lower one
		c.wantDoctor("")
		c.produce("c")
		c.finish(time.Second, 3)
		c.restartOnlyNode()
		time.Sleep(56 * time.Second)
		c.produce("d")
		c.wantDoctor("have used over 80% of retention.ms")

		c = startOrder(t, rig.Options{}, "gregor.share.delivery.delay.ms", "700000")
		c.configureTopic("jobs", "retention.ms", "600000")
		c.configureTopic("jobs", "gregor.retention.hold.ms", "0")
		c.produce("abc")
		c.wantDoctor("3 jobs are scheduled beyond")
	})
}

func pythonTime(d time.Duration) string {
	return time.Now().Add(d).Format("2006-01-02 15:04:05.000000-07:00")
}

func TestQueueParksEverySpelling(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const waiting = 30_000
		c := startOrder(t, rig.Options{}, deliverAtSetting, "true")
		c.produceAt("a", msIn(time.Minute))
		c.produce("b")
		c.produceAt(strings.Repeat("-", waiting), pythonTime(time.Minute))
		c.produce("c")
		c.take("x", 1, waiting+2)
		c.ack("x", kgo.AckAccept, 1, waiting+2)
		c.wantDoctor("")
		state := c.storedState()
		if got, _ := checkpointBytes.Get(&state.UnknownTags); len(got) != 40 || hex.EncodeToString(got[8:16]) != "0000000000000002" {
			t.Fatalf("the checkpoint %x must have the long form, with its End before the first job with another spelling", got)
		}
		c.restartOnlyNode()
		c.share("skip workers jobs 0 25000 --execute") // no fetch has read the checkpoint's jobs
		c.share("jobs workers --limit 1", fmt.Sprintf("and %d more", waiting-1))
		c.share("describe workers -o json", fmt.Sprintf(`"scheduled":%d`, waiting))
		c.nothingFor("x", 20*time.Second)
		c.finishMany(waiting)
		c.nothing("x")
		c.wantLag(0)
	})
}

// An older leader has finished job 1, whose time is in the future only if all spellings are read.
func TestQueueKeepsTheReadingOfAnOlderCheckpoint(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{}, deliverAtSetting, "true")
		c.produceAt("a", msIn(time.Minute))
		c.produceAt("bcd", pythonTime(time.Minute))
		checkpoint, err := hex.DecodeString(fmt.Sprintf("%016x%016x%016x7fffffffffffffff", 7, 3, msIn(0)))
		c.Must(err)
		p := kmsg.WriteShareGroupStateRequestTopicPartition{StateEpoch: -1, LeaderEpoch: -1, DeliveryCompleteCount: 1,
			StateBatches: []kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch{{FirstOffset: 2, LastOffset: 2}}}
		checkpointBytes.Set(&p.UnknownTags, checkpoint)
		req := kmsg.WriteShareGroupStateRequest{GroupID: c.group, Topics: []kmsg.WriteShareGroupStateRequestTopic{
			{TopicID: c.topic, Partitions: []kmsg.WriteShareGroupStateRequestTopicPartition{p}}}}
		resp, err := req.RequestWith(c.Ctx, c.Client.Broker(1))
		c.Must(err)
		c.Must(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
		for job := range int64(2) {
			c.share("describe workers -o json", `"scheduled":3`)
			c.share("skip workers jobs 0 1 --execute", "error: ", "already finished")
			c.produce("e")
			c.finish(5*time.Second, 4+job)
			c.restartOnlyNode()
		}
		c.take("x", 0, 2, 3)
		c.nothing("x")
	})
}

// checkpointBytes reads and writes the field as a broker of another release would.
var checkpointBytes = extensions.Bind(extensions.CheckpointTag, bytes.Clone, func(b []byte) ([]byte, error) { return b, nil })

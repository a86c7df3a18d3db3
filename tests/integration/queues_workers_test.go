package integration

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
)

const onceSetting = "gregor.share.transactions.enable"

// poll checks the records of a member's next response with records. It asks for 500.
func (c *orderCluster) poll(member string, want ...int64) {
	c.T.Helper()
	var got []int64
	c.Until("records", func() bool {
		got, _ = c.exchange(member, 500, time.Second, 0)
		return len(got) > 0
	})
	if !slices.Equal(got, want) {
		c.T.Fatalf("%s got %v, want %v", member, got, want)
	}
}

// nothingFor checks that a member gets no record for some time, in which requests may fail.
func (c *orderCluster) nothingFor(member string, d time.Duration) {
	c.T.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if got, _ := c.exchange(member, 500, time.Until(end), 0); len(got) > 0 {
			c.T.Fatalf("%s got %v, %v too early", member, got, time.Until(end))
		}
	}
}

// wantDoctor checks that the report of gregor doctor has a text, or for "" that it finds nothing.
func (c *orderCluster) wantDoctor(text string) {
	c.T.Helper()
	if out, err := c.CommandAt(1, cli.DoctorCommand()); !strings.Contains(out, text) || (err == nil) != (text == "") {
		c.T.Fatalf("doctor: %v, want %q in\n%s", err, text, out)
	}
}

func TestQueueGivesOneRecordPerKey(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		for order, want := range map[string][]int64{"key": {0, 1, 4, 5}, "partition": {0}} {
			c := startOrder(t, rig.Options{}, orderSetting, order)
			c.produce("abab--")
			c.poll("x", want...)
		}
	})
}

// The client has split one fetch over several polls, and each poll has a transaction.
func TestQueueClaimDoesNotOvertake(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{}, orderSetting, "key", onceSetting, "true", perKeySetting, "10")
		once := &onceCluster{Rig: c.Rig, jobs: c.topic, version: 5}
		once.CreateTopic("results", nil, []int32{1})
		c.produce("aabbbcc")
		c.poll("x", 0, 1, 2, 3, 4, 5, 6)
		once.wantRefused("1")
		c.ack("x", kgo.AckRelease, 0)
		once.wantRefused("1")
		txn := once.begin("2,5")
		c.Must(txn.claim())
		once.wantRefused("6") // the other transaction may still abort
		c.Must(txn.send("accept:3"))
		txn.end(true)
		txn.awaitMarkers()
		once.process("4")
	})
}

func TestQueueJobsKeepTheirRetries(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{}, orderSetting, "key", delaySetting, "100")
		c.produce(strings.Repeat("a", 20))
		for job := range int64(20) {
			for _, answer := range []kgo.AckStatus{kgo.AckRelease, kgo.AckAccept} {
				c.poll("x", job)
				c.ack("x", answer, job)
			}
		}
	})
}

// The worker is slow, so each poll has the responses of all brokers. It releases a whole poll if one job fails.
func TestQueueGivesUpOnlyTheBadJob(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{Nodes: 3, Topics: []rig.Topic{{Name: "jobs", Partitions: 6}}}, delaySetting, "1")
		cl := c.client(kgo.ShareGroup(c.group), kgo.ConsumeTopics("jobs"), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.FetchMaxWait(100*time.Millisecond))
		poll := func(wait time.Duration) []*kgo.Record {
			ctx, cancel := context.WithTimeout(c.Ctx, wait)
			defer cancel()
			return cl.PollFetches(ctx).Records()
		}
		poll(12 * time.Second) // until it has all partitions
		var jobs []*kgo.Record
		for i := range int32(18) {
			jobs = append(jobs, &kgo.Record{Partition: i % 6, Value: []byte{byte(i)}})
		}
		c.Must(cl.ProduceSync(c.Ctx, jobs...).FirstErr())
		done, failures := 0, 0
		for {
			time.Sleep(time.Second)
			records, answer := poll(5*time.Second), kgo.AckAccept
			if len(records) == 0 {
				break
			} else if slices.ContainsFunc(records, func(r *kgo.Record) bool { return r.Value[0] == 0 }) {
				answer, failures = kgo.AckRelease, failures+1
			} else {
				done += len(records)
			}
			if len(records) > 1 && slices.ContainsFunc(records, func(r *kgo.Record) bool { return r.DeliveryCount() > 3 }) {
				t.Errorf("a late delivery is in a poll of %d records", len(records))
			}
			cl.MarkAcks(answer, records...)
			c.Must(cl.FlushAcks(c.Ctx))
		}
		if done != 17 || failures != 5 {
			t.Fatalf("%d of 17 good jobs are done, and the bad one came %d times", done, failures)
		}
	})
}

func TestQueueKeyStaysWithItsWorker(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*orderCluster){
		"kill":       (*orderCluster).killLeader,
		"restart":    func(c *orderCluster) { leader := c.LeaderOf("jobs", 0); c.Stop(leader); c.Restart(leader) },
		"disconnect": func(c *orderCluster) { c.Client.Close(); c.Client = c.client() },
	} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startOrder(t, rig.Options{Nodes: 3}, orderSetting, "key")
				c.produce("ababc")
				c.take("x", 0, 1)
				fault(c)
				clear(c.epochs)
				c.poll("y", 4)
				c.ack("y", kgo.AckAccept, 4)
				c.nothingFor("y", 20*time.Second)
				c.nothing("x")
				c.ack("x", kgo.AckAccept, 0)
				c.poll("y", 2)
				c.poll("y", 1) // when its lock has expired
			})
		})
	}
}

func TestQueueMemberGetsWhatItAsksFor(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		for _, option := range [][]string{{orderSetting, "key"}, {onceSetting, "true"}, {delaySetting, "1"}} {
			c, size := startOrder(t, rig.Options{}, option...), &orderBytes{}
			c.produce(strings.Repeat("-", 10_000))
			got := c.client(kgo.ShareGroup(c.group), kgo.ConsumeTopics("jobs"), kgo.ShareMaxRecords(10), kgo.WithHooks(size)).PollFetches(c.Ctx).NumRecords()
			if got != 10 || size.most.Load() > 1000 {
				t.Errorf("%v: %d records in %d bytes", option, got, size.most.Load())
			}
		}
	})
}

func TestQueueLongClaimIsExplained(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{}, onceSetting, "true")
		req := kmsg.NewPtrTxnOffsetCommitRequest()
		req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Metadata: new("TEXT")}}}}
		req.Version = 3
		nc, err := c.Dial(c.Ctx, c.Addr(1))
		c.Must(err)
		defer nc.Close()
		long := append(binary.AppendUvarint(nil, 40_001), make([]byte, 40_000)...) // franz-go would not encode it
		frame := bytes.Replace(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1), []byte("\x05TEXT"), long, 1)
		binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
		_, err = nc.Write(frame)
		c.Must(err)
		c.Until("the fix in the log", func() bool { return strings.Contains(c.LogText(), "write ranges") })
	})
}

func TestQueueFinishesOffsetsWithoutAJob(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{Properties: map[string]string{"log.cleaner.backoff.ms": "20"}, Topics: []rig.Topic{{Name: "jobs", Partitions: 1,
			Configs: map[string]string{"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"}}}}, orderSetting, "partition")
		cl := c.client(kgo.TransactionalID("t"))
		for _, keys := range []string{"abaca", "a", "d"} { // 5, 7 and 9 are markers
			c.Must(cl.BeginTransaction())
			c.Must(cl.ProduceSync(c.Ctx, orderRecords(keys)...).FirstErr())
			c.Must(cl.EndTransaction(c.Ctx, kgo.TryCommit))
			time.Sleep(time.Second) // for the cleaner
		}
		for _, job := range []int64{1, 3, 6, 8} {
			c.poll("x", job)
			c.ack("x", kgo.AckAccept, job)
		}
		c.nothing("x")
	})
}

func TestQueueReportsDeletedJobs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{Properties: map[string]string{"gregor.http.listener": "127.0.0.1:0"},
			Topics: []rig.Topic{{Name: "jobs", Partitions: 1, Configs: map[string]string{"retention.ms": "50000"}}}})
		c.produce("abcde")
		c.wantDoctor("")
		time.Sleep(41 * time.Second)
		c.produce("f")
		c.wantDoctor("80% of retention.ms=50000")
		c.take("x", 0)
		c.ack("x", kgo.AckAccept, 0)
		_, err := c.Admin.DeleteRecords(c.Ctx, kadm.Offsets{"jobs": {0: {Topic: "jobs", At: 5}}})
		c.Must(err)
		c.take("x", 5)
		c.Await(func() error {
			page, err := c.Metrics(1)
			if !strings.Contains(page, `gregor_sharegroup_deleted_total{partition="0",sharegroup="workers",topic="jobs"} 4`) || c.Logged("deleted before a share group") != 1 {
				return fmt.Errorf("no count, or no warning (%v)", err)
			}
			return nil
		})
		c.wantDoctor("")
	})
}

func TestQueueIsNamedWhenPartitionsAreAdded(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{})
		for i, order := range []string{"none", "key"} {
			c.ConfigureGroup(c.group, orderSetting, order)
			out, err := c.CommandAt(1, cli.TopicCommand(), "add-partitions", "jobs", "--to", fmt.Sprint(2+i))
			if isOrdered := order == "key"; (err != nil) != isOrdered || strings.Contains(out, "break the order of workers") != isOrdered {
				t.Fatalf("order %s: %v\n%s", order, err, out)
			}
		}
	})
}

// The leader remembers the positions of large batches, and compaction moves them.
func TestQueueReadsBatchesThatCompactionHasMoved(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{Properties: map[string]string{"log.cleaner.backoff.ms": "200"}, Topics: []rig.Topic{{Name: "jobs", Partitions: 1,
			Configs: map[string]string{"cleanup.policy": "compact", "segment.ms": "5000", "min.cleanable.dirty.ratio": "0"}}}}, orderSetting, "key")
		cl := c.client(kgo.ProducerBatchCompression(kgo.NoCompression()))
		for i, r := range orderRecords("abcdec") {
			r.Value = make([]byte, []int{3000, 10, 4000}[i%3])
			c.Must(cl.ProduceSync(c.Ctx, r).FirstErr())
		}
		c.poll("x", 0, 1, 2, 3, 4)
		c.leave("x")
		time.Sleep(6 * time.Second)
		c.produce("f")
		time.Sleep(2 * time.Second) // for the cleaner
		member, keys := c.client(kgo.ShareGroup(c.group), kgo.ConsumeTopics("jobs")), []byte{}
		for len(keys) < 6 {
			got := member.PollFetches(c.Ctx)
			c.Must(got.Err())
			got.EachRecord(func(r *kgo.Record) { keys = append(keys, r.Key...) })
		}
		if slices.Sort(keys); string(keys) != "abcdef" {
			t.Fatalf("the member got the keys %s", keys)
		}
	})
}

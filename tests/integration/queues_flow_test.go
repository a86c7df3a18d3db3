//go:build synctests

package integration

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/node/faultnet"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
)

// flowWorker has a session with each broker of a cluster in which the i-th broker leads the i-th partition.
type flowWorker struct {
	*orderCluster
	cl     *kgo.Client
	epochs []int32
}

// startFlow starts a cluster in which a client's round trip takes 2 ms.
func startFlow(t *testing.T, brokers int, software string, settings ...string) *flowWorker {
	r := rig.Start(t, rig.Options{Nodes: brokers, Controllers: 1, Properties: map[string]string{
		"group.share.min.record.lock.duration.ms": "1000", "min.insync.replicas": "1"}})
	var replicas [][]int32
	for id := 1; id <= brokers; id++ {
		replicas = append(replicas, []int32{int32(id)})
		r.Must(r.SetLink(0, id, faultnet.Link{Latency: time.Millisecond}))
	}
	r.CreateTopic("jobs", nil, replicas...)
	c := newOrderCluster(r)
	c.share("create workers jobs --from earliest --retry-delay 0 --dead-letter-topic none")
	c.ConfigureGroup(c.group, settings...)
	c.Client = c.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	return &flowWorker{c, c.client(kgo.SoftwareNameAndVersion(software, "1.0"), kgo.ConnIdleTimeout(10*time.Minute)), make([]int32, brokers)}
}

// ask accepts some offsets of a partition, and fetches up to n jobs with the clients' default wait.
func (w *flowWorker) ask(partition int, n int32, accepted ...int64) (got []int64, ackErr error) {
	req := kmsg.NewPtrShareFetchRequest()
	req.GroupID, req.MemberID, req.ShareSessionEpoch = &w.group, new("x"), w.epochs[partition]
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.MaxRecords, req.BatchSize = 500*n, 1, 1<<20, n, n
	p := kmsg.ShareFetchRequestTopicPartition{Partition: int32(partition)}
	for _, o := range accepted {
		p.AcknowledgementBatches = append(p.AcknowledgementBatches,
			kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{FirstOffset: o, LastOffset: o, AcknowledgeTypes: []int8{int8(kgo.AckAccept)}})
	}
	req.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: w.topic, Partitions: []kmsg.ShareFetchRequestTopicPartition{p}}}
	resp, err := req.RequestWith(w.Ctx, w.cl.Broker(partition+1))
	w.Must(err)
	w.Must(kerr.ErrorForCode(resp.ErrorCode))
	w.epochs[partition]++
	for _, t := range resp.Topics {
		ackErr = kerr.ErrorForCode(t.Partitions[0].AcknowledgeErrorCode)
		for _, a := range t.Partitions[0].AcquiredRecords {
			got = append(got, a.FirstOffset)
		}
	}
	return got, ackErr
}

// workInTurn asks one broker after the other, as librdkafka does, until it has done some jobs or a time has passed.
func (w *flowWorker) workInTurn(jobs int, limit time.Duration) (asks int, took time.Duration) {
	began := time.Now()
	for ; jobs > 0 && time.Since(began) < limit; asks++ {
		partition := asks % len(w.epochs)
		if got, _ := w.ask(partition, 1); len(got) > 0 {
			_, err := w.ask(partition, 0, got...)
			w.Must(err)
			jobs--
		}
	}
	return asks, time.Since(began)
}

func TestQueueIdleBrokersCostAWorkerOnlyRoundTrips(t *testing.T) {
	for brokers, setting := range map[int][]string{3: {orderSetting, "key"}, 9: {delaySetting, "1000"}} {
		t.Run(fmt.Sprint(brokers), func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				w := startFlow(t, brokers, "librdkafka", setting...)
				w.workInTurn(1, 3*time.Second)
				if asks, _ := w.workInTurn(1, 6*time.Second); asks > 12*brokers {
					t.Errorf("an idle worker has asked %d times in 6 s", asks)
				}
				w.produce("a")
				if _, took := w.workInTurn(1, time.Minute); took > 100*time.Millisecond {
					t.Errorf("a job has waited for %v", took)
				}
				const jobs, roundTrip = 200, 2 * time.Millisecond
				w.produce(strings.Repeat("a", jobs))
				least := jobs * time.Duration(brokers+1) * roundTrip
				if _, took := w.workInTurn(jobs, time.Minute); took > least*5/4 {
					t.Errorf("the jobs took %v, and their round trips %v", took, least)
				}
				if asks, _ := w.workInTurn(1, 3*time.Second); asks > 20*brokers {
					t.Errorf("after its last job, a worker has asked %d times in 3 s", asks)
				}
			})
		})
	}
}

func TestShareGroupWithoutOptionsWaitsAsInKafka(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		w := startFlow(t, 3, "librdkafka", "share.delivery.count.limit", "5")
		w.useKafkaDispatch()
		w.produce("aaa")
		if asks, _ := w.workInTurn(100, 6*time.Second); asks > 12+3 {
			t.Errorf("%d fetches in 6 s have not waited for 0.5 s each", asks)
		}
	})
}

// Java has one job of each broker in its buffer, and gives them to separate polls.
func TestQueueLocksOutlastTheBufferOfJava(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const lock = 10 * time.Second
		w := startFlow(t, 3, "apache-kafka-java", orderSetting, "key", "share.record.lock.duration.ms", fmt.Sprint(lock.Milliseconds()))
		takeOneOfEach := func(want int64) {
			for partition := range 3 {
				w.Must(w.Client.ProduceSync(w.Ctx, &kgo.Record{Partition: int32(partition)}).FirstErr())
			}
			for partition := range 3 {
				w.Until("a job", func() bool {
					got, _ := w.ask(partition, 1)
					return slices.Equal(got, []int64{want})
				})
			}
		}
		takeOneOfEach(0)
		for partition := range 3 {
			time.Sleep(lock * 8 / 10)
			if got, _ := w.ask(partition, 1); len(got) > 0 {
				t.Fatalf("the lock of broker %d has expired", partition+1)
			}
			if _, err := w.ask(partition, 0, 0); err != nil {
				t.Fatalf("the job of broker %d: %v", partition+1, err)
			}
		}

		takeOneOfEach(1)
		for range 4 { // the member goes on answering another broker, but never this one
			time.Sleep(lock * 8 / 10)
			w.ask(0, 0, 1)
		}
		if got, _ := w.ask(1, 1); len(got) == 0 {
			t.Error("a lock has lasted longer than three locks")
		}
	})
}

// The options are set while the members run.
func TestQueueIdleWorkerGetsThePartitionsOfAHungOne(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{Nodes: 3, Topics: []rig.Topic{{Name: "jobs", Partitions: 6}}})
		member := func() *kgo.Client {
			return c.client(kgo.ShareGroup(c.group), kgo.ConsumeTopics("jobs"), kgo.ShareMaxRecords(1), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		}
		idle := member()
		member() // it sends heartbeats, and never polls
		time.Sleep(20 * time.Second)
		c.ConfigureGroup(c.group, orderSetting, "key", "share.record.lock.duration.ms", "2000")
		time.Sleep(10 * time.Second)
		for i := range int32(30) {
			c.Must(idle.ProduceSync(c.Ctx, &kgo.Record{Partition: i % 6, Key: []byte{byte(i)}}).FirstErr())
		}
		ctx, cancel := context.WithTimeout(c.Ctx, 20*time.Second)
		defer cancel()
		for done := map[string]bool{}; len(done) < 30; {
			idle.PollFetches(ctx).EachRecord(func(r *kgo.Record) { done[string(r.Key)] = true })
			if ctx.Err() != nil {
				t.Fatalf("the idle worker has got %d of 30 jobs", len(done))
			}
		}
	})
}

// Only one of the spellings is parked. A new leader must not bring the others early, or again.
func TestQueueSchedulesEverySpelling(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{Nodes: 3, Properties: map[string]string{"log.retention.ms": "-1"}}, deliverAtSetting, "true")
		at := time.Now().Add(time.Minute).Truncate(time.Second).AddDate(2, 0, 0) // smaller numbers of seconds count as delays
		c.Must(c.AdvanceClock(time.Until(at) - time.Minute))
		c.produceAt("a", at.Add(time.Hour).UnixMilli())
		c.produceAt("b", at.Unix())
		c.produceAt("c", at.Format("2006-01-02 15:04:05-0700"))
		c.produce("d")
		c.take("x", 3)
		c.ack("x", kgo.AckAccept, 3)
		c.wantLag(0)
		c.killLeader()
		c.nothingFor("x", 30*time.Second)
		c.take("x", 1, 2)
		c.ack("x", kgo.AckAccept, 1, 2)
		c.Restart(1, 2, 3)
		clear(c.epochs)
		c.nothingFor("x", time.Minute)
	})
}

func TestQueueCreationNamesWhatLosesJobs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{})
		c.ConfigureGroup(c.group, orderSetting, "none") // a queue of an earlier release
		c.CreateTopic("short", map[string]string{"retention.ms": "1000", "gregor.retention.hold.ms": "60000"}, []int32{1})
		c.CreateTopic("held", map[string]string{"retention.ms": "1000"}, []int32{1})
		c.CreateTopic("ignoring", map[string]string{"retention.ms": "1000", "gregor.retention.hold.ignored.queues": "i"}, []int32{1})
		c.CreateTopic("table", map[string]string{"cleanup.policy": "compact"}, []int32{1})
		for line, want := range map[string]string{
			"a jobs --dead-letter-topic none":                            "",
			"workers jobs --delivery-limit 3 --isolation read_committed": "deliveries reach 3",
			"h held ignoring --dead-letter-topic dlq.jobs --delay 2m":    "",
			"i ignoring --dead-letter-topic dlq.jobs":                    "after 1s, because its gregor.retention.hold.ignored.queues",
			"g jobs --scheduled":                                         "",
			"b short --dead-letter-topic dlq.jobs --delay 2m":            "after 1m0s, before they are due",
			"c short --dead-letter-topic dlq.jobs --scheduled":           "more than 1m0s ahead",
			"d table --dead-letter-topic dlq.jobs --scheduled":           "table is compacted",
			"e short --dead-letter-topic dlq.jobs --delay 10s":           "deletes unfinished jobs after 1m0s",
			"f table --order key --block-key --retry-delay 10m":          "",
		} {
			out, err := c.CommandAt(1, cli.ShareCommand(), strings.Fields("create "+line)...)
			if err != nil || !strings.Contains(out, want) || strings.Count(out, "warning:") != min(1, len(want)) {
				t.Errorf("%s: %v, want %q in\n%s", line, err, want, out)
			}
		}
	})
}

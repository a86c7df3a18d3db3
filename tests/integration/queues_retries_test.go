//go:build synctests

package integration

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tests/rig"
)

// startSpread starts three brokers, of which each leads two partitions.
func startSpread(t *testing.T, settings ...string) *orderCluster {
	c := startOrder(t, rig.Options{Nodes: 3, Topics: []rig.Topic{{Name: "jobs", Partitions: 6}}}, settings...)
	c.Client = c.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	return c
}

// worker is a member with the settings of franz-go.
func (c *orderCluster) worker(more ...kgo.Opt) *kgo.Client {
	return c.client(append([]kgo.Opt{kgo.ShareGroup(c.group), kgo.ConsumeTopics("jobs")}, more...)...)
}

func (c *orderCluster) pollFor(worker *kgo.Client, wait time.Duration) []*kgo.Record {
	ctx, cancel := context.WithTimeout(c.Ctx, wait)
	defer cancel()
	return worker.PollFetches(ctx).Records()
}

func (c *orderCluster) produceTo(partition int32, n int, value func(i int) string) {
	var jobs []*kgo.Record
	for i := range n {
		jobs = append(jobs, &kgo.Record{Partition: partition, Value: []byte(value(i))})
	}
	c.Must(c.Client.ProduceSync(c.Ctx, jobs...).FirstErr())
}

func always(value string) func(int) string { return func(int) string { return value } }

func TestQueueLateAnswerCountsWhileNobodyElseHasTheJob(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		for _, option := range [][]string{{orderSetting, "key"}, {delaySetting, "1"}} {
			c := startOrder(t, rig.Options{}, append(option, "share.record.lock.duration.ms", "5000")...)
			c.produce("abc")
			c.take("slow", 0, 1, 2)
			c.awaitStats(func(s extensions.ShareStats) bool { return s.Available == 3 })
			c.take("other", 0)
			if _, err := c.exchange("slow", 0, 0, kgo.AckAccept, 0, 1); !errors.Is(err, kerr.InvalidRecordState) {
				t.Errorf("an answer for the job of another member: %v", err)
			}
			c.ack("slow", kgo.AckAccept, 2)
			c.ack("other", kgo.AckAccept, 0)
			c.awaitStats(func(s extensions.ShareStats) bool { return s.Start == 3 && s.Redeliveries == 1 })
		}
	})
}

func TestShareGroupWithoutOptionsRefusesALateAnswer(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{}, "share.record.lock.duration.ms", "1000")
		c.produce("a")
		c.take("slow", 0)
		c.awaitStats(func(s extensions.ShareStats) bool { return s.Available == 1 && len(s.Hung) == 1 })
		c.wantDoctor("slow has not answered")
		if _, err := c.exchange("slow", 0, 0, kgo.AckAccept, 0); !errors.Is(err, kerr.InvalidRecordState) {
			t.Errorf("a late answer: %v", err)
		}
		c.wantDoctor("")
	})
}

// The worker releases a whole poll if one of its jobs fails.
func TestQueueFindsBadJobsInFewPolls(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startSpread(t, delaySetting, "1")
		for p := range int32(6) {
			c.produceTo(p, 1000, func(i int) string { return map[bool]string{true: "bad"}[p < 5 && i%600 == 77] })
		}
		worker := c.worker(kgo.ShareMaxRecords(500))
		done, polls := 0, 0
		for jobs := c.pollFor(worker, time.Minute); len(jobs) > 0; jobs = c.pollFor(worker, 5*time.Second) {
			answer := kgo.AckRelease
			if !slices.ContainsFunc(jobs, func(r *kgo.Record) bool { return len(r.Value) > 0 }) {
				answer, done = kgo.AckAccept, done+len(jobs)
			}
			polls++
			worker.MarkAcks(answer, jobs...)
			c.Must(worker.FlushAcks(c.Ctx))
		}
		t.Logf("%d polls", polls)
		if done != 5990 || polls > 500 {
			t.Errorf("%d of 5990 good jobs are done after %d polls", done, polls)
		}
	})
}

func TestQueueRetriesAndNewJobsTakeTurns(t *testing.T) {
	for name, partitions := range map[string][]int32{"same partition": {0}, "other partitions": {1, 2, 3, 4, 5}} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				const retries = 150
				c := startSpread(t, delaySetting, "1000", deliverAtSetting, "true")
				c.produceTo(0, retries, always("retry"))
				worker := c.worker(kgo.ShareMaxRecords(10))
				for failures := 0; failures < 3*retries; {
					jobs := c.pollFor(worker, time.Minute)
					failures += len(jobs)
					worker.MarkAcks(kgo.AckRelease, jobs...)
					c.Must(worker.FlushAcks(c.Ctx))
				}
				worker.Close()
				time.Sleep(10 * time.Second)
				for _, p := range partitions {
					c.produceTo(p, 1500/len(partitions), always("new"))
				}
				worker = c.worker(kgo.ShareMaxRecords(10))
				done := map[string]int{}
				for done["retry"] < retries && done["new"] < 1500 {
					jobs := c.pollFor(worker, time.Minute)
					if len(jobs) == 0 {
						t.Fatalf("no more jobs after %v", done)
					}
					for _, r := range jobs {
						done[string(r.Value)]++
						time.Sleep(50 * time.Millisecond)
					}
					worker.MarkAcks(kgo.AckAccept, jobs...)
					c.Must(worker.FlushAcks(c.Ctx))
				}
				t.Log(done)
				if done["new"] < retries/3 || done["new"] > 5*retries {
					t.Errorf("the worker has not divided its time: %v", done)
				}
			})
		})
	}
}

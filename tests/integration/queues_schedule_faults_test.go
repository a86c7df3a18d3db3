package integration

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
	"github.com/gregorbroker/gregor/tests/rig"
)

func msIn(d time.Duration) int64 { return time.Now().Add(d).UnixMilli() }

// finish accepts jobs, which must all come in one response within the time.
func (c *orderCluster) finish(within time.Duration, jobs ...int64) {
	c.T.Helper()
	began := time.Now()
	if c.poll("x", jobs...); time.Since(began) > within {
		c.T.Fatalf("%v came after %v", jobs, time.Since(began))
	}
	c.ack("x", kgo.AckAccept, jobs...)
}

// finishMany accepts the next n jobs.
func (c *orderCluster) finishMany(n int) {
	for n > 0 {
		c.Must(c.Ctx.Err())
		if got, _ := c.exchange("x", 500, time.Second, 0); len(got) > 0 {
			c.ack("x", kgo.AckAccept, got...)
			n -= len(got)
		}
	}
}

func TestQueueScheduleFollowsTheSystemClock(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		for _, flags := range []string{"--scheduled", "--scheduled --order key", "--delay 1h"} {
			c := startOrder(t, rig.Options{})
			c.share("create workers jobs " + flags)
			c.produceAt("a", msIn(time.Hour))
			c.nothing("x")
			c.Must(c.AdvanceClock(time.Hour - 10*time.Second))
			c.nothingFor("x", 5*time.Second)
			c.finish(6*time.Second, 0)
		}
	})
}

// The waiting job keeps the partition loaded, and its start offset at 0.
func TestQueueStartsAgainBehindAWaitingJob(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{}, deliverAtSetting, "true")
		c.produceAt("a", msIn(time.Hour))
		c.produce("bc")
		c.finish(time.Second, 1, 2)
		for _, command := range []string{"delete workers --execute", "reset workers --to earliest --execute"} {
			c.leave("x")
			c.share(command)
			c.share("create workers jobs --scheduled --from earliest")
			c.finish(time.Second, 1, 2)
		}
	})
}

// The new leader cannot read the times of the waiting jobs.
func TestQueueDeliversNewJobsWithoutTheStore(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		for _, fault := range []objectstest.Fault{{Op: objectstest.Get, Hang: true}, {Op: objectstest.Get, Err: objects.ErrNotFound}} {
			tiered := startTiered(t, 1)
			tiered.create("jobs", []int32{1}, "internal.segment.bytes", "1000000", "segment.ms", "1000")
			c := newOrderCluster(&tiered.Rig, deliverAtSetting, "true")
			c.produceAt("a", msIn(20*time.Second))
			c.produce(strings.Repeat("-", 5000))
			c.finishMany(5000)
			time.Sleep(2 * time.Second)
			c.produce("b")
			c.finish(time.Second, 5001)
			c.Until("the first segment is only in the store", func() bool { return tiered.offset("jobs", localStart) > 5000 })
			c.Must(tiered.alter("jobs", "local.retention.bytes", "-2"))
			gets := tiered.store.Count(objectstest.Get, "")
			if c.nothing("x"); tiered.store.Count(objectstest.Get, "") != gets {
				t.Fatal("a fetch has downloaded the waiting job")
			}
			tiered.store.Set(fault)
			c.Stop(1)
			c.Restart(1)
			c.nothingFor("x", 3*time.Second)
			c.nothing("x") // also no error
			c.produce("c")
			c.finish(2*time.Second, 5002)
			tiered.store.Set()
			c.finish(30*time.Second, 0)
			c.nothing("x")
		}
	})
}

func TestQueueWarnsOfJobsThatNobodySees(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{})
		c.share("create workers jobs --scheduled --max-age 10s --dead-letter-topic none")
		c.produce("a")
		time.Sleep(11 * time.Second)
		for range 3 {
			c.produceAt("b", "2030-01-01T10:00:00") // without a zone
			c.nothing("x")
		}
		c.Until("a warning for each cause", func() bool {
			log := c.LogText()
			return c.Logged("without a dead letter") == 2 && strings.Contains(log, "offset from UTC") && strings.Contains(log, "is older than")
		})
	})
}

func TestQueueScheduleOutlastsAbortsAndCompaction(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{Properties: map[string]string{"log.cleaner.backoff.ms": "200"}, Topics: []rig.Topic{{Name: "jobs", Partitions: 1,
			Configs: map[string]string{"cleanup.policy": "compact", "segment.ms": "500", "min.cleanable.dirty.ratio": "0"}}}},
			deliverAtSetting, "true", "share.isolation.level", "read_committed")
		plain, due := c.Client, msIn(20*time.Second)
		c.produceAt("ab", due)
		c.Client = c.client(kgo.TransactionalID("t"))
		c.Must(c.Client.BeginTransaction())
		c.produceAt(strings.Repeat("c", 5000), due)
		c.Must(c.Client.EndTransaction(c.Ctx, kgo.TryAbort))
		c.Client = plain
		for job := range int64(3) {
			c.nothingFor("x", time.Second)
			c.produce("a")
			c.finish(time.Second, 5003+job)
		}
		c.Stop(1)
		c.Restart(1)
		c.nothingFor("x", time.Until(time.UnixMilli(due-100)))
		c.finish(time.Second, 1)
		c.nothing("x")
		c.awaitStats(func(s extensions.ShareStats) bool { return s.Start == 5006 })
	})
}

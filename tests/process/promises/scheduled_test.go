package promises

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The waiting jobs of a recording are due this long after contents.Written.
const earlyJob, lateJob = 3 * time.Hour, 6 * time.Hour

// crowdSize is a number of waiting jobs at which the share state no longer lists the finished ones.
const crowdSize = 20_010

func job(topic, deliverAt string) *kgo.Record {
	r := &kgo.Record{Topic: topic}
	if deliverAt != "" {
		r.Headers = []kgo.RecordHeader{{Key: "gregor-deliver-at", Value: []byte(deliverAt)}}
	}
	return r
}

func millis(t time.Time) string { return fmt.Sprint(t.UnixMilli()) }

// createScheduled returns a member of a new queue with scheduled jobs. Each such group has the name of its topic.
func (c *client) createScheduled(name string) member {
	c.createTopic(name, 1, "max.message.bytes=1000000")
	c.setConfig(kmsg.ConfigResourceTypeGroupConfig, name, "share.auto.offset.reset", "earliest")
	c.setConfig(kmsg.ConfigResourceTypeGroupConfig, name, "gregor.share.deliver.at.enable", "true")
	return c.joinShare(name, name)
}

// fillReminders leaves two waiting jobs among finished ones. Offset 4 has waited too, and offset 5 is due.
func (c *client) fillReminders(written time.Time) {
	worker := c.createScheduled("reminders")
	c.produce(
		job("reminders", written.Add(lateJob).Format(time.RFC3339Nano)),
		job("reminders", millis(written.Add(-time.Hour))),
		job("reminders", millis(written.Add(earlyJob))),
		job("reminders", ""),
		job("reminders", millis(time.Now().Add(2*time.Second))),
	)
	c.finishJobs(worker, 1, 3, 4)
	c.produce(job("reminders", ""))
}

// fillCrowd leaves waiting jobs at the offsets 0 and from 2 on. Only a checkpoint says that offset 1 is finished.
func (c *client) fillCrowd(written time.Time) {
	worker := c.createScheduled("crowd")
	c.produce(job("crowd", millis(written.Add(earlyJob))), job("crowd", millis(time.Now().Add(2*time.Second))))
	c.finishJobs(worker, 1)
	var jobs []*kgo.Record
	for range crowdSize - 1 {
		r := job("crowd", millis(written.Add(lateJob)))
		r.Timestamp = written
		jobs = append(jobs, r)
	}
	small := connect(c.t, c.addr, kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerLinger(time.Second), kgo.MaxBufferedRecords(crowdSize))
	check(c.t, small.kgo.ProduceSync(c.ctx, jobs...).FirstErr())
	c.produce(job("crowd", ""))
	c.finishJobs(worker, crowdSize+1)
}

// finishJobs accepts the jobs at these ascending offsets. The test fails if the worker gets another job, or one twice.
func (c *client) finishJobs(worker member, offsets ...int64) {
	c.t.Helper()
	missing := slices.Clone(offsets)
	for len(missing) > 0 {
		var batches []acknowledgement
		for _, offset := range slices.Sorted(maps.Keys(c.acquire(worker, worker.Group))) {
			i, found := slices.BinarySearch(missing, offset)
			if !found {
				c.t.Fatalf("%s delivers offset %d, which is finished or not due", worker.Group, offset)
			}
			missing = slices.Delete(missing, i, i+1)
			batches = append(batches, acknowledgement{FirstOffset: offset, LastOffset: offset, AcknowledgeTypes: []int8{accept}})
		}
		c.acknowledgeBatches(worker, worker.Group, batches)
	}
}

// testScheduledJobs starts the node before and at the times of the jobs. A new job shows that a queue was read to its end.
func (n *copied) testScheduledJobs() {
	const margin = 10 * time.Minute // longer than a step takes on a busy machine
	var crowd []int64
	for offset := int64(2); offset <= crowdSize; offset++ {
		crowd = append(crowd, offset)
	}
	due := map[string]map[time.Duration][]int64{
		"reminders": {time.Minute: {5}, earlyJob: {2}, lateJob: {0}},
		"crowd":     {earlyJob: {0}, lateJob: crowd},
	}
	for _, after := range []time.Duration{time.Minute, earlyJob - margin, earlyJob, lateJob - margin, lateJob} {
		n.t.Logf("%v after the recording", after)
		n.setClock(after)
		c, stop := n.start()
		for name, at := range due {
			last := job(name, "")
			last.Timestamp = n.now()
			c.produce(last)
			c.finishJobs(c.joinShare(name, name), append(at[after], last.Offset)...)
		}
		stop()
	}
}

// testHolds lets a month pass, before and after the migration of the queues. The plain share group holds no record.
func (n *copied) testHolds() {
	for range 2 {
		n.setClock(30 * 24 * time.Hour)
		c, stop := n.start()
		startOf := func(topic string) int64 {
			starts, err := c.adm.ListStartOffsets(c.ctx, topic)
			check(n.t, err, starts.Error())
			return starts[topic][0].Offset
		}
		rig.Until(n.t, "the migration", func() bool {
			own, err := config.Get(c.ctx, c.kgo, config.Resource{Kind: kmsg.ConfigResourceTypeGroupConfig, Name: "reminders"}, false)
			return err == nil && own["gregor.share.queue"] == "true"
		})
		for _, topic := range []string{"queue", "reminders", "crowd"} { // unpacking has renewed the times of the files
			c.setConfig(kmsg.ConfigResourceTypeTopic, topic, "gregor.retention.from.arrival", "false")
		}
		for range 2 { // the second pass of the retention proves that the first has seen all logs
			c.produce(&kgo.Record{Topic: "queue", Timestamp: n.Clients.Written})
			ends, err := c.adm.ListEndOffsets(c.ctx, "queue")
			check(n.t, err)
			rig.Until(n.t, "the retention", func() bool { return startOf("queue") == ends["queue"][0].Offset })
		}
		n.expect("the start of the waiting jobs", []int64{startOf("reminders"), startOf("crowd")}, "[0 0]")
		stop()
	}
}

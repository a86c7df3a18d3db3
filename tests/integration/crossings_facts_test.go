//go:build synctests

package integration

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/share"
)

// storedFacts are the rows of the crossings, in the order in which they are observed. The last two let a week pass.
var storedFacts = []struct {
	name    string
	observe func(*factsCluster) string
}{
	{ofUses, (*factsCluster).observeUses},
	{ofReplication, (*factsCluster).observeReplication},
	{ofQueues, (*factsCluster).observeQueue},
	{ofFinished, (*factsCluster).observeFinished},
	{ofRedrives, (*factsCluster).observeRedrives},
	{ofPauses, (*factsCluster).observePause},
	{ofStarts, (*factsCluster).observeStart},
	{ofHolds, (*factsCluster).observeHold},
	{ofLetters, (*factsCluster).observeLetter},
}

// factsCluster has the queue "workers" with its topics of jobs and letters, the queue "steered" with its topics of tasks
// and failed tasks, and the group "g" with its topic of events.
type factsCluster struct {
	*site
	jobs, letters, events string
	tasks, failedTasks    string
	isAged                bool
}

const weekOfRetention = "--config retention.ms=604800000"

// startForFacts starts an empty cluster. Its fourth broker leaves room for a move.
func startForFacts(t *testing.T, folder string, o rig.Options) *factsCluster {
	o.Nodes, o.Controllers = 4, 1
	o.Properties = rig.WithDefaults(o.Properties, "log.retention.check.interval.ms", "1000", "group.initial.rebalance.delay.ms", "0",
		"offsets.topic.num.partitions", "1", "share.coordinator.state.topic.num.partitions", "1", "transaction.state.log.num.partitions", "1")
	c := &factsCluster{site: &site{backedUp: startBackedUp(t, folder, o)}, jobs: "jobs", letters: "dlq.queue.workers", events: "events",
		tasks: "tasks", failedTasks: "dlq.queue.steered"}
	c.other = c.site
	return c
}

// startWithFacts returns a cluster in which the queue has accepted job 0, rejected job 1, and not seen job 2. The group
// has stopped after a commit, and its topic has got another partition since.
func startWithFacts(t *testing.T, o rig.Options) *factsCluster {
	c := startForFacts(t, t.TempDir(), o)
	c.topic("create jobs tasks events "+weekOfRetention, 0, ``)
	c.run("share create workers jobs", 0, `created`)
	c.send("writer", c.jobs, 0, "accepted", "rejected")
	queue := queueIn(c.site)
	queue.take("x", 0, 1)
	queue.ack("x", kgo.AckAccept, 0)
	queue.ack("x", kgo.AckReject, 1)
	queue.leave("x")
	c.send("writer", c.jobs, 0, "unfinished")

	c.addSteeredQueue()

	c.send("writer", c.events, 0, "read")
	member := c.NewClient(kgo.ConsumerGroup("g"), kgo.ConsumeTopics(c.events), kgo.DisableAutoCommit())
	c.Must(member.PollFetches(c.Ctx).Err())
	c.Must(member.CommitUncommittedOffsets(c.Ctx))
	member.Close()
	added, err := c.Admin.CreatePartitions(c.Ctx, 1, c.events)
	c.Must(err)
	c.Must(added.Error())
	c.send("writer", c.events, 1, "first")
	time.Sleep(2 * time.Second) // the dead letter is written
	return c
}

// addSteeredQueue adds a paused queue that has rejected and redriven both of its tasks, and has then accepted the second one.
func (c *factsCluster) addSteeredQueue() {
	c.run("share create steered tasks", 0, `created`)
	c.send("writer", c.tasks, 0, "returned", "finished")
	queue := queueIn(c.site)
	queue.group, queue.topic, queue.topicName = "steered", queue.idOf(c.tasks), c.tasks
	queue.answer(kgo.AckReject, 0, 1)
	c.run("share redrive steered --letter 0:1", 0, `1 letter sent`)
	queue.answer(kgo.AckAccept, 1)
	c.run("share redrive steered", 0, `1 letter sent`)
	c.run("share pause steered", 0, `paused`)
}

// send writes with clients that have no old metadata.
func (c *factsCluster) send(clientID, topic string, partition int32, values ...string) {
	c.T.Helper()
	for _, value := range values {
		c.Await(func() error {
			cl := c.NewClient(kgo.ClientID(clientID))
			defer cl.Close()
			return cl.ProduceSync(c.Ctx, &kgo.Record{Topic: topic, Partition: partition, Value: []byte(value)}).FirstErr()
		})
	}
}

// fill gives empty topics records like those of startWithFacts.
func (c *factsCluster) fill() *factsCluster {
	c.send("successor", c.jobs, 0, "a", "b", "unfinished")
	c.send("successor", c.tasks, 0, "a", "b")
	c.send("successor", c.events, 0, "read")
	c.send("successor", c.events, 1, "first")
	return c
}

func (c *factsCluster) output(line string) string {
	c.T.Helper()
	out, err := c.try(c.Ctx, line)
	c.Must(err)
	return strings.TrimSuffix(out, "<nil>")
}

func (c *factsCluster) observeUses() string {
	if strings.Contains(c.output("topic describe -o json "+c.events), `"clientId":"writer","lastWrite":"2`) {
		return writerKnown
	}
	return writerUnknown
}

func (c *factsCluster) observeReplication() string {
	settings := c.output("config show --all topic " + c.events)
	minimum := regexp.MustCompile(`(?m)^min.insync.replicas +(\d+) +(.*)`).FindStringSubmatch(settings)
	source := "by a setting"
	if strings.Contains(strings.ToLower(minimum[2]), "default") {
		source = "by default"
	}
	found, err := c.Admin.Metadata(c.Ctx, c.events)
	c.Must(err)
	return fmt.Sprintf("%d replicas, and min.insync.replicas is %s %s", found.Topics[c.events].Partitions.NumReplicas(), minimum[1], source)
}

func (c *factsCluster) observeQueue() string {
	c.run("config show group workers", 0, `gregor.share.retry.backoff.ms`)
	time.Sleep(5 * time.Second) // the coordinator notices a new topic
	return c.describeProgress("workers", c.jobs)
}

func (c *factsCluster) observeFinished() string { return c.describeProgress("steered", c.tasks) }

func (c *factsCluster) observeRedrives() string {
	out := c.output("share redrive steered --dry-run -o json")
	switch {
	case !strings.Contains(out, `"topic":"`+c.tasks+`"`):
		return lettersHaveNoQueue
	case strings.Contains(out, `"sent":0,"sentBefore":2`):
		return lettersStaySent
	case strings.Contains(out, "2 jobs are from an earlier topic"):
		return lettersNeedConsent
	}
	return out
}

func (c *factsCluster) observePause() string {
	if strings.Contains(c.output("share describe steered -o json"), `"paused":true`) {
		return queueIsPaused
	}
	return queueRuns
}

func (c *factsCluster) describeProgress(queue, topic string) string {
	p := share.AskOffsets(c.Ctx, c.NewClient(), queue)[queue].ByPartition()[ids.TopicPartition{Topic: topic}]
	if p == nil {
		return queueIsAbsent
	}
	return fmt.Sprintf("the queue is at offset %d, with a lag of %d", p.StartOffset, p.Lag)
}

// observeStart starts a member with auto.offset.reset=latest, and writes to the added partition until it gets a record there.
func (c *factsCluster) observeStart() (outcome string) {
	member := c.NewClient(kgo.ConsumerGroup("g"), kgo.ConsumeTopics(c.events), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()), kgo.DisableAutoCommit())
	defer member.Close()
	c.Until("the group gets a record", func() bool {
		c.send("observer", c.events, 1, "late")
		ctx, cancel := context.WithTimeout(c.Ctx, time.Second)
		defer cancel()
		records := member.PollFetches(ctx).Records()
		i := slices.IndexFunc(records, func(r *kgo.Record) bool { return r.Partition == 1 })
		if i >= 0 {
			outcome = map[string]string{"first": groupSkipsNothing, "late": groupUsesReset}[string(records[i].Value)]
		}
		return i >= 0
	})
	return outcome
}

// ageRecords lets retention.ms pass once. The events have no hold, so their deletion shows that retention has run.
func (c *factsCluster) ageRecords() {
	if c.isAged {
		return
	}
	c.isAged = true
	c.Must(c.AdvanceClock(8 * day))
	c.Until("retention deletes the events", func() bool { return c.count(c.events) == 0 })
	time.Sleep(5 * time.Second) // the other brokers apply their retention too
}

// count returns the number of records in a topic's first partition.
func (c *factsCluster) count(topic string) int {
	_, _, records := c.read(topic, 0)
	return len(records)
}

func (c *factsCluster) observeHold() string {
	if c.count(c.jobs) != 3 {
		return "the jobs are missing before retention.ms"
	}
	isShown := strings.Contains(c.output("topic describe "+c.jobs), "The queue workers holds its unfinished jobs beyond retention.ms")
	c.ageRecords()
	switch isKept := c.count(c.jobs) > 0; {
	case isKept != isShown:
		return fmt.Sprintf("the job is kept: %v, but describe shows a hold: %v", isKept, isShown)
	case isKept:
		return jobKept
	}
	return jobDeleted
}

func (c *factsCluster) observeLetter() string {
	c.ageRecords()
	if c.count(c.letters) == 0 {
		return letterIsAbsent
	}
	before := c.describeProgress("workers", c.jobs)
	if _, err := c.try(c.Ctx, "share redrive workers --execute"); err != nil && strings.Contains(err.Error(), "Apache Kafka") {
		return letterWaits
	}
	time.Sleep(time.Second) // the marker of a copy is written
	if c.describeProgress("workers", c.jobs) == before {
		return letterIsStuck
	}
	return letterRedrives
}

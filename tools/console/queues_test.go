package console_test

import (
	"net/http"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/console"
)

// work joins a queue, and gets n records. It answers by their values, and holds those for which it has no answer.
func (c *groupCluster) work(queue string, n int, answers map[string]kgo.AckStatus) *kgo.Client {
	c.t.Helper()
	cl := c.client(kgo.ShareGroup(queue), kgo.ConsumeTopics("mails"), kgo.ClientID(markup))
	for n > 0 {
		fetches := cl.PollFetches(c.ctx)
		c.must(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			if answer, ok := answers[string(r.Value)]; ok {
				r.Ack(answer)
			}
		})
		n -= fetches.NumRecords()
	}
	c.must(cl.FlushAcks(c.ctx))
	return cl
}

func TestQueueIsCreatedWatchedAndRedriven(t *testing.T) {
	t.Parallel()
	c := startGroupCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "mails", Partitions: 1, Configs: keptForever}}})
	b := open(t, c.Cluster, "")
	for i, value := range []string{"good", "bad secret", "worse secret", "later", "held"} {
		c.write(c.cl, "mails", 0, value, 9-i)
	}
	form := b.get("/queues").has("No queues yet").click("Create queue")
	for problem, fields := range map[string][]string{
		"at least one topic":       {"queue", "q", "topics", " , "},
		"there is no topic absent": {"queue", "q", "topics", "absent"},
		"is not a duration":        {"queue", "q", "topics", "mails", "retry-delay", markup},
		"must not begin with":      {"queue", "q", "topics", "mails", "from", "latest", "dead-letter-topic", "__letters"},
		"are records in mails":     {"queue", "q", "topics", "mails"},
	} {
		form.submit(fields...).is(http.StatusBadRequest).has(problem)
	}
	fields := []string{"queue", markup, "topics", "mails", "from", "earliest", "retry-delay", "15m", "lock-duration", "60s", "dead-letter-topic", "dlq.mails"}
	preview := form.submit(fields...).has("gregor.share.retry.backoff.ms 900000", "The topic dlq.mails is created", "mails 0 0 5")
	second := form.submit(fields...)
	b.get("/queues").has("No queues yet")
	if topics, err := kadm.NewClient(c.cl).ListTopics(c.ctx); err != nil || topics.Has("dlq.mails") {
		t.Fatalf("the preview has created the topic, or %v", err)
	}
	page := preview.confirm().url
	b.await(page, "Backlog 5", "Oldest record 9 d", "Locked –", "Dead letters 0")
	second.finish().has("nothing was changed", "created after the preview")
	form.submit(fields...).is(http.StatusBadRequest).has("exists")
	b.await(groupPath("/queue/settings", markup), "Dead-letter topic errors.deadletterqueue.topic.name dlq.mails This queue", "share.delivery.count.limit 5 Default")

	c.work(markup, 5, map[string]kgo.AckStatus{"good": kgo.AckAccept, "bad secret": kgo.AckReject, "worse secret": kgo.AckReject, "later": kgo.AckRelease})
	queue := b.await(page, "Backlog 2", "Oldest record 6 d", "Locked 1", "Delayed 1", "Dead letters 2")
	if got := queue.link("dlq.mails"); got != "/topics/dlq.mails/records" {
		t.Errorf("the dead letters are at %s", got)
	}
	b.await("/queues", markup+" mails Stable 1 1 1 2 2 6 d")
	b.await("/topics/mails/groups", markup+" queue Stable 1 2 6 d").click(markup).has("Backlog 2")
	b.get("/groups").has("No groups yet")
	queue.click("Members").has(markup, "127.0.0.1 1")
	queue.click("Reset").has("has 1 member, so it cannot be reset").lacks("Equivalent command")
	queue.click("Delete").has("has 1 member, so it cannot be deleted").lacks("Equivalent command")

	// Without members only the coordinator has a start offset, which may be that of a finished record.
	form.submit("queue", "stopped", "topics", "mails", "from", "earliest", "retry-delay", "0s").confirm()
	kafkaDispatch := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "stopped",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "gregor.share.order", Op: kmsg.IncrementalAlterConfigOpDelete},
			{Name: "gregor.share.retry.backoff.ms", Op: kmsg.IncrementalAlterConfigOpDelete}, {Name: "gregor.share.queue", Op: kmsg.IncrementalAlterConfigOpDelete}}}}}
	_, err := kafkaDispatch.RequestWith(c.ctx, c.cl) // otherwise the leader keeps the jobs that the member gives back
	c.must(err)
	c.work("stopped", 5, map[string]kgo.AckStatus{"good": kgo.AckAccept}).Close()
	b.await("/queue?name=stopped", "Backlog 4", "8 d Age of the oldest", "Locked –")

	hidden := openWith(t, console.Options{Connection: connection(t, c.Cluster, ""), HideRecords: true}).get(groupPath("/queue", markup))
	if got := hidden.link("dlq.mails"); got != "/topics/dlq.mails" {
		t.Errorf("the hidden dead letters are at %s", got)
	}
	hidden.click("Redrive dead letters").lacks("With key").submit("key", "b").is(http.StatusForbidden)
	hidden.click("Redrive dead letters").submit().has("2 letters will be sent back").lacks("secret")

	redrive := queue.click("Redrive dead letters")
	redrive.submit("count", "0").is(http.StatusBadRequest).has("whole number from 1")
	redrive.submit("since", markup).is(http.StatusBadRequest).has("Write a time like")
	redrive.submit("cause", "skipped").has("no letter to send")
	redrive.submit("cause", "rejected").has("2 letters will be sent back")
	redrive.submit("key", "w").has("mails 0 1 0 0 0").confirm()
	redrive.submit().has("mails 0 1 1 0 0").confirm()
	redrive.submit().has("no letter to send").lacks("Equivalent command")
	b.await(page, "Backlog 4") // two more
}

func TestGroupOfWorkersBecomesAQueue(t *testing.T) {
	t.Parallel()
	c := startGroupCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "mails", Partitions: 1, Configs: keptForever}}})
	c.write(c.cl, "mails", 0, "skipped", 0)
	c.must(share.SetStarts(c.ctx, c.cl, "q", []share.Start{{Topic: "mails", Start: 1}}))
	form := open(t, c.Cluster, "").get("/queues/create")
	fields := []string{"queue", "q", "topics", "mails", "from", "earliest"}
	form.submit(fields...).has("The topic dlq.queue.q is created").finish().has("gregor share reset q mails --to earliest")
	form.submit(fields...).is(http.StatusBadRequest).has("exists")
}

func TestQueueShowsScheduledJobsWithoutMembers(t *testing.T) {
	t.Parallel()
	c := startGroupCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "mails", Partitions: 1, Configs: keptForever}}})
	b := open(t, c.Cluster, "")
	b.get("/queues/create").submit("queue", "q", "topics", "mails").confirm()
	setting := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "q",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "gregor.share.delivery.delay.ms", Value: new("3600000")}}}}}
	_, err := setting.RequestWith(c.ctx, c.cl)
	c.must(err)
	c.write(c.cl, "mails", 0, "later", 0, 0)
	b.await("/queue?name=q", "Scheduled 2", "2 more scheduled").click("Jobs").has("scheduled for another")
	b.await("/queues", "2 scheduled jobs")
}

func TestQueueIsResetAndDeletedByThoseWhoMay(t *testing.T) {
	t.Parallel()
	c := startGroupCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "mails", Partitions: 2, Configs: keptForever}},
		Users: []gregortest.User{{Name: "admin", Super: true}, {Name: "watcher"}, {Name: "nobody"}},
		ACLs:  slices.Concat(allowedOnAll("watcher", "Topic", "Describe"), allowedOnAll("watcher", "Group", "Describe"))})
	c.write(c.cl, "mails", 0, "small", 9, 7, 5)
	c.write(c.cl, "mails", 1, "small", 3)
	b, page := open(t, c.Cluster, "admin"), groupPath("/queue", markup)
	b.get("/queues/create").submit("queue", markup, "topics", "mails", "from", "earliest", "dead-letter-topic", "none").confirm()
	form := b.await(page, "Backlog 4", "has no dead-letter topic").lacks("Redrive dead letters").click("Reset")

	watcher := open(t, c.Cluster, "watcher")
	watcher.await("/queues", markup+" mails Empty 0 – – – 4 9 d")
	watcher.await(page, "permission to describe the queue's configuration", "Oldest record 9 d").click("Settings").has("GROUP_AUTHORIZATION_FAILED")
	watcher.get(form.url).submit("to", "latest").is(http.StatusForbidden).has("GROUP_AUTHORIZATION_FAILED")
	watcher.get(groupPath("/queue/delete", markup)).is(http.StatusForbidden)
	watcher.get("/queues/create").submit("queue", "other", "topics", "mails").is(http.StatusForbidden)
	open(t, c.Cluster, "nobody").get(page).is(http.StatusForbidden)
	readOnly := openWith(t, console.Options{Connection: connection(t, c.Cluster, "admin"), ReadOnly: true})
	readOnly.get(page).has("Backlog 4").lacks("Reset", "Delete")
	readOnly.post(form.url, "to", "latest").is(http.StatusForbidden)

	form.submit("to", "offset", "value", "2").is(http.StatusBadRequest).has("mails-1 ends at offset 1")
	form.submit("to", "shift", "value", "2").is(http.StatusBadRequest)
	outdated := form.submit("to", "earliest")
	preview := form.submit("to", "latest").has("It skips 4 records", "mails 0 0 3 3 skips 3 records")
	c.write(c.cl, "mails", 1, "small", 2)
	preview.confirm("confirm", markup)
	b.await(page, "Backlog 1", "mails 0 3 0 0 s", "mails 1 1 1 2 d")
	outdated.finish("confirm", markup).has("nothing was changed", "has changed since the preview")
	form.submit("topic", "mails", "partition", "0", "to", "time", "value", "8d").has("reads 2 records again").confirm("confirm", markup)
	b.await(page, "mails 0 1 2 7 d", "mails 1 1 1 2 d").click("Delete").has("mails 2 3", "share.isolation.level read_committed").confirm("confirm", markup)
	b.await("/queues", "No queues yet")
	b.get(page).is(http.StatusNotFound)
}

func TestQueueJobsAreRetriedAndSkipped(t *testing.T) {
	t.Parallel()
	c := startGroupCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "mails", Partitions: 1}}})
	c.must(c.cl.ProduceSync(c.ctx, &kgo.Record{Topic: "mails", Key: []byte("secret"), Value: []byte("later")}).FirstErr())
	b, page := open(t, c.Cluster, ""), groupPath("/queue/jobs", markup)
	b.get("/queues/create").submit("queue", markup, "topics", "mails", "from", "earliest", "retry-delay", "10m").confirm()
	c.work(markup, 1, map[string]kgo.AckStatus{"later": kgo.AckRelease}).Close()
	jobs := b.await(page, "mails 0 0 secret delayed for another")
	openWith(t, console.Options{Connection: connection(t, c.Cluster, ""), HideRecords: true, ReadOnly: true}).get(page).has("delayed").lacks("secret", "Retry")
	jobs.click("Retry").has("is delayed, after 1 delivery").confirm()
	b.await(page, "secret available").click("Skip").confirm("confirm", markup)
	b.await(page, "No jobs in progress")
	jobs.click("Retry").has("no such job")
}

func TestQueueIsPausedRetriedAndResumedByThoseWhoMay(t *testing.T) {
	t.Parallel()
	c := startGroupCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "mails", Partitions: 1, Configs: keptForever}},
		Users: []gregortest.User{{Name: "admin", Super: true}, {Name: "watcher"}},
		ACLs:  slices.Concat(allowedOnAll("watcher", "Topic", "Describe"), allowedOnAll("watcher", "Group", "Describe"))})
	b, watcher, page := open(t, c.Cluster, "admin"), open(t, c.Cluster, "watcher"), groupPath("/queue", markup)
	b.get("/queues/create").submit("queue", markup, "topics", "mails", "retry-delay", "15m").confirm()
	c.write(c.cl, "mails", 0, "fails", 0, 0)
	c.work(markup, 2, map[string]kgo.AckStatus{"fails": kgo.AckRelease})
	b.await(page, "Delayed 2").lacks("Paused", "Resume").click("Pause").has("its workers get no jobs").confirm()

	watcher.get(page).has("The queue is paused").lacks("Resume", "Retry all").click("Jobs").has("The queue is paused")
	watcher.get("/queues").has("Paused")
	watcher.get("/topics/mails/groups").has("Paused")
	for _, action := range []string{"/queue/pause", "/queue/resume", "/queue/retry-all"} {
		watcher.get(groupPath(action, markup)).is(http.StatusForbidden)
	}

	b.get(page).click("Retry all").has("The delay ends for 2 jobs").confirm()
	b.get(page).has("Delayed 0", "Locked 0").click("Resume").confirm()
	b.await(page, "Locked 2").lacks("Paused")
}

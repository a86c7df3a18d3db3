package console_test

import (
	"context"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
	"github.com/gregorbroker/gregor/tests/rig/slow"
	"github.com/gregorbroker/gregor/tests/rig/streamsmember"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/console"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// groupCluster prepares and checks the groups of a cluster.
type groupCluster struct {
	*gregortest.Cluster
	t     *testing.T
	ctx   context.Context
	admin string
	cl    *kgo.Client
}

func startGroupCluster(t *testing.T, o gregortest.ClusterOptions) *groupCluster {
	ctx, cancel := context.WithTimeout(t.Context(), 5*patience)
	t.Cleanup(cancel)
	c := &groupCluster{t: t, ctx: ctx}
	if len(o.Users) > 0 {
		c.admin = o.Users[0].Name
	}
	o.Properties = map[string]string{"group.share.assignment.interval.ms": "0", "group.streams.initial.rebalance.delay.ms": "0",
		"group.streams.assignment.interval.ms": "0"}
	c.Cluster = startCluster(t, o)
	c.cl = c.client()
	return c
}

func (c *groupCluster) client(opts ...kgo.Opt) *kgo.Client {
	return kafkaClient(c.t, c.Cluster, c.admin, append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.FetchMaxWait(100*time.Millisecond), kgo.UnknownTopicRetries(-1))...)
}

func (c *groupCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// write writes a batch for each age. Its record is older by a half hour, so that a page shows "N d" for a long time.
func (c *groupCluster) write(cl *kgo.Client, topic string, partition int32, value string, daysOld ...int) {
	c.t.Helper()
	for _, days := range daysOld {
		at := time.Now().Add(-time.Duration(days)*24*time.Hour - 30*time.Minute)
		c.must(cl.ProduceSync(c.ctx, &kgo.Record{Topic: topic, Partition: partition, Key: []byte(value[:1]), Value: []byte(value), Timestamp: at}).FirstErr())
	}
}

// commit commits an offset for the partitions from 0 on.
func (c *groupCluster) commit(group, topic string, at ...int64) {
	c.t.Helper()
	for commitOffsets(c.ctx, c.cl, group, topic, at...) != nil {
		c.must(c.ctx.Err())
		time.Sleep(20 * time.Millisecond)
	}
}

func commitOffsets(ctx context.Context, cl *kgo.Client, group, topic string, at ...int64) error {
	offsets := kadm.Offsets{}
	for p, offset := range at {
		offsets.AddOffset(topic, int32(p), offset, -1)
	}
	return kadm.NewClient(cl).CommitAllOffsets(ctx, group, offsets)
}

func (c *groupCluster) wantCommitted(group, topic string, want ...int64) {
	c.t.Helper()
	found, err := kadm.NewClient(c.cl).FetchOffsets(c.ctx, group)
	c.must(err)
	for p, offset := range want {
		if got, _ := found.Lookup(topic, int32(p)); got.At != offset {
			c.t.Fatalf("%s has the offset %d in %s-%d, want %d", group, got.At, topic, p, offset)
		}
	}
}

func groupPath(path, name string) string { return web.URL(path, "name", name) }

var keptForever = map[string]string{"retention.ms": "-1"}

func allowedOnAll(user, resource string, operations ...string) (acls []gregortest.ACL) {
	for _, op := range operations {
		acls = append(acls, gregortest.ACL{User: user, Operation: op, Resource: resource, Name: "*"})
	}
	return acls
}

// The super user gets the timestamps from the broker, and the reader fetches them, as from Apache Kafka.
func TestGroupsShowTheSameLagToAllWhoMayKnowIt(t *testing.T) {
	t.Parallel()
	c := startGroupCluster(t, gregortest.ClusterOptions{
		Topics: []gregortest.Topic{{Name: "orders", Partitions: 2, Configs: keptForever}, {Name: "paid", Partitions: 1, Configs: keptForever}, {Name: "unread"}},
		Users:  []gregortest.User{{Name: "admin", Super: true}, {Name: "reader"}, {Name: "watcher"}, {Name: "nobody"}},
		ACLs: slices.Concat(allowedOnAll("reader", "Topic", "Read"), allowedOnAll("reader", "Group", "Describe"),
			allowedOnAll("watcher", "Topic", "Describe"), allowedOnAll("watcher", "Group", "Describe"))})
	c.write(c.cl, "orders", 0, strings.Repeat("x", 100_000), 9, 8, 7, 6) // too large for the first fetch
	c.write(c.cl, "orders", 1, "small", 5, 4)
	transactional := c.client(kgo.TransactionalID("payer"))
	c.must(transactional.BeginTransaction())
	c.write(transactional, "paid", 0, "small", 3)
	c.must(transactional.EndTransaction(c.ctx, kgo.TryCommit))
	deleted := kadm.Offsets{}
	deleted.AddOffset("orders", 0, 1, -1)
	_, err := kadm.NewClient(c.cl).DeleteRecords(c.ctx, deleted)
	c.must(err)
	c.commit(markup, "orders", 2, 0)
	c.commit(markup, "paid", 0)
	c.commit("before-start", "orders", 0, 2)
	c.commit("done", "orders", 4, 50)
	c.commit("marker", "paid", 1)

	// Like Apache Kafka, this broker tells no timestamps, so the console must fetch the records.
	proxy := faultproxy.Start(t, c.Addr(1))
	proxy.Inject(faultproxy.Fault{Key: kmsg.ListOffsets, Change: func(_ kmsg.Request, resp kmsg.Response) {
		resp.(*kmsg.ListOffsetsResponse).UnknownTags = kmsg.Tags{}
	}})
	withoutTimes := func(user string) *browser {
		through := connection(t, c.Cluster, user)
		through.Brokers = []string{proxy.Addr(1)}
		return openWith(t, console.Options{Connection: through})
	}
	for _, b := range []*browser{open(t, c.Cluster, "admin"), open(t, c.Cluster, "watcher"), withoutTimes("reader")} {
		list := b.await("/groups", markup+" offsets only Empty 0 6 7 d", "before-start offsets only Empty 0 4 8 d", "done offsets only Empty 0 0 0 s", "marker offsets only Empty 0 1 0 s")
		b.await(list.link(markup), "Lag in records 6 in 3 partitions", "Lag in time 7 d", "orders 0 2 4 2 7 d", "orders 1 0 2 2 5 d", "paid 0 0 2 2 3 d")
		b.await(groupPath("/group", "marker"), "transaction markers", "Trend Caught up")
		b.await(groupPath("/group", "done"), "orders 1 50 after the end 2 0 0 s")
		b.await("/topics/paid/groups", markup+" offsets only Empty 0 2 3 d", "marker").lacks("before-start")
	}
	admin := open(t, c.Cluster, "admin")
	if text := admin.get("/groups?sort=-lag").text(); !slices.IsSorted([]int{0, strings.Index(text, markup), strings.Index(text, "before-start"), strings.Index(text, "marker"), strings.Index(text, "done")}) {
		t.Errorf("the groups are not sorted by lag: %s", text)
	}
	admin.get("/groups?q=MARKER").has("marker").lacks("before-start")
	admin.get("/topics/unread/groups").has("No group reads this topic")
	admin.get("/topics/absent/groups").is(http.StatusNotFound)
	admin.get(groupPath("/group", "absent")).is(http.StatusNotFound).has("There is no group absent")

	watcher := withoutTimes("watcher")
	watcher.await("/groups", "before-start offsets only Empty 0 4 –", "done offsets only Empty 0 0 0 s",
		"This requires permission to read the topic")
	watcher.await(groupPath("/group", markup), "Lag in time – This requires permission to read the topic")
	watcher.get(groupPath("/group/reset", "done")).submit("to", "earliest").is(http.StatusForbidden).has("GROUP_AUTHORIZATION_FAILED")
	watcher.get(groupPath("/group/delete", "done")).is(http.StatusForbidden).has("GROUP_AUTHORIZATION_FAILED")
	c.wantCommitted("done", "orders", 4, 50)
	nobody := open(t, c.Cluster, "nobody")
	nobody.get("/groups").lacks("before-start")
	nobody.get(groupPath("/group", "done")).is(http.StatusForbidden)
	nobody.get("/topics/orders/groups").is(http.StatusForbidden)

	readOnly := openWith(t, console.Options{Connection: connection(t, c.Cluster, "admin"), ReadOnly: true})
	readOnly.get(groupPath("/group", "done")).has("Lag in records").lacks("Reset", "Delete")
	readOnly.post(groupPath("/group/reset", "done"), "to", "earliest").is(http.StatusForbidden)
}

func TestGroupsAreResetExactlyAsPreviewed(t *testing.T) {
	t.Parallel()
	c := startGroupCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "orders", Partitions: 2, Configs: keptForever}}})
	b, name := open(t, c.Cluster, ""), "-"+markup
	b.get("/groups").has("No groups yet")
	c.write(c.cl, "orders", 0, "secret", 9, 7, 5, 3)
	c.write(c.cl, "orders", 1, "secret", 9, 1)
	c.commit(name, "orders", 1, 1)
	form := b.await(groupPath("/group", name), "Lag in records 4").click("Reset offsets")

	preview := form.submit("to", "latest").has("It skips 4 records", "orders 0 1 4 4 skips 3 records", "orders 1 1 2 2 skips 1 record").lacks("secret")
	c.write(c.cl, "orders", 0, "secret", 0)
	preview.confirm().has("Lag in records 1")
	c.wantCommitted(name, "orders", 4, 2)

	form.submit("to", "time", "value", "6d").has("It gets 3 records again", "first record since", "orders 0 4 2 5 reads 2 records again").confirm()
	c.wantCommitted(name, "orders", 2, 1)
	form.submit("topic", "orders", "partition", "0", "to", "offset", "value", "3").lacks("orders 1").confirm()
	c.wantCommitted(name, "orders", 3, 1)
	form.submit("to", "shift", "value", "-2").has("orders 1 1 0 2 reads 1 record again").confirm()
	c.wantCommitted(name, "orders", 1, 0)
	form.submit("to", "offset", "value", "4").has("1 partition cannot be reset", "keeps its offset: the log ends at offset 2").confirm()
	c.wantCommitted(name, "orders", 4, 0)

	form.submit("to", "time", "value", "2072-01-01").has("The time 2072-01-01 00:00:00 UTC is in the future")
	outdated := form.submit("to", "earliest")
	c.commit(name, "orders", 5, 0)
	outdated.finish().has("nothing was changed", "has changed since the preview")
	c.wantCommitted(name, "orders", 5, 0)

	for problem, fields := range map[string][]string{
		"Write a time like":          {"to", "time", "value", markup},
		"Write the offset":           {"to", "offset", "value", "-1"},
		"Write a whole number":       {"to", "shift"},
		"needs no value":             {"to", "earliest", "value", "15m"},
		"Choose the new position":    {"to", markup},
		"Choose the topic":           {"to", "latest", "partition", "1"},
		"UNKNOWN_TOPIC_OR_PARTITION": {"to", "latest", "topic", "orders", "partition", "7"},
	} {
		form.submit(fields...).is(http.StatusBadRequest).has(problem)
	}

	deletion := b.get(groupPath("/group", name)).click("Delete").has("orders 2 2")
	deletion.submit("confirm", "other").is(http.StatusBadRequest)
	deletion.confirm("confirm", name)
	b.await("/groups", "No groups yet")
}

func TestGroupsOfAllKindsShowTheirMembers(t *testing.T) {
	t.Parallel()
	c := startGroupCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "orders", Partitions: 2}}})
	b := open(t, c.Cluster, "")
	c.commit("old", "orders", 0, 0)
	outdated := b.get(groupPath("/group/reset", "old")).submit("to", "latest")
	c.client(kgo.ConsumerGroup("old"), kgo.ConsumeTopics("orders"), kgo.ClientID(markup), kgo.DisableAutoCommit())
	c.client(kgo.ConsumerGroup("new"), kgo.ConsumeTopics("orders"), kgo.ClientID(markup), kgo.DisableAutoCommit(), kgo.ServerSideBalancer())
	start := func(name, source string) func() error {
		leave, err := streamsmember.Member{Group: name, ID: "m1", Zone: "east", Topology: streamsmember.Counter(name, source)}.Start(c.Addr(1))
		c.must(err)
		t.Cleanup(func() { _ = leave() })
		return leave
	}
	stopApp := start("app", "orders")
	start("waits", "absent")

	b.await("/groups", "old classic Stable 1", "new consumer Stable 1 0", "app streams Stable 1", "waits streams Not ready 1")
	b.await("/topics/orders/groups", "old classic", "new consumer", "app streams").lacks("waits")
	for _, name := range []string{"old", "new"} {
		lag := b.await(groupPath("/group", name), markup+" 127.0.0.1", "Last rebalance")
		lag.click(markup).has("Client id and member id", markup, "127.0.0.1 2")
		lag.click("Rebalances").has("Reason Duration Waited for", " ago ", "member ", " → ")
		lag.click("Reset offsets").has("has 1 member, so it cannot be reset", markup).lacks("Equivalent command")
		lag.click("Delete").has("has 1 member, so it cannot be deleted").lacks("Equivalent command")
	}
	outdated.finish().has("nothing was changed", "it has members")
	b.get(groupPath("/group", "waits")).has("Not ready: the source topic absent is missing")
	b.await(groupPath("/group/tasks", "app"), "0_1 orders 0 client-m1", "1_0 app-keys-repartition 0 client-m1").click("Members").has("process-m1 east:8080 zone=east 4 active")

	c.must(stopApp())
	b.await(groupPath("/group/delete", "app"), "Also delete its changelogs").submit("internal", "on").
		has("The topic app-counts-changelog is deleted", "The topic app-keys-repartition is deleted").finish("confirm", "app").has("topic app-counts-changelog: deleted")
	b.await(groupPath("/group", "app"), "There is no group app")
}

func TestGroupsStayVisibleWithoutALeader(t *testing.T) {
	t.Parallel()
	c := startGroupCluster(t, gregortest.ClusterOptions{Nodes: 3, Topics: []gregortest.Topic{{Name: "single", Partitions: 1, Replicas: 1}, {Name: "safe", Partitions: 1, Configs: keptForever}}})
	c.write(c.cl, "safe", 0, "small", 2)
	c.commit("both", "single", 0)
	c.commit("both", "safe", 0)
	c.commit("lucky", "safe", 0)
	leader, err := c.Leader("single", 0)
	c.must(err)
	c.must(c.Stop(leader))
	c.must(c.WaitInSync(c.ctx))
	b := open(t, c.Cluster, "")
	b.await("/groups", "single-0: LEADER_NOT_AVAILABLE", "both offsets only Empty 0 – –", "lucky offsets only Empty 0 1 2 d")
	b.await(groupPath("/group", "both"), "single-0: LEADER_NOT_AVAILABLE", "Lag in records –", "safe 0 0 1 1 2 d", "single 0 0 – – –")
}

func TestScaleListsOfGroups(t *testing.T) {
	slow.Scale(t)
	const topics, groupCount = 10_000, 5_000
	var o gregortest.ClusterOptions
	for i := range topics {
		o.Topics = append(o.Topics, gregortest.Topic{Name: fmt.Sprint("topic-", i), Partitions: 1})
	}
	c := startGroupCluster(t, o)
	for i := range topics {
		c.cl.Produce(c.ctx, &kgo.Record{Topic: fmt.Sprint("topic-", i), Value: []byte("x")}, nil)
	}
	c.must(c.cl.Flush(c.ctx))
	c.commit("group-0", "topic-0", 0)
	var commits errgroup.Group
	commits.SetLimit(8)
	for i := range topics { // each group reads two topics
		commits.Go(func() error {
			return commitOffsets(c.ctx, c.cl, fmt.Sprint("group-", i%groupCount), fmt.Sprint("topic-", i), 0)
		})
	}
	c.must(commits.Wait())
	b := open(t, c.Cluster, "")
	for _, address := range [][2]string{{"/groups", "of 5,000"}, {"/groups?q=group-49", "of 111"}, {"/groups?sort=-lag", "of 5,000"},
		{"/topics/topic-7/groups", "group-7 offsets only Empty 0 1"}, {"/group?name=group-7", "Lag in records 2"}, {"/queues", "No queues"}} {
		var times []time.Duration
		for range 3 {
			began := time.Now()
			p := b.get(address[0])
			times = append(times, time.Since(began).Round(time.Millisecond))
			p.has(address[1])
		}
		t.Logf("%s: median %v of %v", address[0], slices.Sorted(slices.Values(times))[1], times)
	}
}

func TestGroupThatHasMissedRecordsIsWarned(t *testing.T) {
	t.Parallel()
	c := startGroupCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "orders"}}})
	c.write(c.cl, "orders", 0, "x", 5, 4, 3, 2, 1)
	adm, b := kadm.NewClient(c.cl), open(t, c.Cluster, "")
	c.must(adm.CommitAllOffsets(c.ctx, "late", kadm.Offsets{"orders": {0: {At: 1, LeaderEpoch: -1}}}))
	b.await("/group?name=late", "Lag in records 4").lacks("deleted")
	_, err := adm.DeleteRecords(c.ctx, kadm.Offsets{"orders": {0: {At: 3}}})
	c.must(err)
	b.await("/group?name=late", "includes 2 records that were deleted")
}

func TestLargeResetFitsIntoArguments(t *testing.T) {
	all := group.ExactOffsets{}
	for p := range int32(2000) {
		all[ids.TopicPartition{Topic: strings.Repeat("t", 249), Partition: p}] = math.MaxInt64
	}
	parsed, err := group.ParseExactOffsets(all.Lists()...)
	if err != nil || !maps.Equal(parsed, all) || slices.ContainsFunc(all.Lists(), func(s string) bool { return len(s) >= 128<<10 }) {
		t.Errorf("%d lists give %d offsets: %v", len(all.Lists()), len(parsed), err)
	}
}

func TestGroupIsNotCaughtUpWhereItHasNoOffset(t *testing.T) {
	t.Parallel()
	c := startGroupCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "orders", Partitions: 2, Configs: keptForever}}})
	c.write(c.cl, "orders", 0, "read", 1)
	c.write(c.cl, "orders", 1, "never committed", 1)
	c.commit("ahead", "orders", 1, 50)
	c.commit("stuck", "orders", 1)
	c.must(c.client(kgo.ConsumerGroup("stuck"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit()).PollFetches(c.ctx).Err())
	b := open(t, c.Cluster, "")
	b.await(groupPath("/group", "stuck"), "orders 0 1 1 0", "orders 1 – 1 1 1 d").has("1 in 2 partitions; 1 of the records").lacks("Caught up")
	for _, list := range []string{"/groups?q=stuck", "/groups?q=stuck&sort=lag", "/topics/orders/groups?q=stuck"} {
		b.await(list, "stuck", "Stable 1 1 1 without offset 1 d").lacks("Caught up")
	}
	c.commit("unused", "orders", 1, 1)
	b.await("/groups?q=unused", "Caught up")
	b.await("/groups?q=ahead", "ahead offsets only Empty 0 0 0 s").has("After the end").lacks("Caught up")
}

// A consumer that has stopped after 500 of 6,000 records has an offset in only one partition.
func TestLagIncludesThePartitionsWithoutAnOffset(t *testing.T) {
	t.Parallel()
	c := startGroupCluster(t, gregortest.ClusterOptions{Nodes: 3, Topics: []gregortest.Topic{{Name: "orders", Partitions: 120, Configs: keptForever}, {Name: "hidden"}},
		Users: []gregortest.User{{Name: "admin", Super: true}, {Name: "watcher"}},
		ACLs:  append(allowedOnAll("watcher", "Group", "Describe"), gregortest.ACL{User: "watcher", Operation: "Describe", Resource: "Topic", Name: "orders"})})
	writeRecords(t, c.cl, "orders", numberedRecords(805, 1)...)
	spread := numberedRecords(5195+100, 100)
	for _, r := range spread {
		r.Partition++
	}
	writeRecords(t, c.cl, "orders", spread...)
	expired := kadm.Offsets{}
	for p := range int32(100) {
		expired.AddOffset("orders", p+1, 1, -1)
	}
	_, err := kadm.NewClient(c.cl).DeleteRecords(c.ctx, expired)
	c.must(err)
	c.write(c.cl, "hidden", 0, "x", 1)
	c.commit("stopped", "orders", 500)
	c.commit("slow", "orders", slices.Concat([]int64{0}, slices.Repeat([]int64{53}, 100))...)
	c.must(c.client(kgo.ConsumerGroup("fresh"), kgo.ConsumeTopics("orders", "hidden"), kgo.DisableAutoCommit()).PollFetches(c.ctx).Err())

	for user, fresh := range map[string]string{"admin": "6,001 6,001", "watcher": "6,000 6,000"} {
		b := open(t, c.Cluster, user)
		b.await("/groups", "stopped offsets only Empty 0 5,500 5,195 without offset", "slow offsets only Empty 0 805", "Stable 1 "+fresh+" without offset").lacks("AUTHORIZATION")
		b.await("/topics/orders/groups", "Empty 0 5,500 5,195", "Stable 1 6,000 6,000")
		b.await("/group?name=stopped", "Lag in records 5,500 in 101 partitions; 5,195 of", "orders 0 500 805 305", "orders 1 – 53 52").lacks("deleted")
		if sorted := b.await("/groups?sort=-lag", "5,500").text(); strings.Index(sorted, "stopped") > strings.Index(sorted, "slow") {
			t.Errorf("the list is not sorted by the whole lag: %s", sorted)
		}
	}
}

// A blank after group.id in a properties file makes another group.
func TestGroupsWithSimilarNamesLookDifferent(t *testing.T) {
	t.Parallel()
	c := startGroupCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "orders", Partitions: 1}}})
	for _, name := range []string{"billing", "billing ", "billing\u200b", " "} {
		c.commit(name, "orders", 0)
	}
	list := open(t, c.Cluster, "").await("/groups", "billing offsets only").has(`billing\u200b`)
	list.click(`" "`).click("Delete").has("Type (no name)")
	list.click(`"billing "`).click("Delete").has(`Delete the group "billing "`).confirm("confirm", "billing")
	c.wantCommitted("billing", "orders", 0)
}

func TestFormsReadNumbersAsDecimal(t *testing.T) {
	t.Parallel()
	c := startGroupCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "orders", Partitions: 11}}})
	c.commit("billing", "orders", make([]int64, 11)...)
	b := open(t, c.Cluster, "")
	b.await("/topics/orders", "Records 0")
	b.post(groupPath("/group/reset", "billing"), "topic", "orders", "partition", "010", "to", "latest").has("--offsets orders:10=0")
	b.post("/queues/create", "queue", "q", "topics", "orders", "delivery-limit", "010").has("share.delivery.count.limit 10")
}

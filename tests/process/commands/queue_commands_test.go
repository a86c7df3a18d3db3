package commands

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/share"
)

// queueCluster is a cluster in this process, against which a test runs the program.
type queueCluster struct {
	*rig.Rig
	t   *testing.T
	ctx context.Context
	cl  *kgo.Client
}

func startQueueCluster(t *testing.T, nodes int, topics ...rig.Topic) *queueCluster {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	c := rig.StartOnSockets(t, rig.Options{Nodes: nodes, InMemory: true, Topics: topics,
		Properties: map[string]string{"gregor.http.listener": "127.0.0.1:0", "group.share.assignment.interval.ms": "0"}})
	q := &queueCluster{Rig: c, t: t, ctx: ctx}
	q.cl = q.client()
	return q
}

func (q *queueCluster) client(options ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(options, kgo.SeedBrokers(q.Addrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.FetchMaxWait(100*time.Millisecond), kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(50*time.Millisecond), kgo.ProducerLinger(0))...)
	q.Must(err)
	q.t.Cleanup(cl.Close)
	return cl
}

// start starts a command. Blanks separate its arguments.
func (q *queueCluster) start(line string) *rig.Program {
	return rig.Launch(q.t, append(strings.Split(line, " "), "-b", strings.Join(q.Addrs(), ","))...)
}

// run runs a command, and checks its exit code and that its output matches a regular expression.
func (q *queueCluster) run(line string, code int, want string) string {
	q.t.Helper()
	got := q.start(line).AwaitExit(code)
	if !regexp.MustCompile(want).MatchString(got) {
		q.t.Fatalf("gregor %s printed\n%s\nwant %s", line, got, want)
	}
	return got
}

// produce writes records as "key:value" or "value".
func (q *queueCluster) produce(cl *kgo.Client, topic string, partition int32, texts ...string) {
	q.t.Helper()
	var records []*kgo.Record
	for _, text := range texts {
		r := &kgo.Record{Topic: topic, Partition: partition, Value: []byte(text)}
		if key, value, ok := strings.Cut(text, ":"); ok {
			r.Key, r.Value = []byte(key), []byte(value)
		}
		records = append(records, r)
	}
	q.Must(cl.ProduceSync(q.ctx, records...).FirstErr())
}

// await repeats f until it returns the wanted text.
func (q *queueCluster) await(what, want string, f func() string) {
	q.t.Helper()
	rig.Await(q.t, func() error {
		if got := f(); got != want {
			return fmt.Errorf("%s: %s, want %s", what, got, want)
		}
		return nil
	})
}

// metric returns the sum of a metric of a group over all nodes, and the number of its series.
func (q *queueCluster) metric(name, group string) (sum, series int) {
	return q.metricWith(name, `sharegroup="`+group+`"`)
}

func (q *queueCluster) metricWith(name, label string) (sum, series int) {
	line := regexp.MustCompile(`(?m)^` + name + `\{.*` + label + `.*\} (\d+)$`)
	for _, id := range q.IDs() {
		resp, err := http.Get("http://" + q.Addresses(id).HTTP + "/metrics")
		q.Must(err)
		text, err := io.ReadAll(resp.Body)
		q.Must(err)
		q.Must(resp.Body.Close())
		for _, m := range line.FindAllSubmatch(text, -1) {
			n, _ := strconv.Atoi(string(m[1]))
			sum, series = sum+n, series+1
		}
	}
	return sum, series
}

// awaitLag waits until the metric and DescribeShareGroupOffsets have a lag.
func (q *queueCluster) awaitLag(group string, partitions, want int) {
	q.t.Helper()
	q.await("lag of "+group, fmt.Sprintf("%d in %d series, described %d", want, partitions, want), func() string {
		r, err := share.Describe(q.ctx, q.cl, group)
		if err != nil {
			return err.Error()
		}
		sum, series := q.metric("gregor_sharegroup_lag", group)
		return fmt.Sprintf("%d in %d series, described %d", sum, series, r.Lag)
	})
}

// answer joins a group, and calls f for n records. The caller may close the returned member.
func (q *queueCluster) answer(group, topic string, n int, f func(*kgo.Record), options ...kgo.Opt) *kgo.Client {
	q.t.Helper()
	cl := q.client(append(options, kgo.ShareGroup(group), kgo.ConsumeTopics(topic), kgo.ShareMaxRecords(int32(n)), kgo.ShareMaxRecordsStrict())...)
	for n > 0 {
		fetches := cl.PollFetches(q.ctx)
		q.Must(fetches.Err())
		fetches.EachRecord(f)
		n -= fetches.NumRecords()
	}
	q.Must(cl.FlushAcks(q.ctx))
	return cl
}

func (q *queueCluster) deleteRecords(topic string, partition int32, before int64) {
	q.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, partition, before, -1)
	resp, err := kadm.NewClient(q.cl).DeleteRecords(q.ctx, offsets)
	q.Must(err)
	q.Must(resp.Error())
}

func TestQueueIsCreatedResetAndDeleted(t *testing.T) {
	q := startQueueCluster(t, 1, rig.Topic{Name: "mails", Partitions: 2}, rig.Topic{Name: "other"}, rig.Topic{Name: "dlq.plain"})
	q.produce(q.cl, "mails", 0, "old")
	for line, want := range map[string]string{
		"share create g":                         "name a group and its topics",
		"share create g mails --order value":     "write one of none, partition, key",
		"share create g mails --retry-delay -1s": "whole milliseconds",
		"share create g mails --from soon":       "write earliest, latest",
		"share reset g --execute":                "--to \"\": write earliest",
		"share redrive g --since x":              "write a time",
		"consume mails --share g --from start":   "gregor share reset",
		"consume mails --share g --count 0":      "of 1 or more",
	} {
		q.run(line, 2, want)
	}
	q.run("share create g absent", 1, "there is no topic absent; create it")
	q.run("share create g mails --from latest --delivery-limit 1 --dead-letter-topic dlq.g", 1, "--delivery-limit 1: write a value from 2 to 10")
	q.run("share create g mails --from latest --lock-duration 2h", 1, "the brokers allow at most 1m0s; write --job-timeout 2h0m0s instead")
	q.run("share create g mails --from latest --lock-duration 1s", 1, "--lock-duration 1s: write a value from 15s to 1m0s, or change .*group.share.min.record.lock.duration.ms")
	q.run("share create g mails --from latest --retry-delay 1h", 1, "--retry-delay 1h0m0s is longer than --max-retry-delay, which is 15m0s")
	q.run("share create g mails other", 1, "there are records in mails already; add --from earliest")
	q.run("share create g other --dead-letter-topic __dead", 1, "must not begin with __")
	q.run("share create g mails --from latest --dead-letter-topic dlq.g --dry-run", 0, `(?s)^g: would be created; nothing was changed\n.*mails +0 +1 +1\n`)
	q.run("share reset g --to earliest --execute", 1, "no such group")
	q.run("share delete g --execute", 1, "no such group") // the refused commands have left neither a group nor settings
	q.run("topic describe dlq.g", 1, "UNKNOWN_TOPIC")

	const create = "share create g mails --from latest --order key --exactly-once --retry-delay 2s --max-retry-delay 1m --lock-duration 45s --delivery-limit 3 --dead-letter-topic dlq.g"
	q.run(create, 0, `(?s)^g: created\n.*copy.record.enable +true\n.*topic.name +dlq.g\n.*order +key\n.*backoff.max.ms +60000\n.*backoff.ms +2000\n.*`+
		`transactions.enable +true\nshare.auto.offset.reset +earliest\n.*limit +3\n.*read_committed\n.*duration.ms +45000\n.*mails +0 +1 +1\nmails +1 +0 +0\n$`)
	q.run("config show topic dlq.g", 0, "errors.deadletterqueue.group.enable +true")
	q.produce(q.cl, "mails", 0, "a", "b")
	q.produce(q.cl, "mails", 1, "c")
	q.run(create+" -o json", 0, `^\{"group":"g","result":"unchanged","settings":\{.*\},"started":\[\]\}\n$`)
	q.run("share create g mails --order none --dead-letter-topic dlq.plain", 0, `(?s)^g: changed\n.*order +none\n.*limit +3\n`)
	q.run("config show topic dlq.plain", 0, "errors.deadletterqueue.group.enable +true")
	q.run("consume mails --share g", 0, `^(a\nb\nc|a\nc\nb|c\na\nb)\n$`) // only each partition has an order

	q.run("topic add-partitions mails --to 3", 0, "")
	q.produce(q.client(), "mails", 2, "d")
	q.run("share create g mails", 0, `^g: `) // the coordinator may have started the partition already

	q.run("share reset g --to earliest --dry-run", 0, `(?s)mails +0 +\d +0 +3\n.*g: 3 partitions would be reset`)
	q.awaitLag("g", 3, 1)
	q.run("share reset g --to 2 --execute", 1, "mails-1 ends at offset 1")
	q.run("share reset g other --to 0 --execute", 1, "does not read the topic other")
	q.run("share reset g --to 0 --partition 7 --execute", 1, "no partition 7")
	q.run("share reset g --offsets mails:0=1,mails:7=0 --execute", 1, "names a partition that does not exist")
	q.run("share reset g --offsets mails:0=1 --to 1 --execute", 2, "omit topics")
	for _, c := range []struct {
		to  string
		lag int
	}{{"earliest", 5}, {"latest", 0}, {"1h", 5}, {"2999-01-01T00:00:00Z", 0}, {"2 --partition 0", 1}} {
		q.run("share reset g --execute --to "+c.to, 0, `partitions? reset\n`)
		q.awaitLag("g", 3, c.lag)
	}

	member := q.answer("g", "mails", 1, func(r *kgo.Record) { r.Ack(kgo.AckAccept) }, kgo.ClientID("a\x1b[2J\tb"))
	q.run("share describe g", 0, regexp.QuoteMeta(`a\x1b[2J\tb`))
	q.run("share reset g --to earliest --execute", 1, "it has members")
	q.run("share create g other --from latest", 1, "it has members")
	q.run("share create g other", 0, "from the beginning when they subscribe")
	q.run("share create g mails --delivery-limit 4", 0, "^g: changed")
	q.run("share delete g --execute", 1, "it has members")
	q.run("config show group g", 0, "share.delivery.count.limit +4")
	member.Close()
	q.run("share delete absent g --execute", 1, `(?s)^g: deleted\n.*absent: there is no such group`)
	q.run("config show group g -o json", 0, "^$")
	q.run("share list -o json", 0, "^$")

	var offsets kadm.Offsets
	offsets.AddOffset("mails", 0, 1, -1)
	q.Must(kadm.NewClient(q.cl).CommitAllOffsets(q.ctx, "readers", offsets))
	q.run("share create readers mails --order key", 1, "belongs to a classic group")
	q.run("share delete readers --execute", 1, "belongs to a classic group")
}

func TestQueueIsConsumedByTheCommand(t *testing.T) {
	q := startQueueCluster(t, 3, rig.Topic{Name: "jobs", Partitions: 3})
	q.run("share create g jobs", 0, "created")
	q.run("consume absent --share g", 1, "topic absent: UNKNOWN_TOPIC")
	q.run("consume jobs --share g", 0, "^$")
	for p := range int32(3) {
		q.produce(q.cl, "jobs", p, "1", "2", "3", "4")
	}
	q.run("consume jobs --share g -n 6", 0, `^(\d\n){6}$`)
	q.awaitLag("g", 3, 6)
	q.answer("g", "jobs", 6, func(r *kgo.Record) {
		if r.Ack(kgo.AckAccept); r.DeliveryCount() != 1 {
			t.Errorf("the command has locked offset %d of partition %d, and not printed it", r.Offset, r.Partition)
		}
	}).Close()

	follower := startPiped(t, "consume", "jobs", "--share", "g", "--follow", "-b", strings.Join(q.Addrs(), ","))
	q.produce(q.cl, "jobs", 0, "late")
	follower.await("late")
	q.awaitLag("g", 3, 0)
	q.Must(follower.pipe.Close())
	q.produce(q.cl, "jobs", 0, "unprinted")
	follower.AwaitExit(1)
	q.run("consume jobs --share g --follow -n 1 -o json", 0, `"value":"unprinted"`)
}

func TestQueueShowsDelayedAndBlockedRecords(t *testing.T) {
	q := startQueueCluster(t, 1, rig.Topic{Name: "jobs"})
	q.run("share create g jobs --order key --retry-delay 10m", 0, "created")
	q.produce(q.cl, "jobs", 0, "a:1")
	member := q.answer("g", "jobs", 1, func(r *kgo.Record) { r.Ack(kgo.AckRelease) })
	q.produce(q.cl, "jobs", 0, "a:2", "a:3", "b:4")
	if got := member.PollFetches(q.ctx).Records(); len(got) != 1 || string(got[0].Value) != "4" {
		t.Fatalf("the member got %v, want only the record with another key", got)
	}
	q.run("share describe g", 0, `AVAILABLE +ACQUIRED +CLAIMED +DELAYED +BLOCKED.*\njobs +0 +0 +4 +0 +1 +0 +1 +2 `)
	for name, want := range map[string]int{"claimed": 0, "delayed": 1, "blocked": 2} {
		if got, series := q.metric("gregor_sharegroup_"+name, "g"); got != want || series != 1 {
			t.Errorf("%d %s records in %d series, want %d", got, name, series, want)
		}
	}
	q.run("consume jobs --share g", 0, "^$")
}

// With three partitions on three brokers, both the local and the remote count are used.
func TestQueueLagReachesZeroAndComesBack(t *testing.T) {
	q := startQueueCluster(t, 3, rig.Topic{Name: "jobs", Partitions: 3})
	q.run("share create committed jobs --retry-delay 0", 0, "created")
	q.run("share create all jobs --isolation read_uncommitted", 0, "created")
	q.awaitLag("committed", 3, 0)
	writer := q.client(kgo.TransactionalID("writer"))
	transact := func(end kgo.TransactionEndTry, values ...string) {
		q.Must(writer.BeginTransaction())
		for p := range int32(3) {
			q.produce(writer, "jobs", p, values...)
		}
		q.Must(writer.EndTransaction(q.ctx, end))
	}
	transact(kgo.TryCommit, "a", "b")
	transact(kgo.TryAbort, "x")
	transact(kgo.TryCommit, "c")
	q.awaitLag("committed", 3, 9)
	q.awaitLag("all", 3, 12)

	// The first record stays unfinished before finished markers, which must not be subtracted twice.
	q.answer("committed", "jobs", 9, func(r *kgo.Record) {
		if string(r.Value) != "a" {
			r.Ack(kgo.AckAccept)
		} else {
			r.Ack(kgo.AckRelease)
		}
	}).Close()
	var r share.Report
	q.Must(json.Unmarshal([]byte(q.run("share describe committed -o json", 0, "")), &r))
	if r.Lag < 3 {
		t.Errorf("lag %d, although 3 records were released", r.Lag)
	}
	q.run("consume jobs --share committed", 0, fmt.Sprintf(`^(\w\n){%d}$`, r.Lag))
	q.awaitLag("committed", 3, 0)

	transact(kgo.TryAbort, "y")
	q.awaitLag("all", 3, 15)
	q.awaitLag("committed", 3, 0)
	transact(kgo.TryCommit, "d")
	q.awaitLag("committed", 3, 3)
	q.Restart(1)
	q.awaitLag("committed", 3, 3)
	for p := range int32(3) {
		q.deleteRecords("jobs", p, 10) // all but the last marker
	}
	q.awaitLag("all", 3, 0)
	q.awaitLag("committed", 3, 0)
}

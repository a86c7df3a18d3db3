package integration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/admin/quota"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/consume"
	saved "github.com/gregorbroker/gregor/tools/transfer/archive"
)

// backedUp is a cluster with the folder of a backup.
type backedUp struct {
	*rig.Rig
	folder string
	user   string // of the commands; the password is "secret"
	first  int    // the index of the broker that the commands ask
	// beforeWrite, if set, is called before a command sends a request.
	beforeWrite func()
	registry    dial.Registry // of the commands
	// versions, if set, are the highest versions of requests that the commands learn from a broker.
	versions *kversion.Versions
	// beforeFetch, if set together with versions, is called before a command sends a Fetch.
	beforeFetch func()
}

type watchedConn struct {
	net.Conn
	beforeWrite func()
}

func (c watchedConn) Write(data []byte) (int, error) {
	c.beforeWrite()
	return c.Conn.Write(data)
}

func (c *backedUp) connect(ctx context.Context, address string) (net.Conn, error) {
	opened, err := c.Dial(ctx, address)
	if err == nil && c.versions != nil {
		opened = &oldBrokerConn{Conn: opened, versions: c.versions, beforeFetch: c.beforeFetch}
	}
	if err != nil || c.beforeWrite == nil {
		return opened, err
	}
	return watchedConn{opened, c.beforeWrite}, nil
}

func startBackedUp(t *testing.T, folder string, o rig.Options) *backedUp {
	c, opts := &backedUp{folder: folder}, []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner())}
	if len(o.Users) > 0 {
		c.user = o.Users[0].Name
		opts = append(opts, kgo.SASL(rig.Scram256(c.user, "secret")))
	}
	c.Rig = rig.Start(t, o, opts...)
	return c
}

func (c *backedUp) dialer() *conn.Dialer {
	d := &conn.Dialer{Timeout: time.Minute, Connect: c.connect}
	if c.user != "" {
		d.Security = &conn.Security{Login: rig.ScramLogin(c.user, "secret").LogIn}
	}
	return d
}

func (c *backedUp) try(ctx context.Context, line string) (string, error) {
	var out rig.Output
	root := &cobra.Command{SilenceErrors: true, SilenceUsage: true}
	root.AddCommand(cli.BackupCommand(), cli.RestoreCommand(), cli.ShareCommand(), cli.QuotaCommand(), cli.ACLCommand(), cli.UserCommand(), cli.ConfigCommand(), cli.TopicCommand(),
		consume.Command())
	args, place := strings.Fields(line), map[string][]string{"backup": {"--to", c.folder}, "restore": {"--from", c.folder}}
	if len(args) > 1 && slices.Contains([]string{"list", "status", "verify", "prune"}, args[1]) && !slices.Contains(args, "--to") {
		place["backup"] = place["restore"]
	}
	root.SetArgs(append(args, place[args[0]]...))
	root.SetOut(&out)
	root.SetErr(&out)
	err := root.ExecuteContext(cli.WithConnection(ctx, dial.Connection{Brokers: c.Addrs()[c.first:][:1], Dialer: c.dialer(), Registry: c.registry}))
	return fmt.Sprint(out.String(), err), err
}

// run expects an exit code, and an expression that matches the output and the error.
func (c *backedUp) run(line string, code int, want string) {
	c.T.Helper()
	if out, err := c.try(c.Ctx, line); (err == nil) != (code == 0) || !regexp.MustCompile("(?s)"+want).MatchString(out) {
		c.T.Fatalf("%s: want exit code %d and %s:\n%s", line, code, want, out)
	}
}

// write sends each word to t-0 in a batch of its own. The first letter is the key, and "a-" is a tombstone.
func (c *backedUp) write(cl *kgo.Client, words string) {
	c.T.Helper()
	for w := range strings.FieldsSeq(words) {
		r := &kgo.Record{Topic: "t", Key: []byte(w[:1]), Value: []byte(w)}
		if w[1:] == "-" {
			r.Value = nil
		}
		c.Must(cl.ProduceSync(c.Ctx, r).FirstErr())
	}
}

// read returns the log start, the log end and the uncommitted records of a partition.
func (c *backedUp) read(topic string, partition int32) (start, end int64, all []*kgo.Record) {
	c.T.Helper()
	found, err := admin.FindTopics(c.Ctx, c.Client, topic)
	c.Must(err)
	leaders := &admin.Leaders{Client: c.Client, Topic: topic, ID: found[topic].TopicID}
	start, end, err = leaders.Range(c.Ctx, partition, time.Minute)
	c.Must(err)
	for next := start; next < end; {
		c.Must(leaders.Do(c.Ctx, partition, time.Minute, func(b *kgo.Broker, at logread.Position) error {
			at.Offset, at.MaxBytes = next, 1<<20
			answers, _ := logread.Reader{Send: b.Request, MaxBytes: 1 << 20, Wait: time.Second}.Fetch(c.Ctx, at)
			records, after, err := admin.Records(&answers[0])
			all, next = append(all, records...), max(next, after)
			return err
		}))
	}
	return start, end, all
}

// content returns partition 0 as text.
func (c *backedUp) content(topic string) string {
	c.T.Helper()
	start, end, records := c.read(topic, 0)
	text := fmt.Sprint(start)
	for _, r := range records {
		text += fmt.Sprintf(" %d:%s", r.Offset, r.Value)
	}
	return fmt.Sprint(text, " ", end)
}

func (c *backedUp) want(topic, content string) {
	c.T.Helper()
	if got := c.content(topic); got != content {
		c.T.Fatalf("%s has %q, want %q", topic, got, content)
	}
}

func (c *backedUp) begin(id, words string) *kgo.Client {
	cl := c.NewClient(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
	c.Must(cl.BeginTransaction())
	c.write(cl, words)
	return cl
}

func offsetInT(offset int64) kadm.Offsets {
	return kadm.Offsets{"t": {0: {Topic: "t", At: offset, LeaderEpoch: -1}}}
}

func (c *backedUp) deleteBefore(offset int64) {
	resp, err := c.Admin.DeleteRecords(c.Ctx, offsetInT(offset))
	c.Must(cmp.Or(err, resp.Error()))
}

func (c *backedUp) wantCommitted(group string, want int64) {
	c.T.Helper()
	if got, err := c.Admin.FetchOffsets(c.Ctx, group); err != nil || got["t"][0].At != want {
		c.T.Fatalf("%s is at %v, want %d: %v", group, got, want, err)
	}
}

func (c *backedUp) files(pattern string) []string {
	found, err := filepath.Glob(filepath.Join(c.folder, "gregor-backup", pattern))
	c.Must(err)
	return found
}

func withTopicT(configs ...string) rig.Options {
	return rig.Options{Topics: []rig.Topic{{Name: "t", Partitions: 1, Configs: rig.WithDefaults(nil, configs...)}}}
}

// withoutRetentionChecks keeps expired records in their logs. The rig's brokers would otherwise delete them at each full second.
func withoutRetentionChecks(o rig.Options) rig.Options {
	o.Properties = rig.WithDefaults(o.Properties, "log.retention.check.interval.ms", "3600000")
	return o
}

func TestBackupRestoresEverythingInANewCluster(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT("segment.ms", "86400000")
		o.Properties = map[string]string{"log.retention.hours": "1000"}
		o.Users = []rig.User{{Name: "admin", Password: "secret", Super: true}, {Name: "app", Password: "secret"}}
		o.ACLs = []rig.ACL{{User: "app", Operation: "alter", Resource: "cluster", Name: "kafka-cluster"}, {User: "app", Operation: "all", Resource: "topic", Name: "t"}}
		old := startBackedUp(t, t.TempDir(), o)
		old.write(old.Client, "a b")
		old.Must(old.begin("x", "aborted").EndTransaction(old.Ctx, kgo.TryAbort))
		old.run("backup --execute", 0, `saved.*has secrets`)
		old.Must(old.begin("x", "c").EndTransaction(old.Ctx, kgo.TryCommit))
		old.Until("the marker is written", func() bool { return strings.HasSuffix(old.content("t"), " 6") })
		old.deleteBefore(1)
		for group, offset := range map[string]int64{"behind": 0, "inside": 2, "ahead": 99} {
			old.Must(old.Admin.CommitAllOffsets(old.Ctx, group, offsetInT(offset)))
		}
		old.Must(share.SetStarts(old.Ctx, old.Client, "q", []share.Start{{Topic: "t", Start: 2}}))
		old.ConfigureGroup("q", "share.record.lock.duration.ms", "20000")
		old.Must(quota.Alter(old.Ctx, old.Client, quota.Entity{"user": nil}, []quota.Quota{{Key: "request_percentage", Value: 777}}, nil, false))
		old.run("backup", 0, `possible.*Nothing was written`)
		old.run("backup --execute", 0, `Run 2-`)
		old.run("backup --execute", 0, `t +1 +0 +0 B `)
		old.Must(filepath.Walk(filepath.Join(old.folder, "gregor-backup"), func(name string, info os.FileInfo, err error) error {
			if err == nil && info.Mode()&0o077 != 0 {
				t.Errorf("%s has the mode %v", name, info.Mode())
			}
			return err
		}))

		c := startBackedUp(t, old.folder, rig.Options{Nodes: 3, Users: o.Users[:1], ACLs: o.ACLs[:1]})
		c.run("backup --execute", 1, `has a backup of the cluster`)
		c.run("restore", 0, `possible.*ACLs: 1 to add.*Nothing was changed`)
		c.run("restore --execute --replicas 3", 0, `restored.*ACLs: 1 added`)
		c.run("restore --execute", 0, `exists`)
		c.run("config show topic t", 0, `^CONFIG[^\n]*\nretention.ms +3600000000[^\n]*\nsegment.ms +86400000[^\n]*\n<nil>`)
		c.run("config show group q", 0, `20000`)
		c.run("quota list", 0, `777`)
		c.wantCommitted("behind", 1)
		c.wantCommitted("inside", 2)
		c.wantCommitted("ahead", 6)
		if got := c.NewClient(kgo.ShareGroup("q"), kgo.ConsumeTopics("t")).PollFetches(c.Ctx).Records(); len(got) != 1 || got[0].Offset != 4 || got[0].ProducerID != -1 {
			t.Errorf("the queue delivers %v", got)
		}
		c.write(c.Client, "d")
		c.Restart(c.LeaderOf("t", 0))
		c.want("t", "1 1:b 4:c 6:d 7")

		c.user, c.folder = "app", t.TempDir() // the login is restored, and ALTER is not enough
		c.run("backup", 1, `CLUSTER_AUTHORIZATION_FAILED.*--no-secrets`)
		if err := c.sendRestored(saved.AppendEmpty(nil, 7, 8)); !errors.Is(err, kerr.ClusterAuthorizationFailed) {
			t.Errorf("batches without CLUSTER_ACTION: %v", err)
		}
	})
}

func (c *backedUp) sendRestored(batches []byte) error {
	cl, err := dial.Connection{Brokers: c.Addrs(), Dialer: c.dialer()}.Open()
	c.Must(err)
	defer cl.Close()
	found, err := admin.FindTopics(c.Ctx, cl, "t")
	c.Must(err)
	req, p := kmsg.NewPtrProduceRequest(), kmsg.ProduceRequestTopicPartition{}
	extensions.RestoredBatchesTag.Set(&p.UnknownTags, batches)
	req.Topics = []kmsg.ProduceRequestTopic{{TopicID: found["t"].TopicID, Partitions: []kmsg.ProduceRequestTopicPartition{p}}}
	resp, err := req.RequestWith(c.Ctx, cl.Broker(c.LeaderOf("t", 0)))
	c.Must(err)
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

func TestBackupBatchesMustContinueAClosedLog(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT("max.message.bytes", "0")
		o.Nodes = 2
		c := startBackedUp(t, t.TempDir(), o)
		const far = 10_000_000_000
		first, damaged := saved.AppendEmpty(nil, 0, 5), saved.AppendEmpty(nil, 5, 6)
		damaged[30]++
		b := batch.NewBuilder(batch.Options{BaseOffset: 5, Producer: &batch.Producer{ID: 1}})
		b.Append(1, nil, nil, nil)
		ofProducer, err := b.Bytes()
		c.Must(err)
		for i, step := range []struct {
			batches []byte
			want    error
		}{
			{first, nil}, {first, nil}, {nil, kerr.InvalidRecord}, {first[:40], kerr.InvalidRecord}, {damaged, kerr.InvalidRecord}, {ofProducer, kerr.InvalidRecord},
			{saved.AppendEmpty(nil, 6, 7), kerr.OffsetOutOfRange}, {saved.AppendEmpty(nil, 4, 7), kerr.OffsetOutOfRange},
			{saved.AppendEmpty(slices.Clone(first), 6, 7), kerr.InvalidRecord}, {saved.AppendEmpty(slices.Clone(first), 5, far), nil},
		} {
			if err := c.sendRestored(step.batches); !errors.Is(err, step.want) {
				t.Errorf("step %d: %v, want %v", i, err, step.want)
			}
		}
		c.run("config unset topic t max.message.bytes", 0, ``)
		c.Until("the open topic refuses a late request", func() bool { return errors.Is(c.sendRestored(first), kerr.InvalidRecord) })
		c.write(c.Client, "a")
		c.deleteBefore(far)
		c.run("backup --execute", 0, ``)
		c.run("restore t --as u --execute", 0, ``)
		c.Kill(1, 2)
		c.Restart(1, 2)
		c.want("u", "10000000000 10000000000:a 10000000001")
	})
}

func TestBackupWaitsForOpenTransactions(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopicT())
		c.write(c.Client, "a")
		open := c.begin("x", "b")
		c.write(c.Client, "c")
		c.run("backup --execute --wait 1s", 1, `incomplete.*from offset 1 on: a transaction is still open`)
		c.run("restore t --as u --execute", 1, `restored.*from offset 1 on`)
		c.want("u", "0 0:a 1")
		time.AfterFunc(5*time.Second, func() { _ = open.EndTransaction(c.Ctx, kgo.TryCommit) })
		c.run("backup t --execute", 0, `waiting for the end`)
		c.run("restore t --as v --execute", 0, ``)
		c.want("v", "0 0:a 1:b 2:c 4") // the run has also read the marker
	})
}

func TestBackupNeverJoinsTwoLogs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopicT())
		c.write(c.Client, "a")
		c.Restart(1)
		c.write(c.Client, "lost")
		c.run("backup --execute", 0, ``)
		c.PowerOff(1)
		c.Restart(1)
		c.write(c.NewClient(), "b c")
		c.run("restore t --execute", 1, `deleted or lost some records`)
		c.run("backup --execute", 0, `no longer has the records`)
		c.write(c.NewClient(), "d e")
		c.deleteBefore(4)
		c.run("backup --execute", 0, `deleted before they could be copied`)
		_, err := c.Admin.DeleteTopic(c.Ctx, "t")
		c.Must(err)
		c.CreateTopic("t", nil, []int32{1})
		c.write(c.NewClient(), "f")
		c.run("restore t --execute", 1, `another topic of this name`)
		c.run("backup --execute", 0, `another topic than`)
		_, err = c.Admin.DeleteTopic(c.Ctx, "t")
		c.Must(err)
		c.run("backup --execute", 0, ``)
		c.run("restore t --execute", 0, `This is run 4-`)
		for i, want := range []string{"0 0:a 1:lost 2", "0 0:a 1:b 2:c 3", "4 4:e 5", "0 0:f 1"} {
			c.run(fmt.Sprintf("restore t --run %d --as r%[1]d --execute", i+1), 0, `restored`)
			c.want(fmt.Sprint("r", i+1), want)
		}
	})
}

func TestBackupRevivesNoDeletedKey(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT("cleanup.policy", "compact", "min.cleanable.dirty.ratio", "0", "segment.ms", "1", "delete.retention.ms", "1")
		o.Properties = map[string]string{"log.cleaner.backoff.ms": "100"}
		c := startBackedUp(t, t.TempDir(), o)
		c.write(c.Client, "a b")
		c.run("backup --execute", 0, ``)
		c.write(c.Client, "a-")
		c.Until("the tombstone is removed", func() bool { c.write(c.Client, "z"); return !strings.Contains(c.content("t"), " 2:") })
		c.run("backup --execute", 0, `removed tombstones`)
		c.run("restore t --as u --execute", 0, ``)
		c.run("config show topic u", 0, `compact`)
		if got := c.content("u"); !strings.HasPrefix(got, "0 1:b ") {
			t.Error(got)
		}
	})
}

func TestBackupKeepsExpiredRecords(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withoutRetentionChecks(withTopicT("retention.ms", "3600000")))
		rig.ProduceAt(c.Ctx, t, c.Client, "t", time.Now().Add(-2*time.Hour).UnixMilli(), time.Now().UnixMilli())
		c.run("backup --execute", 0, ``)
		c.run("restore t --as u --execute", 0, `gregor config set topic u retention.ms=3600000`)
		c.run("config show topic u", 0, `retention.ms +-1`)
	})
}

func TestBackupWithDamagedObjects(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopicT())
		for _, word := range []string{"a" + strings.Repeat(" "+strings.Repeat("x", 600_000), 2), "b", "c"} { // the first run fills a request
			c.write(c.Client, word)
			c.run("backup --execute", 0, ``)
		}
		whole, file := c.content("t"), c.files("topics/*/*.pack")[1]
		intact, err := os.ReadFile(file)
		c.Must(err)
		damaged := slices.Clone(intact)
		damaged[batch.HeaderSize+2]++
		c.Must(os.WriteFile(file, damaged, 0o600))
		c.run("restore t --as u --deep", 1, `failed.*checksum`)
		c.run("restore t --as u --execute", 1, `failed.*refuses producers.*--skip-damaged`)
		if err := c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "u"}).FirstErr(); !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("a producer of the unfinished topic: %v", err)
		}
		c.run("restore t --as u --run 1 --execute", 1, `part of another run`)
		c.run("restore t --as v --execute --skip-damaged", 1, `restored.*offsets 3-3 are left out`)
		c.want("v", strings.Replace(whole, " 3:b", "", 1))
		c.run("restore t --as x --deep --skip-damaged", 1, `possible.*will be left out`)
		c.run("restore t --as v --execute --skip-damaged", 1, `exists.*3-3 were left out`)
		c.Must(os.WriteFile(file, intact, 0o600))
		c.Restart(1)
		c.run("restore t --as v --execute", 1, `exists.*3-3 were left out`)
		c.run("config set topic v max.message.bytes=0 cleanup.policy=delete retention.ms=-1 retention.bytes=-1", 0, ``) // as if it was interrupted
		c.run("restore t --as v --execute", 1, `restored.*3-3 were left out`)
		c.run("restore t --as u --execute", 0, `restored`)
		c.want("u", whole)

		c.Must(os.Remove(file))
		c.run("restore t --as w", 1, `does not exist`)
		c.Must(os.Truncate(c.files("runs/3-*")[0], 100))
		c.run("restore t --as w", 1, `damaged; --run`)
		c.run("backup t --execute", 0, `is not used.*earlier runs are damaged`)
		c.run("restore t --as w --execute", 0, ``)
		c.want("w", whole)
	})
}

func TestBackupAfterAnInterruptionAndTwiceAtOnce(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopicT())
		c.write(c.Client, "a")
		c.CreateTopic("waits", nil, []int32{1})
		open := c.begin("x", "")
		c.Must(open.ProduceSync(c.Ctx, &kgo.Record{Topic: "waits"}).FirstErr())
		ctx, cancel := context.WithCancel(c.Ctx)
		var running sync.WaitGroup
		running.Go(func() { _, _ = c.try(ctx, "backup --execute") })
		c.Until("t is copied", func() bool { return len(c.files("topics/t-*/*.pack")) > 0 })
		time.Sleep(time.Second) // the upload checks its last object
		cancel()
		running.Wait()
		c.run("restore", 1, `no finished run`)
		c.Must(open.EndTransaction(c.Ctx, kgo.TryAbort))
		c.run("backup --execute", 0, `\nt +1 +0 +0 B `)
		c.write(c.Client, "b")
		for range 2 {
			running.Go(func() { _, _ = c.try(c.Ctx, "backup --execute") })
		}
		running.Wait()
		for i, file := range c.files("runs/*")[1:3] {
			c.run(fmt.Sprint("restore t --execute --run ", strings.TrimSuffix(filepath.Base(file), ".json.gz"), " --as r", i), 0, ``)
			c.want(fmt.Sprint("r", i), "0 0:a 1:b 2")
		}
	})
}

func TestBackupOfAGroupThatHasMembersAtTheRestore(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopicT())
		c.write(c.Client, "a b")
		c.Must(c.Admin.CommitAllOffsets(c.Ctx, "g", offsetInT(1)))
		c.run("backup --execute", 0, ``)
		member := c.NewClient(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
		c.Must(member.PollFetches(c.Ctx).Err())
		_, err := c.Admin.DeleteTopic(c.Ctx, "t")
		c.Must(err)
		c.run("restore t --execute", 1, `group g: it has members`)
		member.Close()
		c.run("restore t --execute", 0, `restored`)
		c.wantCommitted("g", 1)
	})
}

func TestBackupGivesAnUndeletedTopicItsGroups(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT()
		o.Properties = map[string]string{"gregor.topic.undelete.ms": "3600000"}
		c := startBackedUp(t, t.TempDir(), o)
		c.write(c.Client, "a b")
		c.Must(c.Admin.CommitAllOffsets(c.Ctx, "g", offsetInT(1)))
		c.Must(c.Admin.CommitAllOffsets(c.Ctx, "moved", offsetInT(1)))
		c.Must(share.SetStarts(c.Ctx, c.Client, "q", []share.Start{{Topic: "t", Start: 1}}))
		c.run("backup --execute", 0, ``)
		c.write(c.Client, "c")
		c.run("share delete q --execute", 0, ``)
		c.run("topic delete t", 0, ``)
		c.run("restore t", 0, `gregor topic undelete t`)
		c.run("topic undelete t --execute", 0, ``)
		c.wantCommitted("g", 1)
		_, err := c.Admin.DeleteGroup(c.Ctx, "g")
		c.Must(err)
		c.Must(c.Admin.CommitAllOffsets(c.Ctx, "moved", offsetInT(3)))
		c.run("restore t", 0, `exists.*offsets of 2 groups`)
		c.run("restore t --execute", 0, `exists.*offsets of 2 groups`)
		c.wantCommitted("g", 1)
		c.wantCommitted("moved", 3)
		if got := c.NewClient(kgo.ShareGroup("q"), kgo.ConsumeTopics("t")).PollFetches(c.Ctx).Records(); len(got) == 0 || got[0].Offset != 1 {
			t.Errorf("the queue delivers %v", got)
		}
	})
}

func TestBackupRewindsAGroupThatHasReadDroppedRecords(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), withTopicT())
		c.write(c.Client, "a")
		c.Restart(1)
		c.write(c.Client, "b c d")
		c.Must(c.Admin.CommitAllOffsets(c.Ctx, "g", kadm.Offsets{"t": {0: {Topic: "t", At: 3, LeaderEpoch: 0}}})) // epoch 0 ends at offset 1
		c.run("backup --execute", 0, ``)
		fresh := startBackedUp(t, c.folder, rig.Options{})
		fresh.run("restore --execute", 0, ``)
		fresh.wantCommitted("g", 1)
	})
}

func TestBackupWithTooFewRights(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		o := withTopicT()
		o.Users = []rig.User{{Name: "admin", Password: "secret", Super: true}, {Name: "some", Password: "secret"}, {Name: "most", Password: "secret"}, {Name: "all", Password: "secret"}}
		o.ACLs = []rig.ACL{{User: "*", Operation: "all", Resource: "cluster"}, {User: "some", Operation: "all", Resource: "topic", Name: "t"},
			{User: "most", Operation: "all", Resource: "topic", Name: "*"}, {User: "most", Operation: "all", Resource: "topic", Name: "t", Deny: true},
			{User: "all", Operation: "all", Resource: "topic", Name: "*"}, {User: "all", Operation: "ClusterAction", Resource: "cluster", Deny: true}}
		c := startBackedUp(t, t.TempDir(), o)
		c.write(c.Client, "a")
		for _, c.user = range []string{"most", "some"} {
			c.run("backup --execute", 1, `may not describe`)
		}
		c.run("backup t --execute", 0, ``)
		c.user = "all"
		c.run("backup --no-secrets --execute", 0, ``)
		c.run("restore t --as u --execute", 1, `CLUSTER_AUTHORIZATION_FAILED`)
		c.run("topic describe u", 1, ``)
	})
}

func TestBackupOfManyPartitionsWithoutALeaderEnds(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, t.TempDir(), rig.Options{Nodes: 3})
		c.CreateTopic("t", nil, slices.Repeat([][]int32{{3}}, 40)...)
		c.Stop(3)
		c.run("backup --execute --wait 1s", 1, `35 more partitions`)
	})
}

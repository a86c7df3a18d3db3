package integration

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/cli"
)

// topicCommand runs gregor topic against broker 1, and checks that its output and error match a pattern.
func topicCommand(r *rig.Rig, line string, succeeds bool, pattern string) string {
	r.T.Helper()
	var out rig.Output
	err := executeInto(r, cli.TopicCommand(), &out, strings.Fields(line)...)
	text := fmt.Sprintln(out.String(), err)
	if (err == nil) != succeeds || !regexp.MustCompile(pattern).MatchString(text) {
		r.T.Fatalf("gregor topic %s: want success=%v and %q:\n%s", line, succeeds, pattern, text)
	}
	return text
}

// executeInto runs a command against broker 1.
func executeInto(r *rig.Rig, cmd *cobra.Command, out io.Writer, args ...string) error {
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs(args)
	cmd.SetOut(out)
	cmd.SetErr(out)
	return cmd.ExecuteContext(cli.WithConnection(r.Ctx, dial.Connection{Brokers: []string{r.Addr(1)}, Dialer: &conn.Dialer{Timeout: time.Minute, Connect: r.Dial}}))
}

type undeleteCluster struct{ *rig.Rig }

func startUndelete(t *testing.T, o rig.Options, properties ...string) undeleteCluster {
	o.Properties = rig.WithDefaults(rig.WithDefaults(nil, properties...), "auto.create.topics.enable", "false", "min.insync.replicas", "1")
	return undeleteCluster{rig.Start(t, o, kgo.RecordPartitioner(kgo.ManualPartitioner()))}
}

func (c undeleteCluster) run(line, pattern string) string {
	c.T.Helper()
	return topicCommand(c.Rig, line, true, pattern)
}

func (c undeleteCluster) refused(line, pattern string) {
	c.T.Helper()
	topicCommand(c.Rig, line, false, pattern)
}

// write appends one record for each letter to partition 0.
func (c undeleteCluster) write(name, letters string) {
	c.T.Helper()
	cl := c.NewClient()
	defer cl.Close()
	for _, letter := range []byte(letters) {
		c.Must(cl.ProduceSync(c.Ctx, &kgo.Record{Topic: name, Value: []byte{letter}}).FirstErr())
	}
}

// expect appends "!", and compares the committed records up to it with a text such as "0a 1b 2!".
func (c undeleteCluster) expect(name, want string) {
	c.T.Helper()
	c.write(name, "!")
	cl := c.NewClient(kgo.ConsumeTopics(name), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer cl.Close()
	got := ""
	for strings.Count(got, "!") < strings.Count(want, "!") {
		fetches := cl.PollFetches(c.Ctx)
		c.Must(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { got += fmt.Sprintf(" %d%s", r.Offset, r.Value) })
	}
	if got != " "+want {
		c.T.Fatalf("%s has%s, want %s", name, got, want)
	}
}

// awaitFolders waits until a node has n folders with a suffix.
func (c undeleteCluster) awaitFolders(id int, suffix string, n int) {
	c.T.Helper()
	c.Await(func() error {
		var names []string
		err := c.WithFiles(rig.Disk{Node: id}, func(fsys vfs.FS, dir string) error {
			list, err := fsys.ReadDir(dir)
			for _, e := range list {
				if strings.HasSuffix(e.Name, suffix) {
					names = append(names, e.Name)
				}
			}
			return err
		})
		if len(names) != n {
			return fmt.Errorf("node %d has %v, want %d folders that end in %s (%v)", id, names, n, suffix, err)
		}
		return err
	})
}

func TestUndeleteAfterRestarts(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startUndelete(t, rig.Options{LogDirs: 2})
		id := ids.TopicID(c.CreateTopic("t", map[string]string{"retention.ms": "123456789"}, []int32{1}, []int32{1}))
		c.write("t", "abc")
		_, err := c.Admin.DeleteRecords(c.Ctx, kadm.Offsets{"t": {0: {Topic: "t", At: 1}}})
		c.Must(err)
		c.Restart(1) // the log is not open at the deletion
		want := "1b 2c"
		for i, end := range []func(...int){c.Stop, c.Kill} {
			c.run("delete t", "deleted")
			c.run("undelete t", "still deleted")
			end(1)
			c.Restart(1)
			c.run("list --deleted", `t +`+id.String()+` +2 `)
			c.run("undelete t --execute", "t: undeleted")
			c.PowerOff(1)
			c.Restart(1)
			c.run("undelete t --execute", "^t: undeleted")
			want += fmt.Sprintf(" %d!", 3+i)
			c.expect("t", want)
		}
		c.run("describe t", `(?s)`+id.String()+`.*retention.ms +123456789`)
		c.run("list --deleted", `UNTIL\n <nil>`)
	})
}

func TestUndeleteOfTwoTopicsWithOneName(t *testing.T) {
	for _, absence := range []string{"none", "stopped", "isolated", "stopped, snapshot", "isolated, snapshot"} {
		t.Run(absence, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				var properties []string
				if strings.HasSuffix(absence, "snapshot") {
					properties = []string{"metadata.log.max.record.bytes.between.snapshots", "500", "metadata.max.retention.bytes", "1", "metadata.log.segment.ms", "1000"}
				}
				c := startUndelete(t, rig.Options{Nodes: 2, Controllers: 1, LogDirs: 2}, properties...)
				first := ids.TopicID(c.CreateTopic("t", nil, []int32{1, 2}))
				c.CreateTopic("same", nil, []int32{1, 2})
				c.write("t", "ab")
				c.write("same", "s")
				if strings.HasPrefix(absence, "stopped") {
					c.Stop(2)
				} else if absence != "none" {
					c.Must(c.Isolate(2))
					time.Sleep(20 * time.Second)
					c.ClientOptions = append(c.ClientOptions, kgo.SeedBrokers(c.Addr(1)))
					c.Client = c.NewClient()
				}
				c.run("delete t same", "")
				c.CreateTopic("t", nil, []int32{1, 2})
				c.write("t", "xyz")
				c.refused("undelete t", "--as")
				c.run("delete t", "")
				c.refused("undelete t", "2 deleted topics")
				c.run("undelete t --as old --execute --id "+first.String(), "old: undeleted")
				c.run("undelete t --execute", "t: undeleted")
				c.run("undelete same --execute", "undeleted")
				if properties != nil {
					time.Sleep(65 * time.Second)
				}
				if c.Must(c.Heal()); strings.HasPrefix(absence, "stopped") {
					c.Restart(2)
				}
				c.Must(c.WaitInSync(c.Ctx))
				if properties != nil && c.Logs.FilterMessage("Loaded a metadata snapshot").FilterField(zap.Int("topics", 3)).Len() == 0 {
					t.Error("broker 2 has fetched no snapshot")
				}
				c.Restart(2) // it replays the deletions
				c.Must(c.WaitInSync(c.Ctx))
				c.Stop(1)
				c.ClientOptions = append(c.ClientOptions, kgo.SeedBrokers(c.Addr(2)))
				c.expect("old", "0a 1b 2!")
				c.expect("t", "0x 1y 2z 3!")
				c.expect("same", "0s 1!")
				c.awaitFolders(2, "-delete", 0)
				c.awaitFolders(2, "-stray", 0)
				if c.Logged("nclean") > 0 {
					t.Error("an election counts as unclean")
				}
			})
		})
	}
}

func TestUndeleteNeverFromAShorterReplica(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startUndelete(t, rig.Options{Nodes: 2, Controllers: 1})
		names := []string{"waits", "loses", "raced"}
		for _, name := range names {
			c.CreateTopic(name, nil, []int32{1, 2})
			c.write(name, "a")
		}
		c.Stop(1)
		for _, name := range names {
			c.write(name, "b")
		}
		c.Stop(2)
		c.Restart(1)
		c.run("delete waits loses raced", "")
		c.refused("undelete waits --execute", "broker 2 does not answer.*--accept-loss")
		c.run("undelete loses --execute --accept-loss", "partition 0 may be missing records")
		c.expect("loses", "0a 1!")
		c.Restart(2)
		c.run("undelete waits --execute", `0 +2 +0 +2 `)
		c.expect("waits", "0a 1b 2!")

		// The only complete log is given up between the plan and its execution.
		plan, err := topic.PlanUndelete(c.Ctx, c.Client, "raced", topic.UndeleteOptions{})
		c.Must(err)
		c.Must(c.SetDiskFault(rig.Disk{Node: 2, LogDir: 1}, faultdisk.Fault{Full: true}))
		c.Until("the log is given up", func() bool { return c.Logged("are removed early") > 0 })
		c.Must(c.SetDiskFault(rig.Disk{Node: 2, LogDir: 1}, faultdisk.Fault{}))
		c.awaitFolders(2, "-delete", 0)
		c.refused("undelete raced", "broker 2 has no log")
		ctx, cancel := context.WithTimeout(c.Ctx, 20*time.Second)
		defer cancel()
		if err := plan.Execute(ctx, c.Client, false); !strings.Contains(fmt.Sprint(err), "not all its partitions have a leader") {
			t.Fatal(err)
		}
		_, err = c.Admin.ElectLeaders(c.Ctx, kadm.ElectLiveReplica, kadm.TopicsSet{"raced": {0: {}}})
		c.Must(err)
		c.expect("raced", "0a 1!")
	})
}

func TestUndeleteWaitsForASlowRecovery(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startUndelete(t, rig.Options{})
		c.CreateTopic("t", nil, []int32{1})
		c.write("t", "a")
		c.run("delete t", "")
		c.awaitFolders(1, "-delete", 1)
		c.Must(c.SetDiskFault(rig.Disk{Node: 1, LogDir: 1}, faultdisk.Fault{Delay: 2 * time.Second}))
		began := time.Now()
		if c.run("undelete t", `0 +1 +0 +1 `); time.Since(began) < 20*time.Second {
			t.Errorf("the recovery took only %v, so no request has timed out", time.Since(began))
		}
		c.Must(c.SetDiskFault(rig.Disk{Node: 1, LogDir: 1}, faultdisk.Fault{}))
	})
}

func TestUndeleteNoticesAPowerCut(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startUndelete(t, rig.Options{})
		c.CreateTopic("t", nil, []int32{1})
		c.write("t", "a")
		c.Restart(1)
		c.write("t", "b")
		c.run("delete t", "")
		c.awaitFolders(1, "-delete", 1)
		c.PowerOff(1)
		c.Restart(1)
		c.refused("undelete t --execute", "broker 1 has lost a part")
		c.run("undelete t --execute --accept-loss", "undeleted")
		c.expect("t", "0a 1!")
	})
}

func TestUndeleteEndsWithPurgeOrTime(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startUndelete(t, rig.Options{Nodes: 2, Controllers: 1}, "gregor.topic.undelete.ms", "90000", "log.segment.delete.delay.ms", "0")
		for _, name := range []string{"now", "later", "expires"} {
			c.CreateTopic(name, nil, []int32{1, 2})
			c.write(name, "a")
		}
		c.CreateTopic("protected", map[string]string{"gregor.deletion.protection": "true"}, []int32{1})
		c.refused("delete protected", "POLICY_VIOLATION.*gregor.deletion.protection=false")
		c.refused("delete protected --purge --execute", "POLICY_VIOLATION")
		c.run("delete later expires --execute", "")
		c.Stop(2)
		c.run("delete now later --purge --execute", "later: deleted")
		c.refused("delete later --purge --execute", "UNKNOWN_TOPIC")
		c.refused("undelete now", "no deleted topic has this name")
		c.Restart(2, 3)
		c.awaitFolders(1, "-delete", 1)
		c.awaitFolders(2, "-delete", 1)
		c.run("undelete expires", `0 +1,2 +0 +1 `)
		c.awaitFolders(1, "-delete", 0)
		c.awaitFolders(2, "-delete", 0)
		c.awaitFolders(2, "-stray", 0)
		c.refused("undelete expires", "no deleted topic has this name")
	})
}

func TestUndeleteEndsOpenTransactions(t *testing.T) {
	for name, versions := range map[string]*kversion.Versions{"version 2": kversion.Stable(), "version 1": kversion.V3_7_0()} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startUndelete(t, rig.Options{Nodes: 3})
				// Broker 2 stops below. franz-go fails, or retries without a pause, if AddPartitionsToTxn finds its coordinator gone.
				c.CreateTopic(ids.TransactionsTopic, map[string]string{"cleanup.policy": "compact"}, []int32{1, 3})
				c.CreateTopic("t", nil, []int32{2, 1, 3})
				begin := func(cl *kgo.Client, value string) *kgo.Client {
					if cl == nil {
						cl = c.NewClient(kgo.TransactionalID(value), kgo.TransactionTimeout(20*time.Second), kgo.MaxVersions(versions))
					}
					c.Must(cl.BeginTransaction())
					c.Must(cl.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Value: []byte(value)}).FirstErr())
					return cl
				}
				commits, aborts := begin(nil, "c"), begin(nil, "a")
				begin(nil, "hangs")
				c.run("delete t", "")
				c.run("undelete t", `(?s)open\n.*open\n.*open\n`)
				c.Must(commits.EndTransaction(c.Ctx, kgo.TryCommit))
				c.Must(aborts.EndTransaction(c.Ctx, kgo.TryAbort))
				c.run("undelete t --execute", `(?s)Waiting.*committed`)
				c.Must(c.WaitInSync(c.Ctx))
				c.Stop(2)
				c.Must(begin(aborts, "n").EndTransaction(c.Ctx, kgo.TryCommit))
				time.Sleep(time.Second) // for the marker
				c.expect("t", "0c 6n 8!")

				// Without an epoch for each transaction, an abort cannot be told from the commit just before it.
				begin(aborts, "x")
				c.run("delete t", "")
				c.run("undelete t", `open\n`)
				c.Must(aborts.EndTransaction(c.Ctx, kgo.TryAbort))
				if name == "version 1" {
					c.refused("undelete t --execute", "may be committed in other partitions")
					c.run("undelete t --execute --accept-loss", "unknown")
				}
				c.run("undelete t --execute", "undeleted")
				c.expect("t", "0c 6n 8! 11!")
			})
		})
	}
}

func TestUndeleteOfATieredTopic(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1, "gregor.topic.undelete.ms", "30000")
		u := undeleteCluster{&c.Rig}
		c.create("t", []int32{1})
		c.produce("t", 2*segmentRecords+1)
		c.awaitOffset("t", localStart, 8)
		u.run("delete t --execute", "")
		u.refused("delete "+ids.RemoteMetadataTopic, "--purge")
		c.Restart(1)
		time.Sleep(5 * time.Second) // 100 rounds of the tasks
		u.refused("undelete t --as other", "returns only as 't'.*--replace")
		c.CreateTopic("t", nil, []int32{1})
		u.write("t", "x")
		u.run("undelete t --replace --execute", `0 +1 +0 +9 `)
		c.produce("t", segmentRecords)
		c.awaitOffset("t", localStart, 12)
		c.Restart(1)
		c.expectRecords("t", 0)
		u.run("delete t --execute", "")
		c.Restart(1)
		c.awaitSegments("t", 3)
		c.awaitSegments("t", 0)
		if c.Logged("remote segments of a topic are kept") > 0 {
			t.Error("a topic that waits counts as lost")
		}
	})
}

func TestUndeleteKeepsTheStateOfAQueue(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOnce(t, onceOptions{version: 6, jobs: 10})
		c.take("a", 0, "0-5")
		x := c.begin("0-4")
		c.Must(x.claim())
		topicCommand(c.Rig, "delete jobs", true, "")
		x.end(true)
		x.awaitMarkers()
		c.Restart(1)
		time.Sleep(5 * time.Second)
		topicCommand(c.Rig, "undelete jobs --execute", true, "")
		c.awaitStart(5)
		c.take("b", 0, "5-9")
	})
}

func TestUndeleteNeedsTheRightToAlterTheCluster(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "audit.log")
		srv := rig.StartNode(t, map[string]string{"gregor.audit.log.file": file,
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true"})
		run := func(line string) error {
			_, err := rig.Command(t, cli.TopicCommand(), srv.Addr(), strings.Fields(line)...)
			return err
		}
		for _, line := range []string{"create t", "delete t", "undelete t --execute", "delete t"} {
			rig.Must(t, run(line))
		}
		rig.AwaitFile(t, file, `"record":"DeletedTopic"`)
		rig.Must(t, run("create t"))
		_, err := rig.AdminOf(t, srv).CreateACLs(rig.Context(t), kadm.NewACLs().Clusters().Topics("t").
			ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDescribe, kadm.OpCreate, kadm.OpAlter).Allow("User:ANONYMOUS").AllowHosts())
		rig.Must(t, err)
		if err := run("undelete t --replace --execute"); !strings.Contains(fmt.Sprint(err), "the right to delete it") {
			t.Fatal(err)
		}
		_, err = rig.AdminOf(t, srv).CreateACLs(rig.Context(t),
			kadm.NewACLs().Clusters().ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAlter).Deny("User:ANONYMOUS").DenyHosts())
		rig.Must(t, err)
		rig.Must(t, run("list --deleted"))
		if err := run("undelete t --execute"); !strings.Contains(fmt.Sprint(err), "CLUSTER_AUTHORIZATION_FAILED") {
			t.Fatal(err)
		}
	})
}

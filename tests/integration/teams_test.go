//go:build synctests

package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/careless"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/admin/lag"
	"github.com/gregorbroker/gregor/tools/cli"
)

// teams is a cluster on which the users red and blue may use the names with their prefix. The user watcher may only
// describe those of red. None of them has a permission on the cluster.
type teams struct {
	*rig.Rig
	auditLogs []string // of the brokers
}

func startTeams(t *testing.T, topics ...string) teams {
	files := []string{filepath.Join(t.TempDir(), "audit.log"), filepath.Join(t.TempDir(), "audit.log")}
	o := rig.Options{Nodes: 2, Controllers: 1,
		NodeProperties: map[int]map[string]string{1: {"gregor.audit.log.file": files[0]}, 2: {"gregor.audit.log.file": files[1]}},
		Users:          []rig.User{{Name: "admin", Password: "secret", Super: true}}}
	for user, grant := range map[string]struct{ prefix, operations string }{
		"red": {"red", "Read Write"}, "blue": {"blue", "Read Write"}, "watcher": {"red", "Describe"}} {
		o.Users = append(o.Users, rig.User{Name: user, Password: "secret"})
		for op := range strings.FieldsSeq(grant.operations) {
			o.ACLs = append(o.ACLs, rig.ACL{User: user, Operation: op, Resource: "Topic", Name: grant.prefix, Prefixed: true})
			if op != "Write" {
				o.ACLs = append(o.ACLs, rig.ACL{User: user, Operation: op, Resource: "Group", Name: grant.prefix, Prefixed: true})
			}
		}
	}
	c := teams{rig.Start(t, o, kgo.SASL(rig.Scram256("admin", "secret"))), files}
	c.Ctx = t.Context()
	for _, name := range topics {
		c.CreateTopic(name, nil, []int32{1, 2})
	}
	return c
}

func (c teams) clientOf(user string, more ...kgo.Opt) *kgo.Client {
	all := c.ClientOptions
	defer func() { c.ClientOptions = all }()
	c.ClientOptions = nil // a client tries only its first mechanism
	return c.NewClient(append(more, kgo.SASL(rig.Scram256(user, "secret")))...)
}

func (c teams) try(user, line string) (string, error) {
	root := &cobra.Command{}
	root.AddCommand(cli.TopCommand(), cli.QuotaCommand(), cli.TopicCommand(), cli.DoctorCommand(), cli.GroupCommand(), cli.ShareCommand())
	login := &conn.Security{Login: rig.ScramLogin(user, "secret").LogIn}
	dialer := &conn.Dialer{Timeout: time.Minute, Connect: c.Dial, Security: login}
	return rig.CommandWith(c.T, dial.Connection{Brokers: c.Addrs(), Dialer: dialer}, root, strings.Fields(line)...)
}

// run expects a command to succeed with an output that matches, and that tells red and watcher nothing about blue.
func (c teams) run(user, line, want string) string {
	c.T.Helper()
	out, err := c.try(user, line)
	leaks := user != "admin" && user != "blue" && strings.Contains(out, "blue")
	if err != nil || leaks || !regexp.MustCompile(want).MatchString(out) {
		c.T.Errorf("%s runs %s: want %s, got %v:\n%s", user, line, want, err, out)
	}
	return out
}

func (c teams) write(cl *kgo.Client, topic string, n int) {
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic}
	}
	c.Must(cl.ProduceSync(c.Ctx, records...).FirstErr())
}

func (c teams) commit(group, topic string, offset int64) {
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	c.Must(kadm.NewClient(c.Client).CommitAllOffsets(c.Ctx, group, offsets))
}

// wantNoDenials waits for a denial of blue on each broker, so that the logs have all earlier ones.
func (c teams) wantNoDenials(users ...string) {
	c.T.Helper()
	if _, err := c.try("blue", "quota list --user red"); err == nil {
		c.T.Error("blue may list the quotas of red")
	}
	blue := c.clientOf("blue")
	for i, file := range c.auditLogs {
		if _, err := admin.DescribeLogDirs(c.Ctx, blue.Broker(i+1), nil); err == nil {
			c.T.Error("blue may describe the directories")
		}
		rig.Until(c.T, "the denial", func() bool { return slices.Contains(denialsOf(c.T, file, "blue"), "DESCRIBE CLUSTER:kafka-cluster") })
		for _, user := range users {
			if denials := denialsOf(c.T, file, user); len(denials) > 0 {
				c.T.Errorf("broker %d has denied %s %v", i+1, user, denials)
			}
		}
	}
}

func TestTeamSeesOnlyItsOwnClientsQuotasSizesAndGroups(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTeams(t, "red-orders", "blue-orders")
		for _, quota := range []string{
			"--default-user producer_byte_rate=1MB consumer_byte_rate=2MB",
			"--user red producer_byte_rate=3MB",
			"--user red --client-id nightly producer_byte_rate=4MB",
			"--user blue producer_byte_rate=5MB",
			"--client-id app request_percentage=60 consumer_byte_rate=7MB",
			"--client-id blue-app request_percentage=80",
			"--default-ip connection_creation_rate=9000",
			"--ip 127.0.0.99 connection_creation_rate=10",
		} {
			c.run("admin", "quota set "+quota, "set")
		}
		red, blue := c.clientOf("red", kgo.ClientID("app")), c.clientOf("blue", kgo.ClientID("app"))
		for offset := range int64(2) {
			c.write(red, "red-orders", 2)
			c.write(blue, "blue-orders", 200)
			for _, group := range []string{"red-billing", "blue-billing"} {
				c.commit(group, "red-orders", offset)
				c.commit(group, "blue-orders", offset)
			}
			time.Sleep(time.Second)
		}

		c.run("admin", "top --by topic,user", `(?s)blue-orders +blue .*red-orders +red `)
		c.run("red", "top", `(?s)only the clients of your own user.*\nred +app `)
		c.run("red", "top --by topic,user", `SOFTWARE\nred-orders +red .*\n$`)
		c.run("red", "top --user blue", `SOFTWARE\n$`)
		c.run("watcher", "top --client-id app", `SOFTWARE\n$`)
		sum := c.run("admin", "top --by client-id --user red --topic * -o json", `"clientId":"app"`)
		c.run("red", "top --by client-id --topic * -o json", regexp.QuoteMeta(sum)+"$") // without blue's use of that client id

		c.run("red", "quota list", `LIMIT\n`+
			`- +- +\(default\) +connection_creation_rate +9000/s\n`+
			`\(default\) +- +- +consumer_byte_rate +2 MB/s\n`+
			`red +- +- +producer_byte_rate +3 MB/s\n`+
			`- +app +- +request_percentage +60%\n`+
			`red +nightly +- +producer_byte_rate +4 MB/s\n$`)
		if out := c.run("watcher", "quota list --user watcher", `\(default\) .* producer_byte_rate +1 MB/s`); strings.Contains(out, "60%") {
			t.Errorf("watcher sees the quota of a client id that only others use:\n%s", out)
		}
		c.run("admin", "quota list", `blue-app`)

		size := regexp.MustCompile(`red-orders .* ([1-9]\d* B)\n`).FindStringSubmatch(c.run("admin", "topic list", `red-orders .* [1-9]\d* B\n`))
		c.run("watcher", "topic list", `SIZE\nred-orders .* `+size[1]+`\n$`)

		time.Sleep(time.Minute)
		c.run("admin", "doctor --accept settings-differ", `group blue-billing: it makes no progress`)
		for _, user := range []string{"red", "watcher"} {
			c.run(user, "group list", `LAG\nred-billing .* 3\n$`)
			c.run(user, "doctor", `(?s)group red-billing: it makes no progress, and 3 records wait in 1 partition.*no permission: .*the clients of other users`)
			c.run(user, "group describe red-billing", `\n1 min \d+ s +red-orders-0 +steady`)
		}
		c.wantNoDenials("red", "watcher")
	})
}

// The commands filter nothing, so these requests name what a team must not see.
func TestTeamGetsNothingAboutOthersByName(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTeams(t, "red-orders", "blue-orders")
		for _, topic := range []string{"red-orders", "blue-orders"} {
			c.write(c.Client, topic, 2)
			c.commit("red-billing", topic, 1)
			c.commit("blue-billing", topic, 1)
		}
		time.Sleep(15 * time.Second)
		blue := ids.TopicPartition{Topic: "blue-orders"}
		for user, wantsBlue := range map[string]bool{"admin": true, "red": false} {
			cl := c.clientOf(user)
			for _, group := range []string{"red-billing", "blue-billing"} {
				coordinator, err := admin.Coordinator(c.Ctx, c.Client, group)
				c.Must(err)
				samples, _, err := extensions.GetLagHistory.Send(c.Ctx, cl.Broker(int(coordinator)).Request, group)
				c.Must(err)
				wantsGroup := wantsBlue || group == "red-billing"
				if text := fmt.Sprint(samples); strings.Contains(text, "blue") != wantsBlue || strings.Contains(text, "red") != wantsGroup {
					t.Errorf("%s gets this history of %s: %s", user, group, text)
				}
			}
			times, _, err := extensions.FindRecordTimes.Send(c.Ctx, cl.Broker(1).Request, []extensions.Position{{TopicPartition: blue}})
			if c.Must(err); (times[0] != extensions.Unknown) != wantsBlue {
				t.Errorf("%s gets the timestamp %d", user, times[0])
			}
			resp, err := admin.DescribeLogDirs(c.Ctx, cl.Broker(1), []ids.TopicPartition{blue}, extensions.VisibleSizesTag.Set, extensions.StraysTag.Ask)
			c.Must(err)
			d := resp.Dirs[0]
			if (len(d.Topics) > 0) != wantsBlue || (d.Dir != "" || d.TotalBytes > 0 || d.UsableBytes > 0 || d.UnknownTags.Len() > 0) != wantsBlue {
				t.Errorf("%s gets the directory %+v", user, d)
			}
		}
	})
}

func TestDescribeSaysWhenAGroupCatchesUp(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTeams(t, "red-backlog", "red-live", "blue-live")
		c.write(c.Client, "red-backlog", 1000)
		c.commit("red-stopped", "red-backlog", 0)
		c.commit("red-done", "red-backlog", 1000)
		time.Sleep(3 * time.Minute)
		c.run("admin", "share create red-queue red-backlog --from earliest --dead-letter-topic none", "")
		worker := c.clientOf("red", kgo.ShareGroup("red-queue"), kgo.ConsumeTopics("red-backlog"), kgo.ShareMaxRecords(10), kgo.ShareMaxRecordsStrict())
		startCareless(c.Rig, "driver", func(ctx context.Context, _ *careless.Application, _ int64) error {
			return worker.PollFetches(ctx).Err()
		}, 5*time.Second)
		for step := range int64(13) {
			c.write(c.Client, "red-live", 20)
			c.write(c.Client, "blue-live", 100)
			c.commit("red-fast", "red-backlog", 10*step)
			c.commit("red-fast", "blue-live", 0)
			c.commit("red-slow", "red-live", 10*step)
			c.commit("red-hung", "red-backlog", 5)
			if step == 1 {
				c.run("watcher", "group describe red-fast", `\n3 min \d+ s +red-backlog-0 +-\nThe trend is not known. .* 30 s`)
			}
			time.Sleep(5 * time.Second)
		}
		began := time.Now()
		c.run("watcher", "group describe red-fast", `\nLAG IN TIME +OLDEST IN +TREND\n4 min \d+ s +red-backlog-0 +catching up in about [78] min\n$`)
		if took := time.Since(began); took > time.Second {
			t.Errorf("describe has waited for %v of virtual time", took)
		}
		c.run("admin", "group describe red-fast", ` growing by \d+`)
		c.run("watcher", "group describe red-slow", ` growing by [12][.\d]* records/s\n$`)
		c.run("watcher", "group describe red-hung", ` steady in the last `)
		c.run("watcher", "group describe red-stopped", ` -\nThe trend is not known. The group has no members`)
		c.run("watcher", "group describe red-stopped -o json", `"lag":1000,.*"trend":"unknown","catchUpMs":-1,"notes":`)
		c.run("watcher", "group describe red-done -o json", `"lagMs":0,"trend":"caught-up","catchUpMs":0}`)
		var queue lag.Estimate
		c.Must(json.Unmarshal([]byte(c.run("watcher", "share describe red-queue -o json", `"trend":"catching-up"`)), &queue))
		if queue.LagMs < 240_000 || queue.CatchUpMs < 380_000 || queue.CatchUpMs > 500_000 { // 870 jobs at 2 per second
			t.Errorf("the queue has the estimate %+v", queue)
		}
		c.run("watcher", "share describe red-queue", ` red-backlog-0 +catching up in about \d min\n$`)
		c.wantNoDenials("watcher")
	})
}

package integration

import (
	"context"
	"errors"
	"net"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/careless"
	"github.com/gregorbroker/gregor/tools/cli"
)

// pacedGroup is an application whose group and topic have its name. Each step writes a record, reads it, and commits.
type pacedGroup struct {
	name               string
	consumer, producer *kgo.Client
	last               *kgo.Record // that was read
}

const groupStep = 4 * time.Second

func (g *pacedGroup) write(ctx context.Context) error {
	return g.producer.ProduceSync(ctx, &kgo.Record{Topic: g.name}).FirstErr()
}

func (g *pacedGroup) read(ctx context.Context) error {
	fetches := g.consumer.PollFetches(ctx)
	fetches.EachRecord(func(r *kgo.Record) { g.last = r })
	return fetches.Err()
}

func (g *pacedGroup) commit(ctx context.Context) error { return g.consumer.CommitRecords(ctx, g.last) }

type groupAction = func(*pacedGroup, context.Context) error

var healthyStep = []groupAction{(*pacedGroup).write, (*pacedGroup).read, (*pacedGroup).commit}

// startPacedGroup runs the actions that `plan` returns for each step.
func startPacedGroup(c *rig.Rig, name string, plan func(step int64) []groupAction, options ...kgo.Opt) (*pacedGroup, func()) {
	c.CreateTopic(name, nil, []int32{int32(1 + len(name)%2)})
	g := &pacedGroup{name: name, producer: c.Client, consumer: c.NewClient(append([]kgo.Opt{kgo.ClientID(name),
		kgo.ConsumerGroup(name), kgo.ConsumeTopics(name), kgo.DisableAutoCommit(), kgo.FetchMaxWait(5 * time.Second),
		kgo.HeartbeatInterval(10 * time.Second), kgo.FetchIsolationLevel(kgo.ReadCommitted())}, options...)...)}
	return g, startCareless(c, "driver", func(ctx context.Context, _ *careless.Application, step int64) error {
		for _, act := range plan(step) {
			if err := act(g, ctx); err != nil {
				return err
			}
		}
		return nil
	}, groupStep)
}

// healthyUntil returns a plan that has other actions from one step on.
func healthyUntil(last int64, later ...groupAction) func(int64) []groupAction {
	return func(step int64) []groupAction {
		if step < last {
			return healthyStep
		}
		return later
	}
}

// wantGroupLines checks the line of each group. An empty expression means that the group must have none.
func wantGroupLines(c *rig.Rig, want map[string]string) (out string) {
	c.T.Helper()
	out, _ = c.CommandAt(1, cli.DoctorCommand())
	c.T.Log(out)
	for name, expression := range want {
		line := regexp.MustCompile(`.*group ` + name + `: .*`).FindString(out)
		if expression == "" && line != "" || !regexp.MustCompile(expression).MatchString(line) {
			c.T.Errorf("group %s: want %q, got %q", name, expression, line)
		}
	}
	return out
}

// runAdvice runs the commands of one kind that doctor's output quotes first.
func runAdvice(c *rig.Rig, out string, cmd *cobra.Command, prefix string) {
	c.T.Helper()
	quoted := regexp.MustCompile(`'gregor ` + cmd.Name() + ` (` + prefix + `.*?)'`).FindStringSubmatch(out)
	if quoted == nil {
		c.T.Fatalf("want gregor %s %s in:\n%s", cmd.Name(), prefix, out)
	}
	_, err := c.CommandAt(1, cmd, append(strings.Fields(quoted[1]), "--execute")...) // stands for the yes at a terminal
	c.Must(err)
}

func TestDoctorTellsStalledGroupsFromInnocentOnes(t *testing.T) {
	if !bubble.ClockPassesLocks {
		t.Skip("use make test-virtual")
	}
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Nodes: 2, Controllers: 1, Properties: map[string]string{"default.replication.factor": "1"}})
		c.Ctx = t.Context()
		write, read, commit := healthyStep[0], healthyStep[1], healthyStep[2]
		pause := func(g *pacedGroup, _ context.Context) error {
			g.consumer.PauseFetchTopics(g.name)
			return nil
		}
		inTransaction := func(id string, isAborted bool) groupAction {
			cl := c.NewClient(kgo.TransactionalID(id), kgo.TransactionTimeout(15*time.Minute))
			c.Must(cl.BeginTransaction())
			return func(g *pacedGroup, ctx context.Context) error {
				if err := cl.ProduceSync(ctx, &kgo.Record{Topic: g.name}).FirstErr(); err != nil || !isAborted {
					return err
				}
				return errors.Join(cl.EndTransaction(ctx, kgo.TryAbort), cl.BeginTransaction())
			}
		}
		const steady = 12
		librdkafka := kgo.SoftwareNameAndVersion("librdkafka", "2.6.0")
		startPacedGroup(c, "forgets", healthyUntil(steady, write, read))
		hung, stopHung := startPacedGroup(c, "hangs", healthyUntil(steady, write))
		startPacedGroup(c, "long-poll", healthyUntil(steady, write), librdkafka, kgo.RebalanceTimeout(time.Hour))
		startPacedGroup(c, "paused", healthyUntil(steady, pause, write), librdkafka, kgo.RebalanceTimeout(4*time.Minute))
		startPacedGroup(c, "repeats", healthyUntil(steady, pause, write, commit))
		startPacedGroup(c, "new", healthyUntil(3, write, read))
		startPacedGroup(c, "never", healthyUntil(0, write, read))
		startPacedGroup(c, "idle", healthyUntil(steady))
		startPacedGroup(c, "aborted", healthyUntil(steady, inTransaction("a", true)))
		startPacedGroup(c, "open", healthyUntil(steady, inTransaction("o", false), write))
		startPacedGroup(c, "batch", func(step int64) []groupAction {
			if step%25 == 1 {
				return healthyStep
			}
			return healthyStep[:2]
		})
		// These two also read a second topic. One pauses only its first topic, and the other hangs.
		c.CreateTopic("second", nil, []int32{1})
		workOnSecond := func(g *pacedGroup, ctx context.Context) error {
			second := pacedGroup{name: "second", consumer: g.consumer, producer: g.producer, last: g.last}
			return errors.Join(second.write(ctx), second.read(ctx), second.commit(ctx))
		}
		startPacedGroup(c, "partly", healthyUntil(steady, pause, write, workOnSecond),
			kgo.ConsumeTopics("partly", "second"))
		startPacedGroup(c, "wholly", healthyUntil(steady, write), kgo.ConsumeTopics("wholly", "second"))
		// A consumer of another group reads the paused topic, and has the same client id.
		startPacedGroup(c, "namesake", healthyUntil(steady, pause, write), librdkafka)
		twin := c.NewClient(kgo.ClientID("namesake"), kgo.ConsumerGroup("twin"), kgo.ConsumeTopics("namesake"))
		startCareless(c, "driver", func(ctx context.Context, _ *careless.Application, _ int64) error {
			return twin.PollFetches(ctx).Err()
		}, groupStep)
		// Records with old timestamps end an idle time just before doctor looks.
		var wakes atomic.Bool
		startPacedGroup(c, "woken", func(step int64) []groupAction {
			if wakes.Swap(false) {
				time.Sleep(time.Second)
				return healthyStep
			}
			return healthyUntil(steady)(step)
		})

		time.Sleep(steady*groupStep + 40*time.Second)
		const note, stalled = "^Note: ", `.*\[group-stalled]$`
		want := map[string]string{
			"forgets": note + `.*forgets-0 has stayed at offset \d+ .*client id forgets on 127.0.0.1\) receives records`,
			"hangs":   note + ".*may hang", "long-poll": note, "paused": note, "repeats": note + ".*still polls", "new": note,
			"namesake": note, "batch": note + "|^$", "never": "", "idle": "", "aborted": "", "open": "", "twin": "", "woken": "",
		}
		wantGroupLines(c, want)

		time.Sleep(10 * time.Minute)
		old := func() *kgo.Record { return &kgo.Record{Topic: "woken", Timestamp: time.Now().Add(-time.Hour)} }
		c.Must(c.Client.ProduceSync(c.Ctx, old(), old(), old(), old()).FirstErr())
		wakes.Store(true)
		want["forgets"] = "receives records" + stalled // until now, it may have collected its first batch
		want["partly"], want["wholly"] = note+".*commits other partitions", stalled
		want["hangs"], want["long-poll"], want["paused"], want["batch"] = stalled, stalled, note+".*still polls", ""
		wantGroupLines(c, want)

		stopHung()
		hung.consumer.Close()
		out := wantGroupLines(c, map[string]string{"hangs": note + ".*it has no members"})
		restarted := c.NewClient(kgo.ConsumerGroup("hangs"), kgo.ConsumeTopics("hangs"), kgo.DisableAutoCommit())
		first := restarted.PollFetches(c.Ctx).Records()[0].Offset
		wantGroupLines(c, map[string]string{"hangs": note})
		restarted.Close()
		runAdvice(c, out, cli.GroupCommand(), "reset hangs")
		restarted = c.NewClient(kgo.ConsumerGroup("hangs"), kgo.ConsumeTopics("hangs"))
		if next := restarted.PollFetches(c.Ctx).Records()[0].Offset; next != first+1 {
			t.Errorf("after the advised reset, the group reads offset %d instead of %d", next, first+1)
		}
	})
}

func TestLaggingGroupsAreOnlyThoseThatTheClientMayDescribe(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Topics: []rig.Topic{{Name: "open"}, {Name: "secret"}},
			Users: []rig.User{{Name: "root", Password: "p", Super: true}, {Name: "watcher", Password: "p"}},
			ACLs: []rig.ACL{{User: "watcher", Operation: "Describe", Resource: "Cluster"},
				{User: "watcher", Operation: "Describe", Resource: "Group", Name: "open"},
				{User: "watcher", Operation: "Describe", Resource: "Topic", Name: "open"}}}, kgo.SASL(rig.Scram256("root", "p")))
		names := []string{"open", "secret"}
		for offset := range int64(2) {
			var offsets kadm.Offsets
			for _, topic := range names {
				rig.ProduceAt(c.Ctx, t, c.Client, topic, 1)
				offsets.AddOffset(topic, 0, offset, -1)
			}
			for _, group := range names {
				c.Must(kadm.NewClient(c.Client).CommitAllOffsets(c.Ctx, group, offsets))
			}
			time.Sleep(10 * time.Millisecond)
		}
		for user, want := range map[string]int{"root": 2, "watcher": 1} {
			cl, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.SASL(rig.Scram256(user, "p")),
				kgo.Dialer(func(ctx context.Context, _, address string) (net.Conn, error) { return c.Dial(ctx, address) }))
			c.Must(err)
			defer cl.Close()
			groups, _, err := extensions.ListLagging.Send(c.Ctx, cl.Broker(1).Request, extensions.None{})
			if len(groups) != want || len(groups[0].Partitions) != want {
				t.Errorf("%s sees %+v, %v", user, groups, err)
			}
		}
	})
}

func TestDoctorNotesAQueueWhoseJobsWait(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Topics: []rig.Topic{{Name: "jobs"}}})
		for _, args := range []string{"create now jobs", "create later jobs --delay 1h"} {
			_, err := c.CommandAt(1, cli.ShareCommand(), strings.Fields(args)...)
			c.Must(err)
		}
		for range 30 {
			c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "jobs"}).FirstErr())
		}
		wantGroupLines(c, map[string]string{"now": "", "later": ""})
		time.Sleep(25 * time.Second)
		wantGroupLines(c, map[string]string{"now": "^Note: .*no members, and 30 jobs have waited", "later": ""})
		worker := c.NewClient(kgo.ShareGroup("now"), kgo.ConsumeTopics("jobs"), kgo.ShareMaxRecords(1))
		startCareless(c, "driver", func(ctx context.Context, _ *careless.Application, _ int64) error {
			return worker.PollFetches(ctx).Err()
		}, 5*time.Second)
		time.Sleep(40 * time.Second)
		wantGroupLines(c, map[string]string{"now": "^Note: .*its workers are behind", "later": ""})
	})
}

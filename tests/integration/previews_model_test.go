//go:build synctests

package integration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/testseed"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

// previewCluster runs commands as the super user admin, or as the user team, who has the given operations on all topics and groups.
type previewCluster struct {
	*rig.Rig
	random *rand.Rand
	topic  string // the current topic, and the name of its group
}

func startPreviews(t *testing.T, o rig.Options, teamOperations ...string) *previewCluster {
	o.Users = []rig.User{{Name: "admin", Password: "secret", Super: true}, {Name: "team", Password: "secret"}}
	for _, op := range teamOperations {
		o.ACLs = append(o.ACLs, rig.ACL{User: "team", Operation: op, Resource: "Topic", Name: "*"})
		if op != "Alter" {
			o.ACLs = append(o.ACLs, rig.ACL{User: "team", Operation: op, Resource: "Group", Name: "*"})
		}
	}
	o.Properties = rig.WithDefaults(o.Properties, "log.retention.check.interval.ms", "1000", "log.initial.task.delay.ms", "0")
	c := &previewCluster{Rig: rig.Start(t, o, kgo.SASL(rig.Scram256("admin", "secret")))}
	c.Ctx = t.Context()
	return c
}

func (c *previewCluster) try(user, line string) (string, error) {
	root := &cobra.Command{}
	root.AddCommand(cli.TopicCommand(), cli.ConfigCommand(), cli.GroupCommand(), cli.ShareCommand(), cli.ClusterCommand(), cli.ApplyCommand(), cli.SchemaCommand(), cli.LogDirCommand())
	root.SetIn(strings.NewReader(""))
	dialer := &conn.Dialer{Timeout: time.Minute, Connect: c.Dial, Security: &conn.Security{Login: rig.ScramLogin(user, "secret").LogIn}}
	return rig.CommandWith(c.T, dial.Connection{Brokers: c.Addrs(), Dialer: dialer}, root, strings.Fields(line)...)
}

func (c *previewCluster) must(format string, args ...any) string {
	c.T.Helper()
	out, err := c.try("admin", fmt.Sprintf(format, args...))
	if err != nil {
		c.T.Fatalf("%s: %v\n%s", fmt.Sprintf(format, args...), err, out)
	}
	return out
}

func (c *previewCluster) preview(user, line string) (list consequence.List, _ error) {
	out, err := c.try(user, line+" --dry-run -o json")
	for text := range strings.Lines(out) {
		var result struct{ Consequences consequence.List }
		if json.Unmarshal([]byte(text), &result) == nil {
			list = append(list, result.Consequences...)
		}
	}
	return list, err
}

func (c *previewCluster) pick(choices ...string) string { return choices[c.random.IntN(len(choices))] }

// execute previews a command and runs it. It returns false if the cluster refuses it, which the preview must have foreseen.
func (c *previewCluster) execute(format string, args ...any) (consequence.List, bool) {
	c.T.Helper()
	user, line := c.pick("admin", "team"), fmt.Sprintf(format, args...)
	before := c.state()
	list, refusal := c.preview(user, line)
	c.T.Logf("%s runs %s: %+v, %v", user, line, list, refusal)
	if now := c.state(); now != before {
		c.T.Fatalf("the preview has changed %s to %s", before, now)
	}
	onlyPlans := strings.HasPrefix(line, "group reset") || strings.HasPrefix(line, "topic empty")
	if refusal == nil && list.IsFinal() && !onlyPlans {
		if _, err := c.try(user, line); !errors.Is(err, command.ErrUnconfirmed) || c.state() != before {
			c.T.Fatalf("a script without --execute gets %v, and changes %s to %s", err, before, c.state())
		}
	}
	if refusal != nil || list.IsFinal() || onlyPlans {
		line += " --execute"
	}
	out, err := c.try(user, line)
	if (err == nil) != (refusal == nil) {
		c.T.Fatalf("the execution gets %v\n%s", err, out)
	}
	c.settle()
	return list, err == nil
}

// settle lets the brokers apply a change, and their retention.
func (c *previewCluster) settle() { time.Sleep(5 * time.Second) }

func (c *previewCluster) state() string {
	settings, _ := c.try("admin", "config show topic "+c.topic)
	offsets, _ := c.Admin.FetchOffsets(c.Ctx, c.topic)
	queue, _ := c.try("admin", "share list")
	return fmt.Sprint(c.records(), settings, offsets, queue)
}

type recordID struct {
	ids.TopicPartition
	offset int64
}

type recordSet map[recordID]bool

func (s recordSet) without(other recordSet) (n int64) {
	for id := range s {
		if !other[id] {
			n++
		}
	}
	return n
}

// records returns the records of the current topic.
func (c *previewCluster) records() recordSet {
	all := recordSet{}
	starts, _ := c.Admin.ListStartOffsets(c.Ctx, c.topic)
	ends, _ := c.Admin.ListEndOffsets(c.Ctx, c.topic)
	starts.Each(func(start kadm.ListedOffset) {
		for offset := start.Offset; start.Err == nil && offset < ends[c.topic][start.Partition].Offset; offset++ {
			all[recordID{ids.TopicPartition{Topic: c.topic, Partition: start.Partition}, offset}] = true
		}
	})
	return all
}

// createTopic writes records whose ages are far from all limits. Each age has its own segments.
func (c *previewCluster) createTopic(name, settings string) {
	c.topic = name
	partitions := 1 + c.random.IntN(2)
	c.must("topic create %s --partitions %d --config segment.ms=1000 --config min.compaction.lag.ms=100d %s", name, partitions, settings)
	producer := c.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer producer.Close()
	const day = 24 * time.Hour
	for partition := range int32(partitions) {
		for _, age := range []time.Duration{40 * day, 10 * day, 3 * day, 5 * time.Hour, time.Minute} {
			for range c.random.IntN(4) {
				r := &kgo.Record{Topic: name, Partition: partition, Key: []byte("k"), Timestamp: time.Now().Add(-age)}
				c.Must(producer.ProduceSync(c.Ctx, r).FirstErr())
			}
		}
	}
	c.settle()
}

func (c *previewCluster) randomSettings() string {
	return c.pick("", "", "--config cleanup.policy=compact ", "--config cleanup.policy=compact,delete ") +
		c.pick("", "--config retention.ms=-1 ", "--config retention.ms=1d ", "--config retention.ms=30d ") +
		c.pick("", "", "", "--config gregor.deletion.protection=true")
}

// wantCount compares what has happened with the preview. An upper bound must be reached too, if isExact is set.
func (c *previewCluster) wantCount(list consequence.List, kind consequence.Kind, happened int64, isExact bool) {
	c.T.Helper()
	var foreseen int64
	for _, each := range list {
		if each.Kind == kind && each.Of == "records" && !strings.HasPrefix(each.Text, "Compaction") {
			foreseen += each.Count
			isExact = isExact || !each.IsUpperBound
		}
	}
	if happened > foreseen || isExact && happened != foreseen {
		c.T.Fatalf("the change %s %d records, and its preview has said %d", kind, happened, foreseen)
	}
}

func (c *previewCluster) changeSetting() {
	before := c.records()
	list, isDone := c.execute("config %s", fmt.Sprintf(c.pick("set topic %s retention.ms=1h", "set topic %s retention.ms=2d", "set topic %s retention.ms=20d",
		"set topic %s retention.ms=-1", "unset topic %s retention.ms", "set topic %s cleanup.policy=delete", "set topic %s cleanup.policy=compact",
		"unset topic %s cleanup.policy", "set topic %s retention.ms=soon"), c.topic))
	deleted := before.without(c.records())
	if isDone {
		c.wantCount(list, consequence.Deletes, deleted, false) // the brokers keep new records with old timestamps
	}
	if deleted > 0 && !list.IsFinal() {
		c.T.Fatalf("%d records are deleted without a confirmation", deleted)
	}
}

func (c *previewCluster) emptyTopic() {
	before := c.records()
	if list, isDone := c.execute("topic empty %s %s", c.topic, c.pick("", "--before 2d", "--before 1h")); isDone {
		c.wantCount(list, consequence.Deletes, before.without(c.records()), true)
	}
}

func (c *previewCluster) deleteTopic() {
	before := c.records()
	list, isDone := c.execute("topic delete %s %s", c.topic, c.pick("", "", "--purge"))
	if !isDone {
		return
	}
	c.wantCount(list, consequence.Deletes, before.without(c.records()), true)
	undo := time.Duration(list[0].UndoMs) * time.Millisecond
	isInTime := undo > 0 && (undo > 10*time.Minute || c.random.IntN(2) == 0)
	if !isInTime {
		time.Sleep(undo)
	}
	_, err := c.try("admin", "topic undelete --execute "+c.topic)
	c.settle()
	if (err == nil) != isInTime || isInTime && !maps.Equal(c.records(), before) {
		c.T.Fatalf("the undeletion gets %v, and %v instead of %v; in time: %v", err, c.records(), before, isInTime)
	}
}

func (c *previewCluster) randomPosition() string {
	return c.pick("earliest", "latest", "2d", "20d", "2072-01-01", "0", "1", "3")
}

// drain returns the records that a new member of the current group gets. It finishes those that `finishes` chooses.
func (c *previewCluster) drain(finishes func() bool, opts ...kgo.Opt) (got, unfinished recordSet) {
	got, unfinished = recordSet{}, recordSet{}
	member := c.NewClient(append(opts, kgo.ConsumeTopics(c.topic))...)
	defer member.Close()
	ctx, cancel := context.WithTimeout(c.Ctx, 12*time.Second)
	defer cancel()
	for ctx.Err() == nil {
		member.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			id := recordID{ids.TopicPartition{Topic: r.Topic, Partition: r.Partition}, r.Offset}
			got[id] = true
			if finishes == nil {
				return
			}
			if finishes() {
				r.Ack(kgo.AckAccept)
			} else {
				r.Ack(kgo.AckRelease)
				unfinished[id] = true
			}
		})
	}
	if finishes != nil {
		c.Must(member.FlushAcks(c.Ctx))
	}
	return got, unfinished
}

func (c *previewCluster) resetGroup() {
	var offsets kadm.Offsets
	ends, err := c.Admin.ListEndOffsets(c.Ctx, c.topic)
	c.Must(err)
	for partition := range int32(len(ends[c.topic])) {
		offsets.AddOffset(c.topic, partition, c.random.Int64N(ends[c.topic][partition].Offset+1), -1)
	}
	c.Must(c.Admin.CommitAllOffsets(c.Ctx, c.topic, offsets))
	unread := c.records()
	maps.DeleteFunc(unread, func(id recordID, _ bool) bool { return id.offset < offsets[c.topic][id.Partition].At })
	member := []kgo.Opt{kgo.ConsumerGroup(c.topic), kgo.DisableAutoCommit()}
	if c.random.IntN(4) == 0 {
		if list, isDone := c.execute("group delete %s", c.topic); isDone {
			got, _ := c.drain(nil, append(member, kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))...)
			c.wantCount(list, consequence.Skips, unread.without(got), true)
		}
		return
	}
	if list, isDone := c.execute("group reset %s %s", c.topic, c.pick("--to "+c.pick("earliest", "latest", "2d", "2072-01-01"), "--shift 2", "--shift -3")); isDone {
		got, _ := c.drain(nil, member...)
		c.wantCount(list, consequence.Skips, unread.without(got), true)
		c.wantCount(list, consequence.Repeats, got.without(unread), true)
	}
}

func (c *previewCluster) resetQueue() {
	c.must("share create %[1]s %[1]s --from earliest --retry-delay 20s --dead-letter-topic none", c.topic)
	worker := kgo.ShareGroup(c.topic)
	share := c.random.IntN(4)
	_, unfinished := c.drain(func() bool { return c.random.IntN(3) < share }, worker)
	c.settle()
	if c.random.IntN(4) == 0 {
		if list, isDone := c.execute("share delete %s", c.topic); isDone {
			c.wantCount(list, consequence.Skips, int64(len(unfinished)), true)
		}
		return
	}
	if list, isDone := c.execute("share reset %s --to %s", c.topic, c.randomPosition()); isDone {
		got, _ := c.drain(func() bool { return true }, worker)
		c.wantCount(list, consequence.Skips, unfinished.without(got), true)
		c.wantCount(list, consequence.Repeats, got.without(unfinished), true)
	}
}

// The oracle is the cluster itself: the records that it still has, and those that real members of a group get.
func TestPreviewsOfRandomOperationsAreExact(t *testing.T) {
	for i := range testseed.Count(uint64(20)) {
		seed := testseed.Get() + i
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				random := rand.New(rand.NewPCG(seed, 0))
				o := rig.Options{Nodes: 1 + random.IntN(2), Properties: map[string]string{"min.insync.replicas": "1"}}
				for _, setting := range [][2]string{{"log.retention.hours", "96"}, {"gregor.topic.undelete.ms", []string{"0", "20000"}[random.IntN(2)]}} {
					if random.IntN(2) == 0 {
						o.Properties[setting[0]] = setting[1]
					}
				}
				operations := []string{"Describe", "DescribeConfigs"}
				for _, op := range []string{"Read", "Delete", "AlterConfigs"} {
					if random.IntN(3) > 0 {
						operations = append(operations, op)
					}
				}
				c := startPreviews(t, o, operations...)
				c.random = random
				for n := range 3 {
					c.createTopic(fmt.Sprint("t", n), c.randomSettings())
					for range 2 {
						c.changeSetting()
					}
					if n == 0 {
						c.resetQueue()
					} else {
						[]func(){c.resetGroup, c.resetQueue, c.emptyTopic}[random.IntN(3)]()
					}
					c.deleteTopic()
				}
			})
		})
	}
}

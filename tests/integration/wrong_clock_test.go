package integration

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/doctor"
)

const eightDays = 8 * 24 * time.Hour

// expiryInterval is the time between two rounds of each task that deletes by time.
const expiryInterval = 200 * time.Millisecond

// clockCluster has one of each thing that expires by time, on each broker and with the default retention.
type clockCluster struct {
	*tieredCluster
	brokers []int32
	rounds  int // the number of calls of store
}

func startClockCluster(t *testing.T, o rig.Options) *clockCluster {
	interval := fmt.Sprint(expiryInterval.Milliseconds())
	o.Properties = rig.WithDefaults(nil, "log.retention.check.interval.ms", interval, "log.cleaner.backoff.ms", interval,
		"offsets.retention.check.interval.ms", interval, "transaction.remove.expired.transaction.cleanup.interval.ms", interval,
		"remote.log.manager.task.interval.ms", interval, "offsets.topic.num.partitions", "3", "transaction.state.log.num.partitions", "3",
		"log.cleaner.dedupe.buffer.size", "2097152", "gregor.offsets.retention.max.minutes", "0")
	c := &clockCluster{tieredCluster: startTieredWith(t, o)}
	for id := range int32(o.Nodes) {
		c.brokers = append(c.brokers, id+1)
	}
	for i, id := range c.brokers {
		replicas := slices.Concat(c.brokers[i:], c.brokers[:i])
		c.CreateTopic(fmt.Sprint("plain", id), nil, replicas)
		c.CreateTopic(fmt.Sprint("stamped", id), map[string]string{"message.timestamp.type": "LogAppendTime"}, replicas)
		c.CreateTopic(fmt.Sprint("table", id), rig.WithDefaults(nil, "cleanup.policy", "compact", "segment.ms", "100",
			"min.cleanable.dirty.ratio", "0.01"), replicas)
		c.create(fmt.Sprint("tiered", id), replicas)
	}
	return c
}

// store adds records, a tombstone, a producer, a group's offsets, a transactional id and a deleted topic. Then it lets the
// periodic tasks run. The test can wait for no event here, because the tasks must do nothing.
func (c *clockCluster) store() {
	c.T.Helper()
	name := fmt.Sprint("round", c.rounds)
	c.rounds++
	producer := c.NewClient()
	defer producer.Close()
	var offsets kadm.Offsets
	for _, id := range c.brokers {
		plain, table := fmt.Sprint("plain", id), fmt.Sprint("table", id)
		c.Must(producer.ProduceSync(c.Ctx, &kgo.Record{Topic: plain}, &kgo.Record{Topic: fmt.Sprint("stamped", id)},
			&kgo.Record{Topic: table, Key: []byte(name), Value: []byte("value")}, &kgo.Record{Topic: table, Key: []byte(name)}).FirstErr())
		c.Until("the cleaner has given the tombstone its time", func() bool {
			_, values := c.readTable(table)
			return values == 0
		})
		c.produce(fmt.Sprint("tiered", id), segmentRecords+1)
		offsets.AddOffset(plain, 0, 1, -1)
	}
	c.Await(func() error { return c.Admin.CommitAllOffsets(c.Ctx, name, offsets) })
	transactional := c.NewClient(kgo.TransactionalID(name))
	defer transactional.Close()
	_, _, err := transactional.ProducerID(c.Ctx)
	c.Must(err)
	c.CreateTopic(name, nil, c.brokers)
	c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: name}).FirstErr())
	deleted, err := c.Admin.DeleteTopic(c.Ctx, name)
	c.Must(err)
	c.Must(deleted.Err)
	time.Sleep(8 * expiryInterval)
}

// kept counts what the cluster still has of each kind.
func (c *clockCluster) kept() (map[string]int, error) {
	counts := map[string]int{}
	for _, id := range c.brokers {
		for _, kind := range []string{"plain", "stamped", "tiered"} {
			topic := fmt.Sprint(kind, id)
			start, end := c.offset(topic, logStart), c.offset(topic, -1)
			if start < 0 || end < 0 {
				return nil, fmt.Errorf("%s has no leader", topic)
			}
			counts[kind+" records"] += int(end - start)
		}
		producers, err := c.Admin.DescribeProducers(c.Ctx, kadm.TopicsSet{fmt.Sprint("plain", id): {0: {}}})
		if err != nil {
			return nil, err
		}
		counts["producers"] += len(producers.SortedProducers())
		tombstones, _ := c.readTable(fmt.Sprint("table", id))
		counts["tombstones"] += tombstones
	}
	transactions, err := c.Admin.ListTransactions(c.Ctx, nil, nil)
	if err != nil {
		return nil, err
	}
	counts["transactional ids"] = len(transactions)
	counts["deleted topics"] = strings.Count(topicCommand(&c.Rig, "list --deleted", true, ""), "round")
	counts["offsets"] = 0
	for round := range c.rounds {
		offsets, err := c.Admin.FetchOffsets(c.Ctx, fmt.Sprint("round", round))
		if err != nil && err != kerr.GroupIDNotFound {
			return nil, err
		}
		counts["offsets"] += len(offsets)
	}
	return counts, nil
}

// readTable counts the records of store in a compacted topic. It reads up to a new record, which also gives the cleaner a reason
// for another pass.
func (c *clockCluster) readTable(topic string) (tombstones, values int) {
	last, err := c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: topic, Key: []byte("last"), Value: []byte("value")}).First()
	c.Must(err)
	consumer := c.NewClient(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	defer consumer.Close()
	for offset := int64(-1); offset < last.Offset; {
		fetches := consumer.PollFetches(c.Ctx)
		c.Must(c.Ctx.Err())
		for _, r := range fetches.Records() {
			offset = r.Offset
			if r.Value == nil {
				tombstones++
			} else if string(r.Key) != "last" {
				values++
			}
		}
	}
	return tombstones, values
}

// expectKept waits until the cluster has the data of that many calls of store. Nothing that has expired comes back.
func (c *clockCluster) expectKept(rounds int) {
	c.T.Helper()
	each := rounds * len(c.brokers)
	want := map[string]int{"plain records": each, "stamped records": each, "tiered records": each * (segmentRecords + 1),
		"tombstones": each, "producers": each, "offsets": each, "transactional ids": rounds, "deleted topics": rounds}
	var got map[string]int
	var err error
	for range rig.SparseAttempts(70 * time.Second) { // the controller looks at deleted topics once a minute
		if got, err = c.kept(); maps.Equal(got, want) {
			return
		}
	}
	c.T.Fatalf("the cluster has\n%v (error: %v), want\n%v", got, err, want)
}

// awaitClockFindings waits until doctor's findings about clocks match a pattern.
func (c *clockCluster) awaitClockFindings(pattern string) {
	c.T.Helper()
	rig.AwaitSparsely(c.T, func() error {
		found := doctor.Examine(c.Ctx, &conn.Dialer{Timeout: 10 * time.Second, Connect: c.Dial}, c.Addrs(), func(int) {}).Findings
		var lines []string
		for _, f := range found {
			if f.State == doctor.ClocksDiffer || f.State == doctor.NoController {
				lines = append(lines, f.String())
			}
		}
		if text := strings.Join(lines, "\n"); !regexp.MustCompile(pattern).MatchString(text) {
			return fmt.Errorf("doctor says %q, want %#q", text, pattern)
		}
		return nil
	})
}

func (c *clockCluster) lastToWarnOfItsClock() (node int) {
	for _, entry := range c.Logs.FilterMessageSnippet("The system clock differs from that of most nodes").All() {
		node = int(entry.ContextMap()["node"].(int64))
	}
	return node
}

// Each node has the wrong clock in turn, so the active controller and each coordinator have it once. A clock that is behind does
// its harm later: it would store timestamps that look old.
func TestOneWrongClockDeletesNothing(t *testing.T) {
	for _, x := range []struct {
		name    string
		layout  rig.Options
		ahead   time.Duration
		restart bool
	}{
		{"it jumps ahead", rig.Options{Nodes: 3}, eightDays, false},
		{"it jumps back", rig.Options{Nodes: 3}, -eightDays, false},
		{"it is ahead from the start", rig.Options{Nodes: 3}, eightDays, true},
		{"it is behind from the start", rig.Options{Nodes: 3}, -eightDays, true},
		{"the roles are split", rig.Options{Nodes: 1, Controllers: 3}, -eightDays, false},
		{"the only controller restarts", rig.Options{Nodes: 2, Controllers: 1}, eightDays, true},
		{"one of two jumps", rig.Options{Nodes: 1, Controllers: 1}, -eightDays, false},
	} {
		t.Run(x.name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startClockCluster(t, x.layout)
				c.store()
				direction := map[bool]string{true: "ahead of", false: "behind"}[x.ahead > 0]
				for _, id := range c.IDs() {
					c.Must(c.SetClockError(id, x.ahead))
					if x.restart {
						c.Restart(id)
						c.Must(c.WaitInSync(c.Ctx))
					}
					c.awaitClockFindings(fmt.Sprintf(`^node %d: its clock is 19[12]h\S+ %s that of most nodes[^\n]*$`, id, direction))
					c.store()
					c.expectKept(c.rounds)
					if got := c.lastToWarnOfItsClock(); got != id {
						t.Errorf("node %d is the last that has warned of its clock, want node %d", got, id)
					}
					c.Must(c.SetClockError(id, 0))
					c.awaitClockFindings(`^$`)
				}
				c.store()
				c.expectKept(c.rounds)
			})
		})
	}
}

// Two nodes that start with different clocks cannot know which is right.
func TestDataExpiresByTheEarlierOfTwoClocks(t *testing.T) {
	for _, wrong := range []int{1, 2} {
		t.Run(fmt.Sprint("node ", wrong), func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startClockCluster(t, rig.Options{Nodes: 1, Controllers: 1})
				c.store()
				c.expectKept(1)
				c.Stop(1, 2)
				c.Must(c.SetClockError(wrong, eightDays))
				c.Restart(1, 2)
				c.awaitClockFindings(`node 1: its clock is 19[12]h.* that of controller 2. No majority agrees on the time`)
				c.store()
				c.expectKept(2)
			})
		})
	}
}

// The clocks are set one after another, so the time of the cluster must follow the majority, and not stay where it was.
func TestDataExpiresWhenMostClocksSaySo(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startClockCluster(t, rig.Options{Nodes: 3})
		c.store()
		c.expectKept(1)
		c.Must(c.SetClockError(1, eightDays))
		c.Must(c.SetClockError(2, eightDays))
		c.awaitClockFindings(`node 3: its clock is 19[12]h\S+ behind that of most nodes`)
		c.expectKept(0)
		const line = "Retention has deleted segments from the disk node=3 partition=plain1-0 segments=1 from=0 to=1 reason=time limit"
		c.Until("the log has: "+line, func() bool { return strings.Contains(c.LogText(), line) })
	})
}

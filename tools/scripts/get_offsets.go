package scripts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
)

var getOffsets = Script{name: "kafka-get-offsets", summary: "An interactive shell for getting topic-partition offsets.", badOption: "Error occurred: ", run: runGetOffsets, options: append([]option{
	{name: "topic-partitions", arg: "topic:0-3,...", help: "patterns of partitions: topic, topic:1, topic:0-3, topic:5- or topic:-3"},
	{name: "topic", arg: "topic", help: "a regular expression for topics (default: all)"},
	{name: "partitions", arg: "0,1,...", help: "partitions of these topics (default: all)"},
	{name: "time", arg: "time", help: "ms since 1970, or -1 or latest, -2 or earliest, -3 or max-timestamp, -4 or earliest-local, -5 or latest-tiered, -6 or earliest-pending-upload (default: latest)"},
	{name: "exclude-internal-topics", help: "leave out internal topics"},
	brokerList,
}, connection...)}

func runGetOffsets(ctx context.Context, c *call) error {
	c.joinAliases(renamed{brokerList.name, "bootstrap-server"})
	if err := c.require("bootstrap-server"); err != nil {
		return err
	}
	if err := printWantedOffsets(ctx, c); err != nil {
		return fmt.Errorf("Error occurred: %s", explain(err, ""))
	}
	return nil
}

func printWantedOffsets(ctx context.Context, c *call) error {
	if c.has("topic-partitions") && c.count("topic", "partitions") > 0 {
		return errors.New("--topic-partitions cannot be used with --topic or --partitions")
	}
	at, err := parseTime(cmp.Or(c.value("time"), "latest"))
	if err != nil {
		return err
	}
	wanted, err := partitionFilter(c)
	if err != nil {
		return err
	}
	cl, err := c.open()
	if err != nil {
		return err
	}
	defer cl.Close()
	topics, err := admin.DescribeTopics(ctx, cl, nil)
	if err != nil {
		return err
	}
	byName := map[string]ids.TopicPartition{}
	for name, t := range topics {
		if t.IsInternal && c.has("exclude-internal-topics") || !wanted(name, -1) {
			continue
		}
		if err := topics.Err(name); err != nil {
			c.failed = true
			c.warnf("Skip getting offsets for topic %s due to error: %s\n", name, exception(err, ""))
		}
		for _, p := range topics.Partitions(name) {
			if wanted(name, p.Partition) {
				byName[p.String()] = p
			}
		}
	}
	if len(byName) == 0 {
		return errors.New("Could not match any topic-partitions with the specified filters")
	}
	printFoundOffsets(c, byName, topics.ListOffsets(ctx, cl, slices.Collect(maps.Values(byName)), at), at)
	return nil
}

func printFoundOffsets(c *call, byName map[string]ids.TopicPartition, found map[ids.TopicPartition]admin.Offset, at int64) {
	mayLack := at == times["max-timestamp"] || at <= times["latest-tiered"] // List takes the offset -1 for a missing answer
	for _, name := range slices.Sorted(maps.Keys(byName)) {                 // Kafka's order, in which 10 comes before 2
		switch p, o := byName[name], found[byName[name]]; {
		case o.Offset >= 0:
			c.printf("%s:%d:%d\n", p.Topic, p.Partition, o.Offset)
		case o.Err != nil && (!mayLack || !errors.Is(o.Err, admin.ErrNoAnswer)):
			c.warnf("Skip getting offsets for topic-partition %s due to error: %s\n", name, exception(o.Err, ""))
		}
	}
}

// times contains the special times by name, with the numbers that ListOffsets uses for them.
var times = map[string]int64{"latest": -1, "earliest": -2, "max-timestamp": -3, "earliest-local": -4, "latest-tiered": -5, "earliest-pending-upload": -6}

func parseTime(text string) (int64, error) {
	if t, ok := times[text]; ok {
		return t, nil
	}
	t, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("Malformed time argument %s. Please use -1 or latest / -2 or earliest / -3 or max-timestamp / -4 or earliest-local / -5 or latest-tiered / -6 or earliest-pending-upload, or a specified long format timestamp", text)
	}
	return t, nil
}

// partitionFilter returns a function that reports whether the options select a partition. The partition -1 stands
// for any partition of the topic.
func partitionFilter(c *call) (func(topic string, partition int32) bool, error) {
	if c.has("topic-partitions") {
		return partitionRules(c.value("topic-partitions"))
	}
	topics, err := includeList(cmp.Or(c.value("topic"), ".*"))
	if err != nil {
		return nil, err
	}
	var partitions []int32
	for _, p := range commaList(c.value("partitions")) {
		n, err := strconv.ParseInt(p, 10, 32)
		if err != nil {
			return nil, fmt.Errorf("--partitions expects a comma separated list of numeric partition ids, but received: %s", c.value("partitions"))
		}
		partitions = append(partitions, int32(n))
	}
	return func(topic string, partition int32) bool {
		return topics.MatchString(topic) && (partition < 0 || len(partitions) == 0 || slices.Contains(partitions, partition))
	}, nil
}

var partitionRule = lazyregexp.New(`^([^:,]*)(?::(?:([0-9]*)|(?:([0-9]*)-([0-9]*))))?$`)

// partitionRules parses rules such as topic:0-3. The upper bound is not included.
func partitionRules(text string) (func(topic string, partition int32) bool, error) {
	var rules []func(string, int32) bool
	for rule := range strings.SplitSeq(text, ",") {
		m := partitionRule.FindStringSubmatch(rule)
		if m == nil {
			return nil, fmt.Errorf("Invalid rule specification: %s", rule)
		}
		topics, err := includeList(cmp.Or(m[1], ".*"))
		if err != nil {
			return nil, err
		}
		one, from, to := bound(m[2], -1), bound(m[3], 0), bound(m[4], 1<<31)
		rules = append(rules, func(topic string, partition int32) bool {
			p := int64(partition)
			return topics.MatchString(topic) && (p < 0 || (one < 0 || p == one) && from <= p && p < to)
		})
	}
	return func(topic string, partition int32) bool {
		return slices.ContainsFunc(rules, func(rule func(string, int32) bool) bool { return rule(topic, partition) })
	}, nil
}

func bound(text string, otherwise int64) int64 {
	if n, err := strconv.ParseInt(text, 10, 32); err == nil {
		return n
	}
	return otherwise
}

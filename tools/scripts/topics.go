package scripts

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/human"
)

// topicsFailed is the prefix of error messages.
const topicsFailed = "Error while executing topic command : "

var topics = Script{name: "kafka-topics", summary: "This tool helps to create, delete, describe, or change a topic.", badNumber: topicsFailed, run: runTopics, options: append([]option{
	{name: "list", help: "list all topics"},
	{name: "create", help: "create a topic"},
	{name: "delete", help: "delete topics"},
	{name: "alter", help: "change the number of partitions"},
	{name: "describe", help: "show partitions and configurations"},
	{name: "topic", arg: "topic", help: "the topic; except with --create, a regular expression"},
	{name: "topic-id", arg: "topic-id", help: "the id of the topic to describe"},
	{name: "config", arg: "name=value", repeated: true, help: "a configuration of the new topic; may be given several times"},
	{name: "delete-config", arg: "name", repeated: true, help: "has no effect since Kafka 4.0"},
	{name: "partitions", arg: "number", number: true, help: "the number of partitions"},
	{name: "replication-factor", arg: "number", number: true, help: "the number of replicas of each partition"},
	{name: "replica-assignment", arg: "broker:broker,...", help: "the brokers of each partition"},
	{name: "under-replicated-partitions", help: "describe only partitions with replicas that are not in sync"},
	{name: "unavailable-partitions", help: "describe only partitions whose leader is not available"},
	{name: "under-min-isr-partitions", help: "describe only partitions with fewer replicas in sync than min.insync.replicas"},
	{name: "at-min-isr-partitions", help: "describe only partitions with exactly min.insync.replicas replicas in sync"},
	{name: "topics-with-overrides", help: "describe only topics with configurations of their own"},
	{name: "if-exists", help: "do nothing if the topic does not exist"},
	{name: "if-not-exists", help: "do not fail if the topic exists"},
	{name: "exclude-internal", help: "leave out internal topics"},
	{name: "partition-size-limit-per-response", arg: "number", number: true, help: "the largest number of partitions in one response"},
}, connection...)}

// topicTimeout is the time that Kafka's script gives the controller.
const topicTimeout = 30 * time.Second

var topicActions = []string{"list", "describe", "create", "alter", "delete"}

func checkTopics(c *call) error {
	if c.count(topicActions...) != 1 {
		return usage("Command must include exactly one action: --list, --describe, --create, --alter or --delete")
	}
	if c.has("delete-config") {
		fmt.Fprintln(c.err, "delete-config option is no longer supported and deprecated since version 4.0. The config will be fully removed in future releases.")
	}
	if !c.has("bootstrap-server") {
		return errors.New("--bootstrap-server must be specified")
	}
	if c.has("describe") && c.has("if-exists") && c.count("topic", "topic-id") == 0 {
		return usage("--topic or --topic-id is required to describe a topic")
	}
	if !c.has("list") && !c.has("describe") {
		if err := c.require("topic"); err != nil {
			return err
		}
	}
	if c.has("alter") {
		if c.has("config") {
			return usage(`Option combination "[[bootstrap-server], [config]]" can't be used with option "[alter]" (To alter topic configurations, the kafka-configs tool can be used.)`)
		}
		if err := c.require("partitions"); err != nil {
			return err
		}
	}
	return checkTopicOptions(c)
}

// topicOptionsOf lists, for each option, the actions that accept it.
var topicOptionsOf = []struct {
	option  string
	actions []string
}{
	{"config", []string{"alter", "create"}}, {"partitions", []string{"alter", "create"}}, {"replication-factor", []string{"create"}},
	{"replica-assignment", []string{"alter", "create"}}, {"under-replicated-partitions", []string{"describe"}}, {"under-min-isr-partitions", []string{"describe"}},
	{"at-min-isr-partitions", []string{"describe"}}, {"unavailable-partitions", []string{"describe"}}, {"topics-with-overrides", []string{"describe"}},
	{"if-exists", []string{"alter", "delete", "describe"}}, {"if-not-exists", []string{"create"}}, {"exclude-internal", []string{"list", "describe"}},
}

func checkTopicOptions(c *call) error {
	for _, o := range topicOptionsOf {
		for _, action := range topicActions {
			if !slices.Contains(o.actions, action) {
				if err := c.exclude(o.option, action); err != nil {
					return err
				}
			}
		}
		if o.option == "replica-assignment" && c.has("create") {
			if err := c.exclude(o.option, "partitions", "replication-factor"); err != nil {
				return err
			}
		}
		if strings.HasSuffix(o.option, "-partitions") {
			if err := c.exclude(o.option, "topics-with-overrides"); err != nil {
				return err
			}
		}
	}
	return nil
}

func runTopics(ctx context.Context, c *call) error {
	if err := checkTopics(c); err != nil {
		return err
	}
	cl, err := c.open()
	if err != nil {
		return err
	}
	defer cl.Close()
	action := map[string]func(context.Context, *call, *kgo.Client) error{"list": listTopics, "describe": describeTopics, "create": createTopic, "alter": alterTopics, "delete": deleteTopics}
	for name, do := range action {
		if !c.has(name) {
			continue
		}
		for _, err := range each(do(ctx, c, cl)) {
			c.failf("%s%s\n", topicsFailed, explain(err, ""))
		}
	}
	return nil
}

// topicError returns the error of one topic, or nil. It names the topic if the call is about several.
func topicError(topic string, of int, err error) error {
	if err != nil && of > 1 {
		return fmt.Errorf("%s: %s", topic, explain(err, ""))
	}
	return err
}

// matchingTopics returns the topics that match --topic. If no topic matches, it returns an error
// unless --if-exists is given.
func matchingTopics(ctx context.Context, c *call, cl *kgo.Client) ([]string, error) {
	found, err := admin.DescribeTopics(ctx, cl, nil)
	if err != nil {
		return nil, err
	}
	names := slices.DeleteFunc(found.Names(), func(name string) bool { return found[name].IsInternal && c.has("exclude-internal") })
	if !c.has("topic") {
		return names, nil
	}
	wanted, err := includeList(c.value("topic"))
	if err != nil {
		return nil, err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !wanted.MatchString(name) })
	if len(names) == 0 && c.value("topic") != "" && !c.has("if-exists") && !c.has("list") {
		return nil, fmt.Errorf("Topic '%s' does not exist as expected", c.value("topic"))
	}
	return names, nil
}

func listTopics(ctx context.Context, c *call, cl *kgo.Client) error {
	names, err := matchingTopics(ctx, c, cl)
	if err == nil {
		c.printLines(names)
	}
	return err
}

func createTopic(ctx context.Context, c *call, cl *kgo.Client) error {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic = c.value("topic")
	if strings.ContainsAny(t.Topic, "._") {
		fmt.Fprintln(c.out, "WARNING: Due to limitations in metric names, topics with a period ('.') or underscore ('_') could collide. To avoid issues it is best to use either, but not both.")
	}
	if n := c.number("replication-factor", 1); n < 1 || n > math.MaxInt16 {
		return errors.New("The replication factor must be between 1 and 32767 inclusive")
	}
	if c.number("partitions", 1) < 1 {
		return errors.New("The partitions must be greater than 0")
	}
	t.NumPartitions, t.ReplicationFactor = int32(c.number("partitions", -1)), int16(c.number("replication-factor", -1))
	assignment, err := parseAssignment(c.value("replica-assignment"))
	if err != nil {
		return err
	}
	for i, replicas := range assignment {
		t.ReplicaAssignment = append(t.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: replicas})
	}
	for _, pair := range c.values["config"] {
		key, value, ok := strings.Cut(pair, "=")
		if !ok || strings.TrimSpace(value) == "" || strings.Contains(value, "=") {
			return errors.New(`requirement failed: Invalid topic config: all configs to be added must be in the format "key=val".`)
		}
		value = strings.TrimSpace(value)
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: strings.TrimSpace(key), Value: &value})
	}
	switch _, err := topic.Create(ctx, cl, t, topic.How{Timeout: topicTimeout}); {
	case errors.Is(err, kerr.TopicAlreadyExists) && c.has("if-not-exists"):
		return nil
	case err != nil:
		return err
	}
	fmt.Fprintf(c.out, "Created topic %s.\n", t.Topic)
	return nil
}

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// parseAssignment parses the brokers of each partition. In 1:2,2:3, partition 0 is on brokers 1 and 2,
// and partition 1 on brokers 2 and 3.
func parseAssignment(list string) (out [][]int32, _ error) {
	if list == "" {
		return nil, nil
	}
	for i, partition := range strings.Split(list, ",") {
		var brokers []int32
		for broker := range strings.SplitSeq(partition, ":") {
			id, err := strconv.ParseInt(strings.TrimSpace(broker), 10, 32)
			if err != nil {
				return nil, fmt.Errorf("For input string: %q", strings.TrimSpace(broker))
			}
			if slices.Contains(brokers, int32(id)) {
				return nil, fmt.Errorf("Partition replica lists may not contain duplicate entries: %d", id)
			}
			brokers = append(brokers, int32(id))
		}
		if out = append(out, brokers); len(brokers) != len(out[0]) {
			return nil, fmt.Errorf("Partition %d has different replication factor: [%s]", i, human.Join(brokers, ", "))
		}
	}
	return out, nil
}

func alterTopics(ctx context.Context, c *call, cl *kgo.Client) error {
	names, err := matchingTopics(ctx, c, cl)
	if err != nil || len(names) == 0 {
		return err
	}
	assignment, err := parseAssignment(c.value("replica-assignment"))
	if err != nil {
		return err
	}
	found, err := admin.DescribeTopics(ctx, cl, names)
	if err != nil {
		return err
	}
	var grown []kmsg.CreatePartitionsRequestTopic
	var failed []error
	for _, name := range names {
		if err := found.Err(name); err != nil { // without its number of partitions, the assignment would be misread
			failed = append(failed, topicError(name, len(names), err))
			continue
		}
		t := kmsg.NewCreatePartitionsRequestTopic()
		t.Topic, t.Count = name, int32(c.number("partitions", 0))
		for i := len(found[name].Partitions); i < len(assignment); i++ {
			t.Assignment = append(t.Assignment, kmsg.CreatePartitionsRequestTopicAssignment{Replicas: assignment[i]})
		}
		grown = append(grown, t)
	}
	results, err := topic.GrowAll(ctx, cl, grown, topic.How{Timeout: topicTimeout})
	if err != nil {
		return errors.Join(append(failed, err)...)
	}
	for _, t := range grown {
		failed = append(failed, topicError(t.Topic, len(names), admin.ResultOf(results, t.Topic)))
	}
	return errors.Join(failed...)
}

func deleteTopics(ctx context.Context, c *call, cl *kgo.Client) error {
	names, err := matchingTopics(ctx, c, cl)
	if err != nil || len(names) == 0 {
		return err
	}
	results, err := topic.Delete(ctx, cl, names, topicTimeout)
	if err != nil {
		return err
	}
	var failed []error
	for _, name := range names {
		failed = append(failed, topicError(name, len(names), admin.ResultOf(results, name)))
	}
	return errors.Join(failed...)
}

package scripts

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/tools/admin/moves"
)

var leaderElection = Script{name: "kafka-leader-election", summary: "This tool attempts to elect a new leader for a set of topic partitions. The type of elections supported are preferred replicas and unclean replicas.", run: runLeaderElection, options: append([]option{
	{name: "election-type", arg: "type", help: "REQUIRED: preferred, or unclean for partitions without a leader, which may lose records"},
	{name: "topic", arg: "topic", help: "the topic of the partition"},
	{name: "partition", arg: "partition", number: true, help: "the partition of the topic"},
	{name: "path-to-json-file", arg: "file", help: `{"partitions": [{"topic": "orders", "partition": 1}]}`},
	{name: "all-topic-partitions", help: "all partitions that may need it"},
	{name: "admin.config", arg: "file", help: "deprecated: use --command-config"},
}, connection...)}

func checkLeaderElection(c *call) error {
	var missing []string
	for _, name := range []string{"bootstrap-server", "election-type"} {
		if !c.has(name) {
			missing = append(missing, name)
		}
	}
	kind := strings.ToLower(c.value("election-type"))
	switch {
	case len(missing) > 0:
		return fmt.Errorf("Missing required option(s): %s", strings.Join(missing, ", "))
	case c.count("topic", "all-topic-partitions", "path-to-json-file") != 1:
		return errors.New("One and only one of the following options is required: topic, all-topic-partitions, path-to-json-file")
	case c.has("topic") && !c.has("partition"):
		return errors.New("Missing required option(s): partition")
	case !c.has("topic") && c.has("partition"):
		return errors.New("Option partition is only allowed if topic is used")
	case kind != "preferred" && kind != "unclean":
		return fmt.Errorf("Cannot parse argument '%s' of option election-type", c.value("election-type"))
	}
	return nil
}

func runLeaderElection(ctx context.Context, c *call) error {
	if err := checkLeaderElection(c); err != nil {
		return err
	}
	if err := (renamed{"admin.config", "command-config"}).replace(c, "Option --%s has been deprecated and will be removed in a future version. Use --%s instead."); err != nil {
		return err
	}
	var partitions []moves.Key // nil = all partitions
	if c.has("topic") {
		partitions = append(partitions, moves.Key(c.partition()))
	} else if c.has("path-to-json-file") {
		read, err := readPartitions(c.value("path-to-json-file"), false)
		if err != nil {
			return err
		}
		read.Each(func(o kadm.Offset) {
			partitions = append(partitions, moves.Key{Topic: o.Topic, Partition: o.Partition})
		})
		if len(partitions) == 0 {
			return nil // a request without partitions would mean all partitions
		}
	}
	cl, err := c.open()
	if err != nil {
		return err
	}
	defer cl.Close()
	kind := strings.ToUpper(c.value("election-type"))
	results, err := moves.Elect(ctx, cl, partitions, kind == "UNCLEAN")
	if err != nil {
		return errors.New(exception(err, ""))
	}
	return printElections(c, kind, results)
}

func printElections(c *call, kind string, results map[moves.Key]error) error {
	var elected, unchanged []string
	failed := 0
	for _, k := range moves.SortedKeys(results) {
		switch err := results[k]; {
		case err == nil:
			elected = append(elected, k.String())
		case errors.Is(err, kerr.ElectionNotNeeded):
			unchanged = append(unchanged, k.String())
		default:
			failed++
			c.printf("Error completing leader election (%s) for partition: %s: %s\n", kind, k.String(), exception(err, ""))
		}
	}
	slices.Sort(elected)
	slices.Sort(unchanged)
	if len(elected) > 0 {
		c.printf("Successfully completed leader election (%s) for partitions %s\n", kind, strings.Join(elected, ", "))
	}
	if len(unchanged) > 0 {
		c.printf("Valid replica already elected for partitions %s\n", strings.Join(unchanged, ", "))
	}
	if failed > 0 {
		return fmt.Errorf("%d replica(s) could not be elected", failed)
	}
	return nil
}

package scripts

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin/config"
)

var clientMetrics = Script{name: "kafka-client-metrics", summary: "This tool helps to manipulate and describe client metrics configurations.", usageOnBadOption: true, run: runClientMetrics, options: append([]option{
	{name: "list", help: "list the subscriptions to client metrics"},
	{name: "describe", help: "show subscriptions"},
	{name: "alter", help: "create or change a subscription"},
	{name: "delete", help: "delete a subscription"},
	{name: "name", arg: "name", help: "the name of the subscription"},
	{name: "generate-name", help: "with --alter: use a random name"},
	{name: "interval", arg: "ms", help: "the time between two pushes; empty for the default"},
	{name: "match", arg: "k1=v1,k2=v2", repeated: true, help: "patterns for client_id, client_instance_id, client_software_name, client_software_version, client_source_address and client_source_port"},
	{name: "metrics", arg: "m1,m2", repeated: true, help: "prefixes of the names of the metrics"},
}, connection...)}

func checkClientMetrics(c *call) error {
	if c.count("alter", "delete", "describe", "list") != 1 {
		return usage("Command must include exactly one action: --alter, --delete, --describe or --list.")
	}
	if !c.has("bootstrap-server") {
		return errors.New("--bootstrap-server must be specified.")
	}
	changes := []string{"generate-name", "interval", "match", "metrics"}
	switch err := cmp.Or(c.exclude("delete", changes...), c.exclude("describe", changes...), c.exclude("list", "name"), c.exclude("list", changes...)); {
	case err != nil:
		return err
	case c.has("alter") && c.count("name", "generate-name") != 1:
		return errors.New("One of --name or --generate-name must be specified with --alter.")
	case c.value("interval") != "" && !isInteger(c.value("interval")):
		return errors.New("Invalid interval value. Enter an integer, or leave empty to reset.")
	case c.has("delete") && !c.has("name"):
		return errors.New("A client metrics resource name must be specified with --delete.")
	}
	return nil
}

func runClientMetrics(ctx context.Context, c *call) error {
	if err := checkClientMetrics(c); err != nil {
		return err
	}
	cl, err := c.open()
	if err != nil {
		return err
	}
	defer cl.Close()
	do := showSubscriptions
	if c.has("alter") {
		do = alterSubscription
	} else if c.has("delete") {
		do = deleteSubscription
	}
	for _, err := range each(do(ctx, c, cl)) {
		c.failf("Error while executing client metrics command : %s\n", explain(err, ""))
	}
	return nil
}

func subscription(name string) config.Resource {
	return config.Resource{Kind: kmsg.ConfigResourceTypeClientMetrics, Name: name}
}

func alterSubscription(ctx context.Context, c *call, cl *kgo.Client) error {
	name := c.value("name")
	if c.has("generate-name") {
		id, err := ids.RandomUUID(rand.Reader)
		if err != nil {
			return err
		}
		name = id.String()
	}
	set, remove := map[string]string{}, []string(nil)
	for option, key := range map[string]string{"interval": "interval.ms", "metrics": "metrics", "match": "match"} {
		if value := strings.Join(c.values[option], ","); value != "" {
			set[key] = value
		} else if c.has(option) {
			remove = append(remove, key)
		}
	}
	err := config.Change(ctx, cl, subscription(name), set, remove)
	if err == nil {
		c.printf("Altered client metrics config for %s.\n", name)
	}
	return err
}

func deleteSubscription(ctx context.Context, c *call, cl *kgo.Client) error {
	of := subscription(c.value("name"))
	entries, err := config.Describe(ctx, cl, of, true)
	if err != nil {
		return err
	}
	var keys []string
	for _, e := range entries {
		keys = append(keys, e.Key)
	}
	if err = config.Change(ctx, cl, of, nil, keys); err == nil {
		c.printf("Deleted client metrics config for %s.\n", of.Name)
	}
	return err
}

// showSubscriptions implements --list and --describe.
func showSubscriptions(ctx context.Context, c *call, cl *kgo.Client) error {
	names, err := entityNames(ctx, cl, "client-metrics")
	switch {
	case err != nil:
		return err
	case c.has("list"):
		c.printLines(names)
		return nil
	case c.has("name") && !slices.Contains(names, c.value("name")):
		c.printf("The client metric resource %s doesn't exist and doesn't have dynamic config.\n", c.value("name"))
		return nil
	case c.has("name"):
		names = c.values["name"]
	}
	var failed []error
	for _, name := range names {
		c.printf("Client metrics configs for %s are:\n", name)
		entries, err := config.Describe(ctx, cl, subscription(name), true)
		for _, e := range entries {
			c.printf("  %s=%s\n", e.Key, orNull(e.Value))
		}
		if failed = append(failed, err); ctx.Err() != nil {
			break
		}
	}
	return errors.Join(failed...)
}

package scripts

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/cli/consume"
)

var consoleShareConsumer = Script{name: "kafka-console-share-consumer", summary: "This tool helps to read data from Kafka topics using share groups and outputs it to standard output.", usageOnBadOption: true, run: runConsoleShareConsumer, options: slices.Concat([]option{
	{name: "topic", arg: "topic", help: "REQUIRED: the topic to read"},
	{name: "group", arg: "group", help: "the share group (default: console-share-consumer)"},
	{name: "reject", help: "reject the records, instead of accepting them"},
	{name: "release", help: "release the records, so that they are delivered again"},
	{name: "reject-message-on-error", help: "not needed: every record can be formatted"},
	{name: "consumer-config", arg: "file", help: "deprecated: use --command-config"},
}, consoleConsumerOptions, connection)}

// shareFetchRecords is the largest number of records in one fetch, as max.poll.records of a Java client.
const shareFetchRecords = 500

func checkConsoleShareConsumer(c *call) error {
	if !c.has("topic") {
		return usage("--topic is a required argument")
	}
	if err := c.require("bootstrap-server"); err != nil {
		return err
	}
	if c.has("reject") && c.has("release") {
		return usage("At most one of --reject and --release may be specified.")
	}
	for _, r := range []renamed{{"consumer-property", "command-property"}, {"consumer-config", "command-config"}, {"property", "formatter-property"}} {
		if err := r.replace(c, "Option --%s is deprecated and will be removed in a future version. Use --%s instead."); err != nil {
			return err
		}
	}
	return nil
}

func runConsoleShareConsumer(ctx context.Context, c *call) error {
	if err := checkConsoleShareConsumer(c); err != nil {
		return err
	}
	p, err := c.properties()
	if err != nil {
		return err
	}
	if c.has("group") && p["group.id"] != "" && p["group.id"] != c.value("group") {
		return usage("The group ids provided in different places (directly using '--group', via '--consumer-property', or via '--consumer-config') do not match. Detected group ids: '%s'",
			strings.Join([]string{c.value("group"), p["group.id"]}, "', '"))
	}
	f, err := newFormatter(c)
	if err != nil {
		return err
	}
	size := bound(p["max.poll.records"], shareFetchRecords)
	if most := c.number("max-messages", -1); most > 0 { // a record that is fetched and not printed loses one of its deliveries
		size = min(size, most)
	}
	status := map[string]kgo.AckStatus{"": kgo.AckAccept, "reject": kgo.AckReject, "release": kgo.AckRelease}[c.only("reject", "release")]
	acks := consume.ShareAcks{Status: status, Timeout: finishTimeout}
	cl, err := c.open(append(acks.Options(), kgo.ClientID(cmp.Or(p["client.id"], "console-share-consumer")),
		kgo.ShareGroup(cmp.Or(c.value("group"), p["group.id"], "console-share-consumer")), kgo.ConsumeTopics(c.value("topic")),
		kgo.ShareMaxRecords(int32(size)), kgo.ShareMaxRecordsStrict(), consume.OneFetchPerPoll(), kgo.FetchMaxWait(500*time.Millisecond))...)
	if err != nil {
		return err
	}
	defer cl.Close()
	return c.consume(ctx, cl, f, acks.KeepLocks, func(printed []*kgo.Record) error {
		if err := acks.Finish(printed); err != nil {
			return tolerate(errors.New("Printed records were not acknowledged, and will be delivered again: " + exception(err, "")))
		}
		return nil
	})
}

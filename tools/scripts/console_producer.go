package scripts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/configs/properties"
	"github.com/gregorbroker/gregor/tools/cli/produce"
)

var consoleProducer = Script{name: "kafka-console-producer", summary: "This tool helps to read data from standard input and publish it to Kafka.", usageOnBadOption: true, run: runConsoleProducer, options: append([]option{
	{name: "topic", arg: "topic", help: "REQUIRED: the topic to write to"},
	{name: "sync", help: "wait for each record before the next one is read"},
	{name: "compression-codec", arg: "codec", optional: true, help: "none, gzip, snappy, lz4 or zstd; gzip without a value"},
	{name: "batch-size", arg: "bytes", number: true, help: "the largest size of a batch; a larger record is sent alone"},
	{name: "message-send-max-retries", arg: "number", number: true, help: "has no effect"},
	{name: "retry-backoff-ms", arg: "ms", number: true, help: "has no effect"},
	{name: "timeout", arg: "ms", number: true, help: "how long a record waits for others"},
	{name: "request-required-acks", arg: "acks", help: "0, 1 or -1 (all)"},
	{name: "request-timeout-ms", arg: "ms", number: true, help: "has no effect"},
	{name: "metadata-expiry-ms", arg: "ms", number: true, help: "has no effect"},
	{name: "max-block-ms", arg: "ms", number: true, help: "has no effect"},
	{name: "max-memory-bytes", arg: "bytes", number: true, help: "buffer.memory, which limits the size of a record as max.request.size does"},
	{name: "max-partition-memory-bytes", arg: "bytes", number: true, help: "deprecated: use --batch-size"},
	{name: "socket-buffer-size", arg: "bytes", number: true, help: "has no effect"},
	{name: "line-reader", arg: "class", help: "only Kafka's LineMessageReader is supported"},
	{name: "reader-property", arg: "name=value", repeated: true, help: "parse.key, key.separator, parse.headers, headers.delimiter, headers.separator, headers.key.separator, ignore.error, null.marker"},
	{name: "reader-config", arg: "file", help: "a file with these properties"},
	{name: "property", arg: "name=value", repeated: true, help: "deprecated: use --reader-property"},
	{name: "command-property", arg: "name=value", repeated: true, help: "a property of the producer"},
	{name: "producer-property", arg: "name=value", repeated: true, help: "deprecated: use --command-property"},
	{name: "producer.config", arg: "file", help: "deprecated: use --command-config"},
	brokerList,
}, connection...)}

// renamed is an option of the console scripts that has a new name. The field `old` is the deprecated
// name, and the field `now` is the new name.
type renamed struct{ old, now string }

// replace assigns the value of the deprecated option to the new option, and prints a warning.
func (r renamed) replace(c *call, warning string) error {
	if c.has(r.old) && c.has(r.now) {
		return usage("Options --%s and --%s cannot be specified together.", r.now, r.old)
	}
	if c.has(r.old) {
		c.values[r.now] = c.values[r.old]
		fmt.Fprintf(c.out, warning+"\n", r.old, r.now)
	}
	return nil
}

func runConsoleProducer(ctx context.Context, c *call) error {
	c.joinAliases(renamed{brokerList.name, "bootstrap-server"})
	if err := c.require("topic"); err != nil {
		return err
	}
	for _, r := range []renamed{{"producer.config", "command-config"}, {"producer-property", "command-property"}, {"property", "reader-property"}} {
		if err := r.replace(c, "Warning: --%s is deprecated and will be removed in a future version. Use --%s instead."); err != nil {
			return err
		}
	}
	if err := c.require("bootstrap-server"); err != nil {
		return err
	}
	if class := c.value("line-reader"); class != "" && class != "org.apache.kafka.tools.LineMessageReader" {
		return noJavaClass(class)
	}
	lines, err := lineReader(c)
	if err != nil {
		return err
	}
	p, err := c.properties()
	if err != nil {
		return err
	}
	settings, err := c.producerSettings(p)
	if err != nil {
		return err
	}
	w, options, err := produce.NewWriter(settings)
	if err != nil {
		return err
	}
	cl, err := c.open(append(options, kgo.ClientID(cmp.Or(p["client.id"], "console-producer")))...)
	if err != nil {
		return err
	}
	defer cl.Close()
	return producerError(ctx, c.value("topic"), w.Run(ctx, cl, produce.Input{Reader: c.in, Parse: produce.ParseWith(lines.Parse), LikeJava: true}))
}

// producerSettings applies the options and the properties that are supported. Other properties of a Java producer are ignored.
func (c *call) producerSettings(p map[string]string) (_ produce.Settings, err error) {
	number := func(option, property string, otherwise int64) int {
		if text, ok := p[property]; ok {
			n, bad := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
			if otherwise = n; bad != nil || n < 0 {
				err = fmt.Errorf("Invalid value %s for configuration %s: write a number of 0 or more", text, property)
			}
		}
		return int(min(max(c.number(option, otherwise), 0), math.MaxInt32))
	}
	s := produce.Settings{Topic: c.value("topic"), Acks: cmp.Or(c.value("request-required-acks"), p["acks"], "-1"), Compression: "none", CreatesTopic: true, Sync: c.has("sync"), SignalGrace: finishTimeout,
		Limit:      produce.Limit{Bytes: number("", "max.request.size", 1<<20), Property: "max.request.size"},
		BatchBytes: number("max-partition-memory-bytes", "", int64(number("batch-size", "batch.size", math.MaxInt32))),
		Linger:     time.Duration(number("timeout", "linger.ms", 100)) * time.Millisecond,
		Timeout:    time.Duration(number("", "delivery.timeout.ms", 120_000)) * time.Millisecond}
	s.BatchBytes = max(s.BatchBytes, 1) // 0 turns batching off
	if memory := number("max-memory-bytes", "buffer.memory", 32<<20); memory < s.Limit.Bytes {
		s.Limit = produce.Limit{Bytes: memory, Property: "buffer.memory"}
	}
	if c.has("compression-codec") {
		s.Compression = cmp.Or(c.value("compression-codec"), "gzip")
	}
	s.Report = func(_ int, err error) {
		text := inJava(err).Error()
		if e, ok := errors.AsType[produce.TooLargeError](err); ok {
			text = fmt.Sprintf("%s: The message is %d bytes when serialized which is larger than %d, which is the value of the %s configuration.",
				exceptionClass(kerr.MessageTooLarge), e.Size, e.Bytes, e.Property)
		}
		c.warnf("Error when sending message to topic %s with error: %s\n", s.Topic, text)
	}
	return s, err
}

// producerError returns nil if all lines were written.
func producerError(ctx context.Context, topic string, o produce.Outcome) error {
	tried := o.Written + len(o.Failed) + len(o.Unanswered)
	errs := []error{inJava(produce.WithMissingACL(o.Stopped, topic))}
	if ctx.Err() != nil {
		errs[0] = fmt.Errorf("Interrupted: %d of the %d lines read were written.", o.Written, tried)
	}
	if len(o.Failed) > 0 {
		errs = append(errs, fmt.Errorf("%d of %d records were not written: %s.", len(o.Failed), tried, produce.LineNumbers(o.Failed)))
	}
	if len(o.Unanswered) > 0 {
		errs = append(errs, fmt.Errorf("%d of %d records were not acknowledged: %s.", len(o.Unanswered), tried, produce.LineNumbers(o.Unanswered)))
	}
	if o.Next > 0 && len(errs) > 1 {
		errs = append(errs, fmt.Errorf("Nothing was sent from line %d on.", o.Next))
	}
	return errors.Join(errs...)
}

func lineReader(c *call) (*produce.Lines, error) {
	props := map[string]string{}
	if c.has("reader-config") {
		var err error
		if props, err = properties.ReadFile(c.value("reader-config")); err != nil {
			return nil, err
		}
	}
	maps.Copy(props, c.pairs("reader-property"))
	return produce.NewLines(c.value("topic"), props)
}

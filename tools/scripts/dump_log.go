package scripts

import (
	"cmp"
	"context"
	"fmt"
	"strings"
)

var dumpLog = Script{name: "kafka-dump-log", summary: "This tool helps to parse a log file and dump its contents to the console, useful for debugging a seemingly corrupt log segment.", run: runDumpLog, options: []option{
	{name: "files", arg: "file,...", help: "REQUIRED: segments, indexes and snapshots"},
	{name: "deep-iteration", help: "print a line for each record"},
	{name: "print-data-log", help: "also print keys and values; every decoder option includes this"},
	{name: "skip-record-metadata", help: "print only the keys and values of records"},
	{name: "max-bytes", arg: "size", number: true, help: "print only the batches within this size"},
	{name: "max-message-size", arg: "size", number: true, help: "not needed: indexes are compared with batches of any size"},
	{name: "verify-index-only", help: "compare an index with its segment, and print no entries"},
	{name: "index-sanity-check", help: "only check that the entries of an index ascend"},
	{name: "key-decoder-class", arg: "class", optional: true, help: "StringDecoder (default), LongDecoder or IntegerDecoder of org.apache.kafka.tools.api"},
	{name: "value-decoder-class", arg: "class", optional: true, help: "the same for values"},
	{name: "offsets-decoder", help: "decode the records of __consumer_offsets"},
	{name: "transaction-log-decoder", help: "decode the records of __transaction_state"},
	{name: "cluster-metadata-decoder", help: "decode the records of __cluster_metadata; secrets are printed as [hidden]"},
	{name: "share-group-state-decoder", help: "decode the records of __share_group_state"},
	{name: "remote-log-metadata-decoder", help: "decode the records of __remote_log_metadata"},
}}

// dumpDecoders has the options that select a decoder. The first one that is given applies.
var dumpDecoders = []struct{ option, decoder string }{
	{"offsets-decoder", "groups"}, {"transaction-log-decoder", "transactions"}, {"cluster-metadata-decoder", "metadata"},
	{"share-group-state-decoder", "shares"}, {"remote-log-metadata-decoder", "remote"},
}

func runDumpLog(ctx context.Context, c *call) (err error) {
	if err := c.require("files"); err != nil {
		return err
	}
	o := DumpOptions{SkipMetadata: c.has("skip-record-metadata"), MaxBytes: c.number("max-bytes", -1), Escape: c.text,
		VerifyOnly: c.has("verify-index-only"), SanityOnly: c.has("index-sanity-check")}
	decoder := ""
	for _, d := range dumpDecoders {
		if c.has(d.option) {
			decoder = cmp.Or(decoder, d.decoder)
		}
	}
	o.Contents = decoder != "" || c.count("print-data-log", "key-decoder-class", "value-decoder-class") > 0
	o.Records = o.Contents || c.has("deep-iteration")
	if o.Key, err = decoderClass(c, "key-decoder-class"); err != nil {
		return err
	}
	if o.Value, err = decoderClass(c, "value-decoder-class"); err != nil {
		return err
	}
	failed, err := c.offline.DumpLog(commaList(c.value("files")), decoder, o, untilDone{ctx, c.out}, c.err)
	c.failed = failed > 0
	return err
}

func decoderClass(c *call, option string) (func([]byte) string, error) {
	switch kind := strings.TrimPrefix(c.value(option), "org.apache.kafka.tools.api."); kind {
	case "", "StringDecoder":
		return func(b []byte) string { return string(b) }, nil
	case "LongDecoder", "IntegerDecoder":
		return deserializer(c, strings.TrimSuffix(kind, "Decoder")+"Deserializer"), nil
	}
	return nil, fmt.Errorf("--%s: %w", option, noJavaClass(c.value(option)))
}

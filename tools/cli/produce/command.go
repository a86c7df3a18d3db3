// Package produce implements gregor produce, which writes lines of text as records.
package produce

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/schollz/progressbar/v3"
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// flags are the flags of gregor produce.
type flags struct {
	cli.Options
	file, keySeparator, null, acks, compression, input string
	partitioner                                        string
	headers                                            []string
	partition                                          int32
	timeout                                            time.Duration
	keepPartitions                                     bool
	key, value                                         partSchema
}

// Command returns gregor produce.
func Command() *cobra.Command {
	var f flags
	cmd := &cobra.Command{
		Use: "produce TOPIC", Short: "Produce one record per line of standard input or a file",
		Long: `produce writes one record per line, and keeps their order. Lines may end with LF, CRLF or CR.
The text may have a byte order mark, and needs one if it is UTF-16.
It names each line that it cannot write, writes the others, and then exits with status 1.
A record may be as large as the topic allows, unless the client's properties have max.request.size.
A line above 8 MiB is skipped as soon as it is too long for that.
A key, and so its tombstone, must go to the partition that the topic's other producers choose:
use --partitioner crc32 if they are built on librdkafka, as kcat and confluent-kafka are.

With --key-separator, --schema or --input json it skips blank lines. Otherwise a blank line
is an empty record.
--input json reads what 'gregor consume -o json' prints, and keeps keys, values, headers and
timestamps, also binary ones and nulls.`,
		Example: `  echo hello | gregor produce greetings -b broker:9092
  gregor produce users --file users.tsv --key-separator $'\t' --compression zstd
  echo hello | gregor produce greetings --partition 2 --header source=test
  echo ann:NULL | gregor produce users --key-separator : --null NULL --partitioner crc32
  echo '{"id":7}' | gregor produce orders --schema orders-value
  gregor consume orders -o json | gregor produce copy --input json --keep-partitions`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 {
				return human.Usage("name one topic: gregor produce TOPIC")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd, args[0]) },
	}
	f.Register(cmd)
	cmd.ValidArgsFunction = cli.Complete(&f.Options, cli.Topics)
	fl := cmd.Flags()
	fl.StringVarP(&f.file, "file", "f", "", "read this `file` instead of the standard input")
	fl.StringVarP(&f.keySeparator, "key-separator", "k", "", "`text` between key and value (default: the records have no key)")
	fl.StringVar(&f.null, "null", "", "`text` that stands for a null value (tombstone), which deletes the key in a compacted topic")
	fl.StringVar(&f.input, "input", "text", "`format` of the lines: text, or json as consume prints it")
	fl.StringArrayVarP(&f.headers, "header", "H", nil, "`key=value`: a header for each record; may be given several times")
	fl.Int32Var(&f.partition, "partition", 0, "write all records to the partition with this `number` (default: chosen by the key)")
	fl.StringVar(&f.partitioner, "partitioner", "murmur2", "`hash` that chooses the partition of a key: "+partitionerHelp)
	fl.BoolVar(&f.keepPartitions, "keep-partitions", false, "with --input json: write each record to the partition that its line names")
	fl.StringVar(&f.acks, "acks", "all", "required acknowledgements: all, 1 (the leader) or 0")
	fl.StringVar(&f.compression, "compression", "none", "none, gzip, snappy, lz4 or zstd")
	fl.DurationVar(&f.timeout, "timeout", 30*time.Second, "stop if a record is not acknowledged within this `duration`")
	f.RegisterRegistry()
	f.value.register(cmd, schema.Value)
	f.key.register(cmd, schema.Key)
	return command.Acts(cmd)
}

// deliveryTimeout limits the time until a record is acknowledged, as delivery.timeout.ms does for Java's producer.
const deliveryTimeout = 2 * time.Minute

// Options returns the client's options for acks and a compression codec.
func Options(acks, codec string) ([]kgo.Opt, error) {
	out := []kgo.Opt{kgo.RecordDeliveryTimeout(deliveryTimeout), kgo.AllowIdempotentProduceCancellation()} // no caller sends a cancelled record again
	switch acks {
	case "all", "-1":
	case "1":
		out = append(out, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	case "0":
		out = append(out, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
	default:
		return nil, human.Usage("acks %q: write all, 1 or 0", acks)
	}
	codecs := map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()}
	c, ok := codecs[codec]
	if !ok {
		return nil, human.Usage("compression %q: write none, gzip, snappy, lz4 or zstd", codec)
	}
	return append(out, kgo.ProducerBatchCompression(c)), nil
}

func (f *flags) run(cmd *cobra.Command, topic string) error {
	p, err := f.newParser(topic, cmd.Flags().Changed("partition"))
	if err != nil {
		return err
	}
	settings, err := f.settings(cmd, topic)
	if err != nil {
		return err
	}
	if err := f.loadSchemas(cmd); err != nil {
		return err
	}
	w, options, err := NewWriter(settings)
	if err != nil {
		return err
	}
	in := cmd.InOrStdin()
	if f.file != "" {
		file, err := os.Open(f.file)
		if err != nil {
			return err
		}
		defer file.Close()
		in = file
	}
	cl, err := f.Open(options...)
	if err != nil {
		return err
	}
	defer cl.Close()
	if p.partitions, err = countPartitions(cmd.Context(), cl, topic, p.partition); err != nil {
		return f.Error(WithMissingACL(err, topic))
	}
	cli.WarnOfInternalTopics(cmd, topic)
	input := withProgress(in)
	outcome := w.Run(cmd.Context(), cl, Input{Reader: input, Parse: p.parse, isJSON: f.input == "json" || f.value.encoder != nil})
	input.bar.End()
	written := outcome.Written
	if err = outcome.asError(topic); err != nil {
		err = f.Error(err)
	}
	if f.JSON() {
		result := map[string]any{"topic": topic, "records": written}
		if settings.dryRun {
			result["dryRun"] = true
		}
		return errors.Join(err, command.JSON(cmd.OutOrStdout(), []map[string]any{result}))
	}
	result := human.Result(settings.dryRun, "written")
	if f.acks == "0" && !settings.dryRun {
		result = "sent; with --acks 0 the brokers do not confirm delivery"
	}
	fmt.Fprintf(cmd.OutOrStdout(), "%s: %s %s\n", topic, human.Count(written, "record", "records"), result)
	return err
}

const (
	// maxLineErrors is the number of lines whose errors are printed.
	maxLineErrors = 10
	// defaultRequestBytes is a little less than the default of socket.request.max.bytes. A broker closes the
	// connection without an answer if a request is larger.
	defaultRequestBytes = 100<<20 - 1024
)

func (f *flags) settings(cmd *cobra.Command, topic string) (Settings, error) {
	s := Settings{Topic: topic, Acks: f.acks, Compression: f.compression, Limit: Limit{defaultRequestBytes, "max.request.size"}, Timeout: f.timeout, SignalGrace: 2 * time.Second}
	hasher, known := hashers[f.partitioner]
	switch {
	case !known:
		return s, human.Usage("--partitioner %q: write %s", f.partitioner, partitionerHelp)
	case cmd.Flags().Changed("partitioner") && (f.keepPartitions || cmd.Flags().Changed("partition")):
		return s, human.Usage("--partitioner excludes --partition and --keep-partitions")
	}
	s.hasher, s.dryRun = hasher, command.DryRun(cmd)
	reported := 0
	s.Report = func(line int, err error) {
		if reported++; reported <= maxLineErrors {
			command.Notice("line %d: %v", line, err)
		}
	}
	if f.timeout <= 0 {
		return s, human.Usage("--timeout %v: write a duration like 30s", f.timeout)
	}
	if cli.IsEmbedded(cmd.Context()) { // the standard error and the profiles belong to another program
		s.Report = func(_ int, err error) { fmt.Fprintln(cmd.ErrOrStderr(), err) }
		return s, nil
	}
	text, err := f.Property(s.Limit.Property)
	if err != nil || text == "" {
		return s, err
	}
	if s.Limit.Bytes, err = strconv.Atoi(strings.TrimSpace(text)); err != nil || s.Limit.Bytes < 1 {
		return s, human.Usage("%s=%s: write a size of at least 1 byte", s.Limit.Property, text)
	}
	return s, nil
}

// asError returns nil if all lines were written.
func (o Outcome) asError(topic string) error {
	if errors.As(o.Stopped, new(admin.ClosedError)) && o.Written == 0 && len(o.Unanswered) == 0 {
		return o.Stopped
	}
	var errs []error
	if len(o.Failed) > 0 {
		errs = append(errs, fmt.Errorf("%s bad or refused, and not written: %s", human.Count(len(o.Failed), "line was", "lines were"), LineNumbers(o.Failed)))
	}
	if len(o.Unanswered) > 0 {
		errs = append(errs, fmt.Errorf("%s not acknowledged, and may be missing: %s", human.Count(len(o.Unanswered), "line was", "lines were"), LineNumbers(o.Unanswered)))
	}
	stopped := WithMissingACL(o.Stopped, topic)
	if o.Next > 0 {
		stopped = fmt.Errorf("stopped before line %d: %w", o.Next, stopped)
	}
	return errors.Join(append(errs, stopped)...)
}

// WithMissingACL replaces the description of an error of authorization by its fix, and returns other errors unchanged. A broker answers
// InitProducerId with CLUSTER_AUTHORIZATION_FAILED if the user may write to no topic, so the fix is the same.
func WithMissingACL(err error, topic string) error {
	for _, code := range []*kerr.Error{kerr.TopicAuthorizationFailed, kerr.ClusterAuthorizationFailed} {
		if errors.Is(err, code) {
			return fmt.Errorf("%s: the user needs WRITE on the topic; 'gregor acl allow User:NAME write --topic %s' grants it. "+
				"A DENY wins, and 'gregor acl who --topic %[2]s' shows it", code.Message, topic)
		}
	}
	return err
}

// countPartitions returns an error if the topic or the wanted partition does not exist.
func countPartitions(ctx context.Context, cl *kgo.Client, topic string, wanted int32) (int32, error) {
	found, err := admin.FindTopics(ctx, cl, topic)
	if err != nil {
		return 0, err
	}
	if err := admin.TypedTopicError(ctx, cl, found[topic]); err != nil {
		return 0, err
	}
	n := int32(len(found[topic].Partitions))
	if wanted >= n {
		return 0, fmt.Errorf("topic %s has no partition %d: write a number from 0 to %d", topic, wanted, n-1)
	}
	return n, nil
}

// progressReader shows how much of a regular file was read.
type progressReader struct {
	in  io.Reader
	bar *command.Progress
}

func withProgress(in io.Reader) progressReader {
	r := progressReader{in: in}
	file, ok := in.(*os.File)
	if !ok {
		return r
	}
	if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
		r.bar = command.NewProgress(os.Stderr, "writing", progressbar.OptionShowBytes(true))
		r.bar.SetTotal(info.Size())
	}
	return r
}

func (r progressReader) Read(p []byte) (int, error) {
	n, err := r.in.Read(p)
	r.bar.Add(int64(n))
	return n, err
}

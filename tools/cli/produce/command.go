// Package produce implements gregor produce, which writes lines of text as records.
package produce

import (
	"cmp"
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
	"github.com/gregorbroker/gregor/tools/admin/keyhash"
	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// flags are the flags of gregor produce.
type flags struct {
	cli.Options
	file, keySeparator, null, acks, compression, input string
	partitioner, keyField, delimiter                   string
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

On a compacted topic, a key must go to the partition that has its earlier values. The command reads
a sample of the topic, which needs READ, and uses the partitioner that fits. If none fits, as after
added partitions, it stops and asks for --partitioner or --partition. Other topics use murmur2 by
default.

With --key-separator, --key-field, --schema or --input json it skips blank lines. Otherwise a
blank line is an empty record.
--input json reads what 'gregor consume -o json' prints, and keeps keys, values, headers and
timestamps, also binary ones and nulls. A key or a value may also be any other JSON, and the
headers one object.
--input csv writes each row as a JSON object, whose fields the first row names. It finds the
delimiter among comma, semicolon, tab and |, and asks for --delimiter if two fit. It skips empty
rows. Each cell becomes a string, unless --schema gives its field another type.
--key-field takes the key from a column, or from a field or a JSON path of the value. It replaces
the key of --input json.`,
		Example: `  echo hello | gregor produce greetings -b broker:9092
  gregor produce users --file users.tsv --key-separator $'\t' --compression zstd
  echo hello | gregor produce greetings --partition 2 --header source=test
  gregor produce users --file users.csv --input csv --key-field id
  echo ann:NULL | gregor produce users --key-separator : --null NULL
  echo '{"id":7}' | gregor produce orders --schema orders-value --key-field id`,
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
	fl.StringVar(&f.input, "input", "text", "`format` of the lines: text, csv, or json as consume prints it")
	fl.StringVar(&f.keyField, "key-field", "", "take the key from the column or JSON field with this `name`")
	fl.StringVar(&f.delimiter, "delimiter", "", "`character` between the cells of --input csv (default: found in the first rows)")
	fl.StringArrayVarP(&f.headers, "header", "H", nil, "`key=value`: a header for each record; may be given several times")
	fl.Int32Var(&f.partition, "partition", 0, "write all records to the partition with this `number` (default: chosen by the key)")
	fl.StringVar(&f.partitioner, "partitioner", "", "`hash` that chooses the partition of a key: "+keyhash.Help)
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
	acksOnly, err := acksOptions(acks)
	if err != nil {
		return nil, err
	}
	codecs := map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()}
	c, ok := codecs[codec]
	if !ok {
		return nil, human.Usage("compression %q: write none, gzip, snappy, lz4 or zstd", codec)
	}
	return append(append(out, acksOnly...), kgo.ProducerBatchCompression(c)), nil
}

func acksOptions(acks string) ([]kgo.Opt, error) {
	switch acks {
	case "all", "-1":
		return nil, nil
	case "1":
		return []kgo.Opt{kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()}, nil
	case "0":
		return []kgo.Opt{kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite()}, nil
	}
	return nil, human.Usage("acks %q: write all, 1 or 0", acks)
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
	input, err := p.newInput()
	if err != nil {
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
	p.placement = &placement{ctx: cmd.Context(), cl: cl, topic: topic, partitions: p.partitions, chosen: settings.partitioner}
	p.placement.warn = func(text string) { command.Warn(cmd, text) }
	progress := withProgress(in)
	input.Reader = progress
	outcome := w.Run(cmd.Context(), cl, input)
	progress.bar.End()
	if err = outcome.asError(topic); err != nil {
		err = f.Error(err)
	}
	if settings.dryRun && cli.IsEmbedded(cmd.Context()) { // the console's preview has one line, and shows only the error
		err = cmp.Or(outcome.FirstFailure, err)
	}
	return errors.Join(err, f.printResult(cmd, result{settings.dryRun, outcome.Written, topic}))
}

// result is what the command prints. Its JSON names must not change, because scripts use them.
type result struct {
	DryRun  bool   `json:"dryRun,omitempty"`
	Records int    `json:"records"`
	Topic   string `json:"topic"`
}

func (f *flags) printResult(cmd *cobra.Command, r result) error {
	if f.JSON() {
		return command.JSON(cmd.OutOrStdout(), []result{r})
	}
	text := human.Result(r.DryRun, "written")
	if f.acks == "0" && !r.DryRun {
		text = "sent; with --acks 0 the brokers do not confirm delivery"
	}
	_, err := fmt.Fprintf(cmd.OutOrStdout(), "%s: %s %s\n", r.Topic, human.Count(r.Records, "record", "records"), text)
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
	if cmd.Flags().Changed("partitioner") {
		var err error
		if s.partitioner, err = keyhash.Parse(f.partitioner); err != nil {
			return s, human.Usage("--partitioner: %v", err)
		}
		if f.keepPartitions || cmd.Flags().Changed("partition") {
			return s, human.Usage("--partitioner excludes --partition and --keep-partitions")
		}
	}
	s.dryRun = command.DryRun(cmd)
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

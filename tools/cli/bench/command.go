package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/cli/produce"
	"github.com/gregorbroker/gregor/tools/human"
)

// topicName is the topic that gregor bench creates and deletes.
const topicName = "gregor-bench"

// largeRecordBytes is the size above which a record needs more than the default limits for a batch. maxRecordBytes
// fits into a request of the default size.
const largeRecordBytes, maxRecordBytes = 999_000, 100_000_000

// flags are the flags of gregor bench.
type flags struct {
	cli.Options
	records, size, rate int
	partitions          int32
	replicas            int16
	acks, compression   string
}

// Command returns gregor bench.
func Command() *cobra.Command {
	var f flags
	cmd := &cobra.Command{
		Use: "bench", Short: "Benchmark produce and consume performance", Args: command.NoArgs,
		Long: `bench creates the topic ` + topicName + `, writes records into it, reads them, and deletes
it. If the topic exists already, nothing is done.`,
		Example: `  gregor bench -b broker:9092
  gregor bench --records 100000 --size 100 --rate 10000 --acks 1 -o json`,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	f.Register(cmd)
	fl := cmd.Flags()
	fl.IntVar(&f.records, "records", 1_000_000, "`number` of records")
	fl.IntVar(&f.size, "size", 1024, "size of each record in `bytes`")
	fl.IntVar(&f.rate, "rate", 0, "`records` to write in a second, to measure latencies at that load (default: as many as possible)")
	fl.Int32Var(&f.partitions, "partitions", 6, "`number` of partitions")
	fl.Int16Var(&f.replicas, "replicas", 0, "`number` of replicas (default: default.replication.factor, or else up to 3)")
	fl.StringVar(&f.acks, "acks", "all", "required acknowledgements: all, 1 (the leader) or 0")
	fl.StringVar(&f.compression, "compression", "none", "none, gzip, snappy, lz4 or zstd")
	return command.Acts(cmd)
}

func (f *flags) run(cmd *cobra.Command) error {
	if f.records < 1 || f.size < 1 || f.partitions < 1 || f.rate < 0 || f.replicas < 0 {
		return human.Usage("--records, --size and --partitions must be at least 1, and --rate and --replicas must not be negative")
	}
	if f.size > maxRecordBytes {
		return human.Usage("--size %d: write at most %d", f.size, maxRecordBytes)
	}
	options, err := produce.Options(f.acks, f.compression)
	if err != nil {
		return err
	}
	if f.size > largeRecordBytes {
		options = append(options, kgo.ProducerBatchMaxBytes(int32(f.batchBytes())))
	}
	cl, err := f.Open(append(options, kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
	if err != nil {
		return err
	}
	defer cl.Close()
	if command.DryRun(cmd) {
		return f.preview(cmd, cl)
	}
	results, err := f.measure(cmd.Context(), cl)
	if err != nil {
		return f.Error(err)
	}
	if f.JSON() {
		return command.JSON(cmd.OutOrStdout(), results)
	}
	return command.Table(cmd.OutOrStdout(), func(t io.Writer) { printResults(t, results) })
}

func (f *flags) topicSpec(configs map[string]*string) kmsg.CreateTopicsRequestTopic {
	return topic.Spec(topicName, f.partitions, cmp.Or(f.replicas, -1), configs)
}

// preview checks that the topic can be created. It has no results, so it prints no JSON.
func (f *flags) preview(cmd *cobra.Command, cl *kgo.Client) error {
	_, err := topic.Create(cmd.Context(), cl, f.topicSpec(nil), topic.How{ValidateOnly: true})
	if err != nil {
		return f.Error(fmt.Errorf("create the topic %s: %w", topicName, err))
	}
	if !f.JSON() {
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: %s of %s would be written, read and deleted\n", topicName, human.Count(f.records, "record", "records"), human.Bytes(int64(f.size)))
	}
	return err
}

// batchBytes returns the size of a batch that has room for one record and its header.
func (f *flags) batchBytes() int { return f.size + 1024 }

func (f *flags) measure(ctx context.Context, cl *kgo.Client) (_ []Result, err error) {
	var configs map[string]*string
	if f.size > largeRecordBytes {
		configs = map[string]*string{"max.message.bytes": new(strconv.Itoa(f.batchBytes()))}
	}
	// After a signal the answer is still needed, to know whether there is a topic to delete.
	if _, err := topic.Create(context.WithoutCancel(ctx), cl, f.topicSpec(configs), topic.How{}); err != nil {
		return nil, fmt.Errorf("create the topic %s: %w", topicName, err)
	}
	defer func() {
		if e := topic.Purge(context.WithoutCancel(ctx), cl, topicName); e != nil {
			err = errors.Join(err, fmt.Errorf("delete the topic %s: %w", topicName, e))
		}
	}()
	bar := command.NewProgress(os.Stderr, "writing and reading")
	bar.SetTotal(2 * int64(f.records))
	defer bar.End()
	produced, err := measureProduce(ctx, cl, topicName, f.records, f.size, f.rate, bar)
	if err != nil {
		return nil, err
	}
	cl.AddConsumeTopics(topicName)
	consumed, err := measureConsume(ctx, cl, f.records, bar)
	return []Result{produced, consumed}, err
}

func printResults(t io.Writer, results []Result) {
	fmt.Fprintln(t, "OPERATION\tRECORDS\tSECONDS\tRECORDS/S\tMB/S\tP50 MS\tP99 MS\tMAX MS")
	for _, r := range results {
		fmt.Fprintf(t, "%s\t%d\t%.2f\t%.0f\t%.1f", r.Operation, r.Records, r.Seconds, r.PerSecond, r.MegaBytes)
		if r.Operation == "produce" {
			fmt.Fprintf(t, "\t%.2f\t%.2f\t%.2f\n", r.P50, r.P99, r.Max)
		} else {
			fmt.Fprint(t, "\t-\t-\t-\n")
		}
	}
}

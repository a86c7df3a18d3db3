package offline

import (
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gregorbroker/gregor/storage/journal"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/cli/dump"
	"github.com/gregorbroker/gregor/tools/human"
)

// dumpFlags are the flags of gregor dump. They include all flags of kafka-dump-log.
type dumpFlags struct {
	output, decoder    string
	records, printData bool
	files              []string
	theirs             map[dump.Decoder]*bool // the flags of kafka-dump-log that select a decoder
}

// DumpCommand returns gregor dump.
func DumpCommand() *cobra.Command {
	f := dumpFlags{}
	cmd := &cobra.Command{
		Use:   "dump FILE|DIR...",
		Short: "Dump log segments, indexes and snapshots",
		Long: `Prints segments, indexes, snapshots, checkpoints and the other files of a data
directory, Kafka's or gregor's, one entry per line. Nothing is written. Damaged files
are printed as far as they can be read; the exit code is then 1. After a crash, a
segment includes the records that only the journal of its directory has.

In JSON (-o json) every line is one object with the members "file" and "kind".
Keys and values that are not text have the name's ending Base64.

It also accepts kafka-dump-log.sh's --files, --print-data-log and --deep-iteration,
and its flags for decoders, such as --offsets-decoder.`,
		Example: `  gregor dump /var/lib/kafka/data/orders-0/00000000000000000000.log --records
  gregor dump /var/lib/kafka/data/__cluster_metadata-0 --records -o json | jq 'select(.type=="TopicRecord").data.name'`,
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd, append(f.files, args...)) },
	}
	fl := cmd.Flags()
	fl.StringVarP(&f.output, "output", "o", "text", "text or json")
	fl.BoolVarP(&f.records, "records", "r", false, "with the records of every batch")
	fl.StringVar(&f.decoder, "decoder", "", "`kind` of the records: plain, metadata, groups, transactions, shares or remote (default: as the partition's directory is named)")
	fl.StringSliceVar(&f.files, "files", nil, "comma-separated files, as kafka-dump-log takes them")
	fl.BoolVar(&f.printData, "print-data-log", false, "the same as --records")
	fl.Bool("deep-iteration", false, "accepted for kafka-dump-log's sake; checksums are always verified")
	f.theirs = map[dump.Decoder]*bool{}
	for d, name := range map[dump.Decoder]string{dump.Metadata: "cluster-metadata", dump.Groups: "offsets", dump.Transactions: "transaction-log", dump.Shares: "share-group-state",
		dump.Remote: "remote-log-metadata"} {
		f.theirs[d] = fl.Bool(name+"-decoder", false, "the same as --records --decoder "+string(d))
	}
	fl.VisitAll(func(x *pflag.Flag) {
		x.Hidden = x.Name == "files" || x.Name == "print-data-log" || x.Name == "deep-iteration" || strings.HasSuffix(x.Name, "-decoder")
	})
	return cmd
}

func (f dumpFlags) run(cmd *cobra.Command, paths []string) error {
	if len(paths) == 0 {
		return human.Usage("name a file or directory: gregor dump FILE|DIR...")
	}
	asJSON, err := command.WantsJSON(f.output)
	if err != nil {
		return err
	}
	o := dump.Options{JSON: asJSON, Records: f.records || f.printData, Decoder: dump.Decoder(f.decoder)}
	for d, said := range f.theirs {
		if *said {
			o.Records, o.Decoder = true, d
		}
	}
	if o.Decoder != dump.ByFolder && !slices.Contains(dump.Decoders, o.Decoder) {
		return human.Usage("--decoder %q: write one of %v", f.decoder, dump.Decoders)
	}
	if runtime.GOOS == "windows" {
		paths = expandWildcards(paths)
	}
	damaged, err := dump.Run(journal.NewView(vfs.OS), paths, o, cmd.OutOrStdout())
	if err == nil && damaged > 0 {
		err = fmt.Errorf("%d damaged places; the lines with damage describe them", damaged)
	}
	return err
}

// expandWildcards replaces * and ?, which the shells of Windows leave to the program. A bracket is no wildcard there.
func expandWildcards(patterns []string) (paths []string) {
	for _, pattern := range patterns {
		matches, err := filepath.Glob(strings.ReplaceAll(pattern, "[", "[[]"))
		if err != nil || len(matches) == 0 {
			matches = []string{pattern} // the dump reports a missing file
		}
		paths = append(paths, matches...)
	}
	return paths
}

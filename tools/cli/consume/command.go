// Package consume implements gregor consume, which prints the records of topics.
package consume

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/filter"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// flags are the flags of gregor consume.
type flags struct {
	cli.Options
	from, until, keySeparator, share, group string
	query, queryAs, queryIn                 string
	partitions                              []int32 // nil = all
	timeout                                 time.Duration
	follow, committed, decode, latest       bool
	keyText, format                         string
	key                                     []byte   // nil without --key
	template                                template // nil without --format
	toldOfDecode                            bool
	count                                   int64
	decoding                                *decoding      // nil without --decode
	filter                                  *filter.Filter // nil without --filter
	stop                                    position       // of --until
}

const description = `consume prints the values of all committed records that exist now, and ends. With --follow
it waits for more. A notice says when an open transaction holds records back. If it cannot read a
partition to its end, it prints the others, names the partition, and exits with status 1.
With --committed=false it prints all records, and -o json gives those of an aborted or undecided
transaction the field "transaction". With --group and --follow, all transactions count as undecided.

--latest prints the last value of each key, and nothing for a key whose last record is a tombstone.
If a key is in several partitions, the timestamps decide, as in 'gregor topic copy'. It reads the
range twice, and holds at most 10 million keys. --filter then reads only these last values.

--format knows the verbs of rpk and kcat: %t topic, %p partition, %o offset, %d or %T timestamp,
%k key, %v or %s value, %K and %V or %S their lengths, %h headers, %H their number, and %i a counter.
Modifiers are those of rpk, such as %v{hex}, %d{go[15:04:05]} and %h{%k=%v }. End it with \n.

With --from OFFSET, a partition that ends before the offset is an error. A notice names
offsets that were deleted. A time stands for the first offset whose timestamp is at least
as new, so older records after that offset are printed too.
With --until it ends each partition where --from would begin it: before that offset, or before the
first record from that time on. A record that follows with an older timestamp is not printed.
So --until X and --from X together print each record once, and --until -10 leaves out the
last 10 records of each partition. If --until is after the end, it means the present end.

With --filter it fetches the whole range, and prints only the records that match, like the
console's search. The filter reads the stored bytes, or with --decode the JSON. --from -10
counts records before the filter, and --count after it. A group commits the others too.

With --group it begins at the offsets of a consumer group, and commits what it has printed,
unless --dry-run is given.
With --group and --follow it joins the group, and shares the partitions with its members.
Without --follow the group must have no members, and two runs for the same partitions must not overlap.
If another program commits for its partitions meanwhile, it keeps those offsets and exits with 1.
With --share it reads as a member of a share group, and accepts each record after it has printed it.
It ends when no record is available. It locks up to 500 records at a time, or --count, renews the
locks for a slow reader, and returns the records that it has not printed.

For a group, a line is printed when the next program has read it from the pipe or socket, or when
the file is fsynced. The command waits for that without a limit, and exits with status 1 if it leaves
lines unread. So the group keeps the records that 'head' (up to 1,000 lines) or an interrupted shell
loop leaves. Lines that a program reads ahead count as read, as with 'jq | head'. On macOS, a group
cannot write to a socket or a named pipe, because the system does not report what was read.

With --decode a record that does not fit its schema is printed as stored, and the exit code is 1.
If the registry fails, it stops before the record. 'gregor help schema' describes the JSON.

Ctrl+C stops the command between two lines. If it must cut a long line because nothing reads
its output, it says so, and the exit code is 1. A group commits only lines that were printed whole.`

// Command returns gregor consume.
func Command() *cobra.Command {
	var f flags
	cmd := &cobra.Command{
		Use: "consume TOPIC...", Short: "Consume records from topics, and print one per line",
		Long: description,
		Example: `  gregor consume orders -b broker:9092
  gregor consume orders --from -10 --follow
  gregor consume orders --from 15m -o json | jq .value
  gregor consume orders --format '%p %o %k %v\n'
  gregor consume users --key ann --latest
  gregor consume orders --decode | jq .total
  gregor consume orders --partition 2 --from 2026-01-31
  gregor consume orders --from 2h --until 1h --filter 'paid AND Köln'
  gregor consume orders --decode --filter '$.total >= 100' -n 1
  gregor consume orders --group export >> orders.txt
  gregor consume mails --share senders -n 10`,
		Args: command.Named("name a topic: gregor consume TOPIC ('gregor topic list' shows them)"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := command.WantsJSON(f.Output); err != nil { // -o is the offset in rpk and kcat
				return human.Usage("%v; use --from for an offset", err)
			}
			if err := cmp.Or(f.parseFilter(cmd), f.parseFormat(cmd)); err != nil {
				return err
			}
			if f.decode {
				return f.whileDecoding(cmd.Context(), func() error { return f.run(cmd, args) })
			}
			return f.run(cmd, args)
		},
	}
	f.Register(cmd)
	f.RegisterRegistry()
	cmd.ValidArgsFunction = cli.Complete(&f.Options, cli.Topics)
	fl := cmd.Flags()
	fl.StringVar(&f.from, "from", "start", "`position` to begin at: start or earliest, end or latest, an offset, -N for the last N records of each partition, a date like 2026-01-31, a time like 2026-01-31T12:00:00Z (UTC without a zone) or 1769860800000, or a duration like 15m or 2d before now")
	fl.StringVar(&f.until, "until", "end", "`position` to end before, written like --from; it never waits for records")
	fl.StringVar(&f.query, "filter", "", "print only the records that match this `query`; AND joins up to 8 parts")
	fl.StringVar(&f.queryAs, "filter-as", "", "`kind` of the filter: text in any case, regex (RE2), or json for a path with a comparison, like $.items[*].id == \"a\" (default: json for a part that begins like this path, and otherwise text without the blanks around it)")
	fl.StringVar(&f.queryIn, "filter-in", "", "`part` of the records that the filter reads: key, value or headers (default: all)")
	fl.Int32SliceVar(&f.partitions, "partition", nil, "read only the partitions with these `numbers`, comma separated")
	fl.StringVarP(&f.group, "group", "g", "", "begin at the offsets of this consumer `group`, and commit; --from is for partitions without an offset")
	fl.DurationVar(&f.timeout, "timeout", 30*time.Second, "stop reading a partition if it delivers nothing for this `duration`; --follow keeps trying")
	fl.Int64VarP(&f.count, "count", "n", 0, "exit after this `number` of records; 0 means no limit")
	fl.BoolVarP(&f.follow, "follow", "f", false, "wait for more records at the end")
	fl.BoolVar(&f.committed, "committed", true, "leave out records of transactions that are open or were aborted")
	fl.StringVar(&f.keyText, "key", "", "print only the records with exactly this `key`; with --decode, its JSON")
	fl.BoolVar(&f.latest, "latest", false, "print only the last value of each key")
	fl.StringVar(&f.format, "format", "", "`template` of each line, such as '%p %o %k %v\\n'")
	fl.StringVarP(&f.keySeparator, "key-separator", "k", "", "print the key too, and this `text` between key and value")
	fl.StringVar(&f.share, "share", "", "take the records from this share `group`, so that no other member gets them")
	fl.BoolVar(&f.decode, "decode", false, "print Avro, Protobuf and JSON Schema records as JSON, with the schemas of a registry")
	return command.Acts(cmd)
}

// parseFormat sets f.template.
func (f *flags) parseFormat(cmd *cobra.Command) (err error) {
	switch {
	case !cmd.Flags().Changed("format"):
		return nil
	case f.JSON() || f.keySeparator != "":
		return human.Usage("--format excludes -o json and --key-separator; leave out one of them")
	case !strings.Contains(f.format, "%"):
		return human.Usage("--format %q has no verb: write -o json, or a template with %s", f.format, templateHelp)
	}
	if f.template, err = parseTemplate(f.format); err != nil {
		return human.Usage("--format: %v", err)
	}
	return nil
}

// runShare reads as a member of a share group.
func (f *flags) runShare(cmd *cobra.Command, topics []string) error {
	switch given := cmd.Flags().Changed; {
	case f.share == "":
		return human.Usage("--share: name a share group ('gregor share list' shows them)")
	case given("from") || given("committed"):
		return human.Usage("with --share the group decides what is read; use 'gregor share reset' instead of --from, and 'gregor share create --isolation' instead of --committed")
	case given("until") || given("filter") || given("key") || f.latest:
		return human.Usage("--share excludes --until, --key, --latest and --filter, because a member would use up records that it does not print; leave out --share")
	case given("group") || given("partition"):
		return human.Usage("--share excludes --group and --partition, because the share group assigns the partitions")
	case given("count") && f.count < 1:
		return human.Usage("--count %d: write a number of 1 or more", f.count)
	}
	err := f.Run(func(cl *kgo.Client) error {
		if err := checkTopics(cmd.Context(), cl, topics); err != nil {
			return err
		}
		noticeGroup(cmd.Context(), cl, f.share)
		return nil
	})
	if err != nil {
		return err
	}
	print, err := f.newGroupPrinter(cmd.OutOrStdout())
	if err != nil {
		return err
	}
	print.maxLines = f.count
	r := shareReader{flags: f, topics: topics, print: print}
	return r.run(cmd.Context())
}

func (f *flags) run(cmd *cobra.Command, topics []string) error {
	ctx, out := cmd.Context(), cmd.OutOrStdout()
	topics = slices.Compact(slices.Sorted(slices.Values(topics)))
	if f.keySeparator == `\t` {
		command.Notice(`the key separator is a backslash and a t; write --key-separator $'\t' for a tab`)
	}
	from, err := f.parseRange()
	switch given := cmd.Flags().Changed; {
	case f.follow && slices.ContainsFunc(topics, func(name string) bool { return strings.Contains(name, "%") }):
		return human.Usage("-f means --follow; use --format for a template")
	case given("registry") && !f.decode:
		return human.Usage("--registry needs --decode")
	case f.timeout <= 0:
		return human.Usage("--timeout %v: write a duration like 30s", f.timeout)
	case command.DryRun(cmd) && (given("share") || f.group != "" && f.follow):
		return human.Usage("a member changes its group, so --dry-run excludes --share, and --group with --follow")
	case given("share"):
		return f.runShare(cmd, topics)
	case err != nil:
		return err
	case given("until") && f.follow:
		return human.Usage("--until ends the command and --follow does not; leave out one of them")
	case f.latest && (f.follow || given("group") || !f.committed):
		return human.Usage("--latest needs a fixed range of committed records; leave out --follow, --group and --committed=false")
	case given("group") && f.group == "":
		return human.Usage("--group: name a consumer group ('gregor group list' shows them)")
	case slices.ContainsFunc(f.partitions, func(id int32) bool { return id < 0 }):
		return human.Usage("--partition: write numbers of 0 or more")
	case f.group != "" && f.follow && f.partitions != nil:
		return human.Usage("with --group and --follow the group assigns the partitions; leave out --partition")
	}
	print := f.newPrinter(out)
	if f.group != "" && !command.DryRun(cmd) {
		if print, err = f.newGroupPrinter(out); err != nil {
			return err
		}
	}
	if !f.JSON() {
		defer print.noticeUncommitted()
	}
	print.maxLines = f.count
	if f.group != "" && f.follow {
		return f.followAsMember(ctx, topics, from, print)
	}
	return f.Run(func(cl *kgo.Client) (err error) {
		if err := f.checkUntil(ctx, cl, topics); err != nil {
			return err
		}
		r := reader{flags: f, cl: cl, topics: topics, start: from, print: print}
		if f.group != "" {
			if r.offsets, err = f.loadGroup(ctx, cl, print.out); err != nil {
				return err
			}
			r.offsets.dryRun = command.DryRun(cmd)
		}
		if !f.follow && !isTerminal(out) { // a bar would disturb the records on a terminal
			r.bar = command.NewProgress(os.Stderr, "reading")
			defer r.bar.End()
		}
		if f.latest {
			return r.printLatest(ctx)
		}
		return r.run(ctx)
	})
}

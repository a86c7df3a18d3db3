package share

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/client/config"
	"github.com/gregorbroker/gregor/cmd/gregor/client/offsets"
	"github.com/gregorbroker/gregor/cmd/gregor/client/topic"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// Created is the result of gregor share create. Its JSON names must not change, because scripts use them.
type Created struct {
	Group    string            `json:"group"`
	Result   string            `json:"result"`   // created, changed or unchanged
	Settings map[string]string `json:"settings"` // all that are set for the group
	Started  []Start           `json:"started"`  // partitions that had no start offset before
	DryRun   bool              `json:"dryRun,omitempty"`
	// LetterTopicResult says what was done to the dead-letter topic: created, enabled, or nothing.
	LetterTopicResult string `json:"deadLetterTopicResult,omitempty"`
}

// settingFlags maps the flags of gregor share create to the keys that they set.
var settingFlags = map[string]string{
	"order": prop.GregorShareOrder.Name(), "exactly-once": prop.GregorShareTransactionsEnable.Name(),
	"retry-delay": prop.GregorShareRetryBackoffMs.Name(), "max-retry-delay": prop.GregorShareRetryBackoffMaxMs.Name(),
	"lock-duration": prop.ShareRecordLockDurationMs.Name(), "delivery-limit": prop.ShareDeliveryCountLimit.Name(),
	"isolation": prop.ShareIsolationLevel.Name(), "dead-letter-topic": prop.ErrorsDeadletterqueueTopicName.Name(),
	"copy-records": prop.ErrorsDeadletterqueueCopyRecordEnable.Name(), "max-age": prop.GregorShareMaxAgeMs.Name(),
	"records-per-key": prop.GregorShareOrderMaxRecords.Name(), "block-key": prop.GregorShareOrderBlockEnable.Name(),
	"delay": prop.GregorShareDeliveryDelayMs.Name(), "scheduled": prop.GregorShareDeliverAtEnable.Name(),
	"job-timeout": prop.GregorShareJobTimeoutMs.Name(),
}

func newCreateCommand(o *client.Options) *cobra.Command {
	var from string
	cmd := &cobra.Command{
		Use: "create GROUP TOPIC...", Short: "Create a queue, or change its settings",
		Long: `Creates a share group that reads the topics, and stores its start offsets at once. The group
gets every record from there on, however late its first member starts.
For a group that exists, it changes only the settings whose flags are given, and starts only
partitions that have no offset yet. Partitions that were added to a topic start at their beginning.`,
		Example: `  gregor share create senders mails -b broker:9092
  gregor share create senders mails --retry-delay 10s --dead-letter-topic dlq.mails
  gregor share create billing orders --from earliest --order key --exactly-once`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) < 2 || slices.Contains(args, "") {
				return command.Usage("name a group and its topics: gregor share create GROUP TOPIC")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			c := creation{topics: slices.Compact(slices.Sorted(slices.Values(args[1:]))), dryRun: command.DryRun(cmd)}
			if c.from, err = parsePosition("from", from); err != nil {
				return err
			}
			if c.set, err = settingsOf(cmd.Flags()); err != nil {
				return err
			}
			err = client.Show(cmd, o, client.Each(args[:1], named(c.run)), printCreated)
			for _, warning := range c.warnings {
				fmt.Fprintln(cmd.ErrOrStderr(), "gregor: warning:", command.Text(warning))
			}
			return err
		},
	}
	f := cmd.Flags()
	f.StringVar(&from, "from", "latest", "`position` at which a new group begins: "+offsets.PositionHelp)
	f.String("order", "", "`scope` in which records are processed in order: none, partition or key (default none)")
	f.Int("records-per-key", 0, "with an order, the `number` of records of one key that a member gets at once (default 1)")
	f.Bool("block-key", false, "with an order, keep a record at the delivery limit, so that it blocks its key until it is skipped or retried")
	f.Duration("delay", 0, "`time` from the timestamp of a record to its first delivery (default none)")
	f.Bool("scheduled", false, "deliver a record no earlier than its header gregor-deliver-at says")
	f.Duration("max-age", 0, "`age` at which a record is given up instead of delivered (default none)")
	f.Bool("exactly-once", false, "let members accept records in transactions")
	f.Duration("retry-delay", 0, "`time` before a released or expired record is delivered again; it doubles with each delivery (default none)")
	f.Duration("max-retry-delay", 0, "longest `time` to which the delay is doubled (default 15m)")
	f.Duration("lock-duration", 0, "`time` that a member has for a record (default: the broker's group.share.record.lock.duration.ms)")
	f.Duration("job-timeout", 0, "`time` for which a living member keeps a job, also hours; each member then gets one job at a time (default none)")
	f.Int("delivery-limit", 0, "`number` of deliveries after which a record is given up (default: the broker's group.share.delivery.count.limit)")
	f.String("isolation", "", "`level`: read_committed, or read_uncommitted to get aborted records too (default read_committed for a new group)")
	f.String("dead-letter-topic", "", "`topic` for records that are rejected or given up; it is created and enabled if necessary")
	f.Bool("copy-records", true, "copy key, value and headers into the dead letters")
	return command.Acts(cmd)
}

// settingsOf returns the settings whose flags were given.
func settingsOf(flags *pflag.FlagSet) (set map[string]string, err error) {
	set = map[string]string{}
	choices := map[string][]string{"order": {"none", "partition", "key"}, "isolation": {"read_committed", "read_uncommitted"}}
	flags.Visit(func(f *pflag.Flag) {
		key, ok := settingFlags[f.Name]
		if !ok {
			return
		}
		set[key] = f.Value.String()
		if words := choices[f.Name]; words != nil && !slices.Contains(words, set[key]) {
			err = command.Usage("--%s %q: write one of %s", f.Name, set[key], strings.Join(words, ", "))
		}
		if d, notDuration := flags.GetDuration(f.Name); notDuration == nil {
			if set[key] = strconv.FormatInt(d.Milliseconds(), 10); d < 0 || d%time.Millisecond != 0 || d.Milliseconds() > math.MaxInt32 {
				err = command.Usage("--%s %v: write whole milliseconds between 0 and 596h", f.Name, d)
			}
		}
	})
	return set, err
}

// creation is one run of gregor share create.
type creation struct {
	topics []string
	from   position
	set    map[string]string
	dryRun bool

	warnings []string // run sets them
}

// run checks all that it can before the first change. It sets the offsets last, because they create the group.
func (c *creation) run(ctx context.Context, cl *kgo.Client, g *group) (*Created, error) {
	own, err := g.settings(ctx)
	if err != nil {
		return nil, err
	}
	c.addDefaults(g, own)
	starts, err := c.missingStarts(ctx, cl, g)
	if err != nil {
		return nil, err
	}
	out := &Created{Group: g.name, Result: "unchanged", Settings: maps.Clone(own), Started: starts, DryRun: c.dryRun}
	maps.Copy(out.Settings, c.set)
	if order := out.Settings[settingFlags["order"]]; (order == "" || order == "none") && (c.set[settingFlags["block-key"]] == "true" || c.set[settingFlags["records-per-key"]] != "") {
		return nil, errors.New("--block-key and --records-per-key need an order; add --order key")
	}
	differs := !maps.Equal(own, out.Settings)
	if differs {
		if err := config.Validate(ctx, g.coordinator, g.resource(), c.set); err != nil {
			return nil, explainLimit(ctx, g, out.Settings, err)
		}
	}
	if name := out.Settings[prop.ErrorsDeadletterqueueTopicName.Name()]; name != "" {
		if out.LetterTopicResult, err = c.prepareLetterTopic(ctx, cl, name); err != nil {
			return nil, fmt.Errorf("dead-letter topic %s: %w", command.Text(name), err)
		}
	}
	if differs && !c.dryRun {
		if err := config.Change(ctx, g.coordinator, g.resource(), c.set, nil); err != nil {
			return nil, err
		}
	}
	if len(starts) > 0 && !c.dryRun {
		if err := g.setStarts(ctx, starts); err != nil {
			return nil, err
		}
	}
	c.warnings = c.findWarnings(ctx, cl, out.Settings)
	if !g.exists {
		out.Result = "created"
	} else if differs || out.LetterTopicResult != "" || len(starts) > 0 {
		out.Result = "changed"
	}
	return out, nil
}

// addDefaults adds the settings for which a queue needs other defaults than Kafka's.
func (c *creation) addDefaults(g *group, own map[string]string) {
	unlessSet := func(key, value string) {
		if own[key] == "" && c.set[key] == "" {
			c.set[key] = value
		}
	}
	if !g.exists {
		unlessSet(prop.ShareIsolationLevel.Name(), "read_committed")
	}
	if c.set[prop.ErrorsDeadletterqueueTopicName.Name()] != "" {
		unlessSet(prop.ErrorsDeadletterqueueCopyRecordEnable.Name(), "true")
	}
}

// missingStarts returns the start offsets for the partitions that have none.
func (c *creation) missingStarts(ctx context.Context, cl *kgo.Client, g *group) ([]Start, error) {
	logs, err := c.from.resolve(ctx, cl, c.topics...)
	if err != nil {
		return nil, err
	}
	has, err := g.starts(ctx)
	if err != nil {
		return nil, err
	}
	reads := map[string]bool{}
	for tp := range has {
		reads[tp.topic] = true
	}
	out := []Start{}
	for _, r := range logs {
		start, hasState := has[r.topicPartition]
		switch {
		case hasState && start >= 0, reads[r.topic] && g.hasMembers: // members start the partitions of their topics
			continue
		case g.hasMembers:
			return nil, fmt.Errorf("cannot add the topic %s: %w", r.topic, errHasMembers)
		case reads[r.topic] && !hasState:
			r.at = r.start
		default:
			if err := c.from.checkOffset(r); err != nil {
				return nil, err
			}
		}
		out = append(out, Start{Topic: r.topic, Partition: r.partition, Previous: -1, Start: r.at, End: r.end})
	}
	return out, nil
}

// letterOverhead is the space, in bytes, that a dead-letter topic gets for the headers of a letter.
const letterOverhead = 4096

// prepareLetterTopic creates a dead-letter topic, or lets an existing topic take letters. It returns the value of
// Created.LetterTopicResult.
func (c *creation) prepareLetterTopic(ctx context.Context, cl *kgo.Client, name string) (string, error) {
	if slices.Contains(c.topics, name) {
		return "", errors.New("the group reads this topic; name another one")
	}
	if prefix := letterPrefix(ctx, cl); !strings.HasPrefix(name, prefix) {
		return "", fmt.Errorf("the name must begin with %q, the brokers' %s", prefix, prop.ErrorsDeadletterqueueTopicNamePrefix.Name())
	}
	enable, of := prop.ErrorsDeadletterqueueGroupEnable.Name(), config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: name}
	entries, err := config.Describe(ctx, cl, of, false)
	switch {
	case err == nil && strings.EqualFold(valuesOf(entries)[enable], "true"):
		return "", nil
	case err == nil && c.dryRun:
		return "enabled", nil
	case err == nil:
		return "enabled", config.Change(ctx, cl, of, map[string]string{enable: "true"}, nil)
	case !errors.Is(err, kerr.UnknownTopicOrPartition):
		return "", err
	case c.dryRun:
		return "created", nil
	}
	largest := 0
	for _, source := range c.topics {
		largest = max(largest, maxMessageBytes(ctx, cl, source))
	}
	size := strconv.FormatInt(min(int64(largest)+letterOverhead, math.MaxInt32), 10)
	set := map[string]*string{enable: new("true"), prop.CleanupPolicy.Name(): new("delete"), prop.MaxMessageBytes.Name(): &size}
	r, err := kadm.NewClient(cl).CreateTopic(ctx, -1, -1, set, name)
	return "created", topic.Failed(err, r.ErrMessage)
}

// letterPrefix returns the prefix of dead-letter topics, or "" if the client may not read it.
func letterPrefix(ctx context.Context, cl *kgo.Client) string {
	brokers, err := kadm.NewClient(cl).ListBrokers(ctx)
	if err != nil || len(brokers) == 0 {
		return ""
	}
	entries, err := config.Describe(ctx, cl, config.Resource{Kind: kmsg.ConfigResourceTypeBroker, Name: fmt.Sprint(brokers[0].NodeID)}, true)
	if err != nil {
		return ""
	}
	if prefix, ok := valuesOf(entries)[prop.ErrorsDeadletterqueueTopicNamePrefix.Name()]; ok {
		return prefix
	}
	return "dlq." // brokers show this key only if it is set
}

// maxMessageBytes returns the size of the largest batch of a topic, or Kafka's default if the client may not read it.
func maxMessageBytes(ctx context.Context, cl *kgo.Client, name string) int {
	entries, _ := config.Describe(ctx, cl, config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: name}, true)
	if n, err := strconv.Atoi(valuesOf(entries)[prop.MaxMessageBytes.Name()]); err == nil {
		return n
	}
	return 1<<20 + 12
}

func printCreated(t io.Writer, list []*Created) {
	for _, c := range list {
		result := c.Result
		if c.DryRun {
			result = "would be " + result + "; nothing was changed"
		}
		fmt.Fprintf(t, "%s: %s\n", command.Text(c.Group), result)
		if len(c.Settings) > 0 {
			fmt.Fprintln(t, "\nSETTING\tVALUE")
		}
		for _, key := range slices.Sorted(maps.Keys(c.Settings)) {
			fmt.Fprintf(t, "%s\t%s\n", command.Text(key), command.Text(c.Settings[key]))
		}
		if len(c.Started) > 0 {
			fmt.Fprintln(t, "\nTOPIC\tPARTITION\tSTART\tEND")
		}
		for _, s := range c.Started {
			fmt.Fprintf(t, "%s\t%d\t%d\t%d\n", s.Topic, s.Partition, s.Start, s.End)
		}
	}
}

package cli

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

const describeHelp = `describe shows a topic with its partitions, the groups that read it, and each user and client id
that has written or read it. A consumer that waits for records counts as a reader.

A broker remembers up to 64 clients of a topic, and fewer if it has more than 780 topics. The others
are summed as "other". The names of other users need DESCRIBE on the cluster, a group needs DESCRIBE
on it, and the configuration DESCRIBE_CONFIGS on the topic. If groups or clients may be missing, the
last lines or the JSON field unknown say why; that does not change the exit status.`

const listHelp = `list shows each topic with the state of its partitions. SIZE is the sum of all replicas on
the brokers' disks. It begins with >= if a broker is missing, or is Apache Kafka and denies
DESCRIBE on the cluster.

--unused lists the topics that no client has written or read for that time, that have no newer
record, and that no group's members read. Reads of backups, mirrors and the console do not count;
those of consume and topic copy do. Neither does the time count in which a broker was stopped.

It leaves out what is needed even without clients: internal topics, _schemas, the audit log, the
dead-letter topics of queues, closed copies, and the changelogs of streams applications whose group
exists. A group counts only if you may describe it, but the reads of all users count.

It says which topics it cannot judge: those that are younger, and
those with a replica on a broker that has crashed, lost its disk, been removed, or run Apache Kafka
or an earlier release in that time. It exits with 1 if a broker does not report its clients.`

// TopicCommand returns gregor topic.
func TopicCommand() *cobra.Command { return TopicCommandWith(nil) }

// TopicCommandWith is TopicCommand for a program that already has the connections to other clusters. --to gives their names.
func TopicCommandWith(targets map[string]dial.Connection) *cobra.Command {
	var o Options
	named := func(verb string) cobra.PositionalArgs {
		return command.Named("name a topic: gregor topic " + verb + " TOPIC ('gregor topic list' shows them)")
	}
	complete := Complete(&o, Topics)
	cmd := command.Group("topic", "List, describe, create, copy, rename and delete topics",
		`  gregor topic list -b broker:9092
  gregor topic create orders --partitions 12 --replicas 3 --config retention.ms=7d
  gregor topic describe orders -o json | jq .partitions`,
		newTopicListCommand(&o),
		&cobra.Command{
			Use: "describe TOPIC...", Short: "Show a topic's size, configuration, partitions, groups and clients", Args: named("describe"),
			Long:    describeHelp,
			Example: "  gregor topic describe orders -b broker:9092", ValidArgsFunction: complete,
			RunE: func(cmd *cobra.Command, args []string) error {
				ask := func(ctx context.Context, cl *kgo.Client) ([]DescribedTopic, error) {
					return describeTopic(ctx, cl, args)
				}
				return Show(cmd, &o, ask, printTopics)
			},
		},
		newTopicCreateCommand(&o, named("create")),
		newTopicGrowCommand(&o, named("add-partitions"), complete),
		newTopicSetReplicasCommand(&o, complete),
		newTopicCopyCommand(&o, targets, complete),
		newTopicRenameCommand(&o, complete),
		newTopicDeleteCommand(&o, named("delete"), complete),
		newTopicEmptyCommand(&o, complete),
		newTopicUndeleteCommand(&o))
	o.Register(cmd)
	return cmd
}

func newTopicGrowCommand(o *Options, named cobra.PositionalArgs, complete cobra.CompletionFunc) *cobra.Command {
	var to int
	cmd := &cobra.Command{
		Use: "add-partitions TOPIC... --to NUMBER", Short: "Increase the partition count; keys may then map to different partitions", Args: named,
		Example: "  gregor topic add-partitions orders --to 24 -b broker:9092", ValidArgsFunction: complete,
		RunE: func(cmd *cobra.Command, args []string) error {
			if to < 1 {
				return human.Usage("specify the new partition count with --to")
			}
			var grown []string
			defer func() { warnOfOrderedGroups(cmd, o, grown) }()
			has, question := "has", ""
			if command.DryRun(cmd) {
				has = "would have"
			}
			if WarnOfInternalTopics(cmd, args...) {
				question = "Add partitions to an internal topic?"
			}
			return eachTopic(cmd, o, args, question, func(ctx context.Context, cl *kgo.Client, name string) (string, error) {
				err := topic.Grow(ctx, cl, name, int32(to), topic.How{ValidateOnly: command.DryRun(cmd)})
				if err == nil {
					grown = append(grown, name)
				}
				return fmt.Sprintf("%s %d partitions", has, to), err
			})
		},
	}
	cmd.Flags().IntVar(&to, "to", 0, "new total `number` of partitions")
	return command.Acts(cmd)
}

// topicChange changes the named topic, and returns the result that is printed.
type topicChange func(context.Context, *kgo.Client, string) (string, error)

// eachTopic changes topics one after another, and prints the result of each. It goes on after an error.
func eachTopic(cmd *cobra.Command, o *Options, names []string, question string, change topicChange) error {
	return o.Run(func(cl *kgo.Client) error { return changeTopics(cmd, o, cl, names, question, change) })
}

// changeTopics is eachTopic for a caller that has a client.
func changeTopics(cmd *cobra.Command, o *Options, cl *kgo.Client, names []string, question string, change topicChange) error {
	if question != "" {
		if err := o.Confirm(cmd.Context(), cmd, cl, question); err != nil {
			return err
		}
	}
	last := map[string]string{} // the last topic with each result
	_, err := forEachName(names, func(ctx context.Context, cl *kgo.Client, name string) (_ any, err error) {
		done, err := change(ctx, cl, name)
		if err != nil {
			return nil, fmt.Errorf("topic %s: %w", name, err)
		}
		last[done] = name
		if o.JSON() {
			return nil, command.JSON(cmd.OutOrStdout(), []map[string]string{{"topic": name, "result": done}})
		}
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: %s\n", name, done)
		return nil, err
	})(cmd.Context(), cl)
	if name := last[topic.ResultCreated]; name != "" {
		admin.AwaitTopic(cmd.Context(), cl, name) // brokers learn of topics in the order of their creation
	} else if name := last[topic.ResultDeleted]; name != "" && !cmd.Flags().Changed("purge") {
		admin.AwaitDeletion(cmd.Context(), cl, name) // so that the next command finds it among the deleted topics
	}
	return err
}

func printDeletedTopics(t io.Writer, list []topic.Deleted) {
	fmt.Fprintln(t, "TOPIC\tID\tPARTITIONS\tDELETED\tKEPT UNTIL")
	for _, x := range list {
		fmt.Fprintf(t, "%s\t%s\t%d\t%s\t%s\n", human.Text(x.Topic), x.ID, x.Partitions, x.DeletedAt.Format(time.RFC3339), x.KeptUntil.Format(time.RFC3339))
	}
}

func newTopicListCommand(o *Options) *cobra.Command {
	var onlyDeleted bool
	var unused string
	cmd := &cobra.Command{
		Use: "list", Short: "List topics", Args: command.NoArgs,
		Long: listHelp,
		Example: `  gregor topic list -b broker:9092 -o json
  gregor topic list --unused 30d`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch onlyUnused := cmd.Flags().Changed("unused"); {
			case onlyDeleted && onlyUnused:
				return human.Usage("give either --deleted or --unused")
			case onlyUnused:
				return showUnused(cmd, o, unused)
			case onlyDeleted:
				return Show(cmd, o, topic.ListDeleted, printDeletedTopics)
			}
			return Show(cmd, o, topic.List, printTopicList)
		},
	}
	cmd.Flags().BoolVar(&onlyDeleted, "deleted", false, "list the deleted topics that 'gregor topic undelete' can bring back")
	cmd.Flags().StringVar(&unused, "unused", "", "list only the topics that nobody has used for this `duration`, such as 30d")
	return cmd
}

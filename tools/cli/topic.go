package cli

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/consequence"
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

It lists only topics that the brokers have observed for that time, and names the others. The
observation begins at a topic's creation, and again when its set of brokers changes, or one of them
crashes or loses its disk. It exits with 1 if a broker of a topic does not report its clients.`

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

// TopicResult is the result of a command that changes topics. Its JSON names must not change, because scripts use them.
type TopicResult struct {
	Result       string           `json:"result"`
	Topic        string           `json:"topic"`
	Consequences consequence.List `json:"consequences,omitempty"` // only in a dry run
}

func (r TopicResult) consequences() consequence.List { return r.Consequences }

// forEachTopic changes topics one after another, and goes on after an error.
func forEachTopic(ctx context.Context, cl *kgo.Client, names []string, change func(name string) (TopicResult, error)) ([]TopicResult, error) {
	return forEachName(names, func(_ context.Context, _ *kgo.Client, name string) (TopicResult, error) {
		result, err := change(name)
		if err != nil {
			err = fmt.Errorf("topic %s: %w", name, err)
		}
		return result, err
	})(ctx, cl)
}

func printTopicResults(t io.Writer, list []TopicResult) {
	for _, r := range list {
		fmt.Fprintf(t, "%s: %s\n", r.Topic, r.Result)
	}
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

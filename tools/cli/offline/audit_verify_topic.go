package offline

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/controller/audit"
	"github.com/gregorbroker/gregor/tools/admin/cluster"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/human"
)

func newVerifyTopicCommand() *cobra.Command {
	var o cli.Options
	cmd := &cobra.Command{
		Use: "verify-topic TOPIC", Short: "Verify a topic to which nodes send their audit logs", Args: cobra.ExactArgs(1),
		Long: `Verifies the entries of all nodes in the topic that gregor.audit.log.topic names.
Prints the same hashes as gregor audit verify does for the files of the nodes.

Also asks each broker and controller for its last entry, which needs DESCRIBE on the
cluster. The exit code is 1 if the topic is still missing that entry after 10 seconds, or
if a node does not send its audit log there. A warning names each node that could
not be asked.`,
		Example: "  gregor audit verify-topic audit -b broker:9092",
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.Show(cmd, &o, func(ctx context.Context, cl *kgo.Client) ([]*audit.NodeChain, error) {
				senders := cluster.AwaitAuditSenders(ctx, cl, args[0])
				topic, isTrimmed, err := readAuditTopic(ctx, cl, args[0])
				if err != nil {
					// The hashes of a part of the topic prove nothing.
					return nil, errors.New(cli.WithFixes(ctx, "audit", err))
				}
				warnings, err := senders.Check(topic.Chains, isTrimmed)
				for _, line := range warnings {
					fmt.Fprintln(cmd.ErrOrStderr(), "warning:", human.Text(line))
				}
				return topic.Chains, err
			}, printAuditChains)
		},
	}
	o.Register(cmd)
	return cmd
}

func printAuditChains(w io.Writer, chains []*audit.NodeChain) {
	fmt.Fprintln(w, "NODE\tLAST ENTRY\tHASH")
	for _, c := range chains {
		fmt.Fprintf(w, "%d\t%d\t%s\n", c.Node, c.Sequence, c.Last)
	}
}

// readAuditTopic verifies all records that are in the topic when it is called. isTrimmed means that older ones were deleted.
func readAuditTopic(ctx context.Context, cl *kgo.Client, name string) (topic audit.Topic, isTrimmed bool, err error) {
	adm := kadm.NewClient(cl)
	starts, err := adm.ListStartOffsets(ctx, name)
	if err != nil {
		return topic, false, err
	}
	ends, err := adm.ListEndOffsets(ctx, name)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return topic, false, err
	}
	for _, end := range ends.Offsets()[name] {
		start, _ := starts.Lookup(name, end.Partition)
		isTrimmed = isTrimmed || start.Offset > 0
		cl.AddConsumePartitions(map[string]map[int32]kgo.Offset{name: {end.Partition: kgo.NewOffset().At(start.Offset)}})
		for next := start.Offset; next < end.At; {
			fetched := cl.PollFetches(ctx)
			if err := fetched.Err(); err != nil {
				return topic, false, err
			}
			for _, r := range fetched.Records() {
				if next = r.Offset + 1; next > end.At {
					break
				}
				if err := topic.Add(r.Value); err != nil {
					return topic, false, fmt.Errorf("partition %d, offset %d: %w", end.Partition, r.Offset, err)
				}
			}
		}
		cl.RemoveConsumePartitions(map[string][]int32{name: {end.Partition}})
	}
	return topic, isTrimmed, nil
}

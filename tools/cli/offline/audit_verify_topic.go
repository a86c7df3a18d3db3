package offline

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/controller/audit"
	"github.com/gregorbroker/gregor/tools/cli"
)

func newVerifyTopicCommand() *cobra.Command {
	var o cli.Options
	cmd := &cobra.Command{
		Use: "verify-topic TOPIC", Short: "Verify a topic to which nodes send their audit logs", Args: cobra.ExactArgs(1),
		Long: `Verifies the entries of all nodes in the topic that gregor.audit.log.topic names.
Prints the same hashes as gregor audit verify does for the files of the nodes.`,
		Example: "  gregor audit verify-topic audit -b broker:9092",
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.Show(cmd, &o, func(ctx context.Context, cl *kgo.Client) ([]*audit.NodeChain, error) {
				topic, err := readAuditTopic(ctx, cl, args[0])
				if err != nil {
					return nil, err // the hashes of a part of the topic prove nothing
				}
				return topic.Chains, nil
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

// readAuditTopic verifies all records that are in the topic when it is called.
func readAuditTopic(ctx context.Context, cl *kgo.Client, name string) (topic audit.Topic, err error) {
	adm := kadm.NewClient(cl)
	starts, err := adm.ListStartOffsets(ctx, name)
	if err != nil {
		return topic, err
	}
	ends, err := adm.ListEndOffsets(ctx, name)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return topic, err
	}
	for _, end := range ends.Offsets()[name] {
		start, _ := starts.Lookup(name, end.Partition)
		cl.AddConsumePartitions(map[string]map[int32]kgo.Offset{name: {end.Partition: kgo.NewOffset().At(start.Offset)}})
		for next := start.Offset; next < end.At; {
			fetched := cl.PollFetches(ctx)
			if err := fetched.Err(); err != nil {
				return topic, err
			}
			for _, r := range fetched.Records() {
				if next = r.Offset + 1; next > end.At {
					break
				}
				if err := topic.Add(r.Value); err != nil {
					return topic, fmt.Errorf("partition %d, offset %d: %w", end.Partition, r.Offset, err)
				}
			}
		}
		cl.RemoveConsumePartitions(map[string][]int32{name: {end.Partition}})
	}
	return topic, nil
}

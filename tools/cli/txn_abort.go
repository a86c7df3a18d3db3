package cli

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/admin/txn"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

func newTxnAbortCommand(o *Options) *cobra.Command {
	var producers []int64
	var startedMs int64
	cmd := &cobra.Command{
		Use: "abort [ID...]", Short: "Abort open transactions and fence their producers",
		Long: `Aborts open transactions now, instead of after their transaction.timeout.ms. A producer
that still runs is fenced, and must be restarted. An id without an ongoing transaction is
left unchanged.
With --hanging it aborts the hanging transactions of a producer, and fences nobody. Their
records are then aborted in these partitions, even if the transaction was committed in others.
--hanging needs ALTER on the cluster.`,
		Example: `  gregor txn abort payments-7 --execute -b broker:9092
  gregor txn abort --hanging 1007 --execute`,
		RunE: func(cmd *cobra.Command, names []string) error {
			if len(names)+len(producers) == 0 {
				return human.Usage("name a transactional id: gregor txn abort ID ('gregor txn list' shows them)")
			}
			if cmd.Flags().Changed("started-ms") && (len(names) != 1 || startedMs <= 0) {
				return human.Usage("--started-ms needs one transactional id, and the startedMs that 'gregor txn list -o json' shows for it")
			}
			run := func(ctx context.Context, cl *kgo.Client, dryRun bool) ([]txn.Aborted, error) {
				hanging, err1 := txn.AbortProducers(ctx, cl, producers, dryRun)
				open, err2 := txn.AbortIDs(ctx, cl, names, startedMs, dryRun)
				return append(hanging, open...), errors.Join(err1, err2)
			}
			const question = "Abort the transactions, and discard their records?"
			change := previewed[txn.Aborted]{question: question, isAlwaysFinal: true, run: run, consequences: func(a txn.Aborted) consequence.List { return a.Consequences }}
			return Show(cmd, o, change.guarded(cmd, o), printAbortedTransactions)
		},
	}
	cmd.Flags().Int64SliceVar(&producers, "hanging", nil, "`ids` of producers whose hanging transactions are aborted, comma separated")
	cmd.Flags().Int64Var(&startedMs, "started-ms", 0, "abort only the transaction that began at this `time`, the startedMs of 'gregor txn list -o json', and no newer one")
	return command.Acts(cmd)
}

func printAbortedTransactions(t io.Writer, list []txn.Aborted) {
	for _, a := range list {
		switch {
		case a.DryRun && a.Hanging != "":
			fmt.Fprintf(t, "producer %d: the hanging transaction in %s would be aborted\n", a.ProducerID, human.Text(a.Hanging))
		case a.DryRun:
			fmt.Fprintf(t, "%s: the transaction would be aborted, and its producer fenced\n", human.Text(a.ID))
		case a.Hanging != "":
			fmt.Fprintf(t, "producer %d: the hanging transaction in %s is aborted\n", a.ProducerID, human.Text(a.Hanging))
		case a.Aborted:
			fmt.Fprintf(t, "%s: the transaction is aborted, and its producer is fenced\n", human.Text(a.ID))
		case a.Fenced:
			fmt.Fprintf(t, "%s: the transaction has ended just before the abort; its producer is fenced\n", human.Text(a.ID))
		default:
			fmt.Fprintf(t, "%s: there is no transaction to abort (the state is %s); nothing was changed\n", human.Text(a.ID), human.Text(a.State))
		}
	}
}

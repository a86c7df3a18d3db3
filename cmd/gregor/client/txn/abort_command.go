package txn

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/client/offsets"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
)

// Aborted is a result of gregor txn abort. Its JSON names must not change, because scripts use them.
type Aborted struct {
	ID         string `json:"transactionalId"` // empty for a hanging transaction that no coordinator knows
	ProducerID int64  `json:"producerId"`
	Aborted    bool   `json:"aborted"` // false if no transaction was open
	Fenced     bool   `json:"fenced"`
	State      string `json:"state,omitempty"`   // of an id that was left unchanged
	Hanging    string `json:"hanging,omitempty"` // the partition, if the transaction was hanging
	DryRun     bool   `json:"dryRun,omitempty"`  // the transaction is open, and would be aborted
}

func newAbortCommand(o *client.Options) *cobra.Command {
	var producers []int64
	var startedMs int64
	cmd := &cobra.Command{
		Use: "abort [ID...]", Short: "Abort open transactions and fence their producers",
		Long: `Aborts open transactions now, instead of after their transaction.timeout.ms. A producer
that still runs is fenced, and must be restarted. An id without an ongoing transaction is
left unchanged.
With --hanging it aborts the hanging transactions of a producer, and fences nobody. Their
records are then aborted in these partitions, even if the transaction was committed in others.`,
		Example: `  gregor txn abort payments-7 -b broker:9092
  gregor txn abort --hanging 1007`,
		RunE: func(cmd *cobra.Command, names []string) error {
			if len(names)+len(producers) == 0 {
				return command.Usage("name a transactional id: gregor txn abort ID ('gregor txn list' shows them)")
			}
			if cmd.Flags().Changed("started-ms") && (len(names) != 1 || startedMs <= 0) {
				return command.Usage("--started-ms needs one transactional id, and the startedMs that 'gregor txn list -o json' shows for it")
			}
			ask := func(ctx context.Context, cl *kgo.Client) ([]Aborted, error) {
				hanging, err1 := abortProducers(ctx, cl, producers, command.DryRun(cmd))
				open, err2 := abortIDs(ctx, cl, names, startedMs, command.DryRun(cmd))
				return append(hanging, open...), errors.Join(err1, err2)
			}
			return client.Show(cmd, o, client.Destructive(cmd, o, "Abort the transactions, and discard their records?", ask), printAborted)
		},
	}
	cmd.Flags().Int64SliceVar(&producers, "hanging", nil, "`ids` of producers whose hanging transactions are aborted, comma separated")
	cmd.Flags().Int64Var(&startedMs, "started-ms", 0, "abort only the transaction that began at this `time`, the startedMs of 'gregor txn list -o json', and no newer one")
	return command.Acts(cmd)
}

// abortIDs first checks that the transactional ids exist, because aborting an unknown id would create it.
// startedMs is 0 if any transaction may be aborted.
func abortIDs(ctx context.Context, cl *kgo.Client, names []string, startedMs int64, dryRun bool) (out []Aborted, _ error) {
	known, err := describeIDs(ctx, cl, names, false)
	all := []error{err}
	slices.SortFunc(known, compareTransactions)
	// The search comes first, because fencing may give the transactional id another producer id.
	hanging := hangingProducers(ctx, cl, known)
	for _, t := range known {
		if startedMs != 0 { // the search may have taken seconds, and Kafka has no conditional abort
			if err := CheckOngoing(ctx, cl, t.ID, startedMs); err != nil {
				return nil, err
			}
		}
		if t.State != "Ongoing" { // in the states Prepare…, the end is already decided
			out = append(out, Aborted{ID: t.ID, ProducerID: t.ProducerID, State: t.State})
		} else if dryRun {
			out = append(out, Aborted{ID: t.ID, ProducerID: t.ProducerID, DryRun: true})
		} else if aborted, err := Abort(ctx, cl, t.ID); err != nil {
			all = append(all, failed(t.ID, err))
			continue
		} else {
			out = append(out, Aborted{ID: t.ID, ProducerID: t.ProducerID, Aborted: aborted, Fenced: true})
		}
		if hanging[t.ProducerID] {
			all = append(all, failed(t.ID, fmt.Errorf("an earlier transaction still hangs; end it with 'gregor txn abort --hanging %d'", t.ProducerID)))
		}
	}
	return out, errors.Join(all...)
}

// hangingProducers returns the producers with a hanging transaction. Errors only cost a hint, so they are ignored.
func hangingProducers(ctx context.Context, cl *kgo.Client, known []Transaction) map[int64]bool {
	out := map[int64]bool{}
	if len(known) > 0 {
		ctx, cancel := context.WithTimeout(ctx, hintLimit)
		defer cancel()
		found, _ := FindHanging(ctx, cl, nil, Leaders)
		for _, h := range found {
			out[h.ProducerID] = true
		}
	}
	return out
}

// hintLimit is the longest time by which a broker that does not answer delays an abort.
const hintLimit = 10 * time.Second

func abortProducers(ctx context.Context, cl *kgo.Client, producers []int64, dryRun bool) (out []Aborted, _ error) {
	if len(producers) == 0 {
		return nil, nil
	}
	hanging, unsearched := FindCertain(ctx, cl, time.Now())
	all := []error{unsearched}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(producers))) {
		found := false
		for _, h := range hanging {
			if h.ProducerID != id {
				continue
			}
			found = true
			if dryRun {
				out = append(out, Aborted{ID: h.ID, ProducerID: id, Hanging: h.TopicPartition.String(), DryRun: true})
			} else if err := AbortHanging(ctx, cl, h); err != nil {
				all = append(all, fmt.Errorf("producer %d: %w", id, offsets.Failed(h.TopicPartition, err)))
			} else {
				out = append(out, Aborted{ID: h.ID, ProducerID: id, Aborted: true, Hanging: h.TopicPartition.String()})
			}
		}
		if !found {
			all = append(all, fmt.Errorf("producer %d: no hanging transaction was found; 'gregor txn list' shows those in topics that the user may read", id))
		}
	}
	return out, errors.Join(all...)
}

func printAborted(t io.Writer, list []Aborted) {
	for _, a := range list {
		switch {
		case a.DryRun && a.Hanging != "":
			fmt.Fprintf(t, "producer %d: the hanging transaction in %s would be aborted\n", a.ProducerID, command.Text(a.Hanging))
		case a.DryRun:
			fmt.Fprintf(t, "%s: the transaction would be aborted, and its producer fenced\n", command.Text(a.ID))
		case a.Hanging != "":
			fmt.Fprintf(t, "producer %d: the hanging transaction in %s is aborted\n", a.ProducerID, command.Text(a.Hanging))
		case a.Aborted:
			fmt.Fprintf(t, "%s: the transaction is aborted, and its producer is fenced\n", command.Text(a.ID))
		case a.Fenced:
			fmt.Fprintf(t, "%s: the transaction has ended just before the abort; its producer is fenced\n", command.Text(a.ID))
		default:
			fmt.Fprintf(t, "%s: there is no transaction to abort (the state is %s); nothing was changed\n", command.Text(a.ID), command.Text(a.State))
		}
	}
}

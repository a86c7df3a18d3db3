package topic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/client/config"
	"github.com/gregorbroker/gregor/cmd/gregor/client/offsets"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Emptied is a partition of gregor topic empty. Its JSON names must not change.
type Emptied struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Before    int64  `json:"before"`  // the first offset that is kept
	Records   int64  `json:"records"` // offsets, so transaction markers count too
	Result    string `json:"result"`
}

func newEmptyCommand(o *client.Options, complete cobra.CompletionFunc) *cobra.Command {
	var before []int64
	cmd := &cobra.Command{
		Use: "empty TOPIC", Short: "Delete all records of a topic, and keep the topic", ValidArgsFunction: complete,
		Long: `empty deletes the records that a topic has now. They cannot be undeleted. The topic keeps
its settings, and its offsets go on. Without --execute it only counts the records.
It refuses internal and protected topics, and those that are only compacted.`,
		Example: "  gregor topic empty orders --execute -b broker:9092",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 {
				return command.Usage("name one topic: gregor topic empty TOPIC")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			return client.Show(cmd, o, client.Destructive(cmd, o, "", func(ctx context.Context, cl *kgo.Client) ([]Emptied, error) {
				plan, err := PlanEmpty(ctx, cl, args[0], before)
				if err != nil || command.DryRun(cmd) {
					return plan, err
				}
				return deleteRecords(ctx, cl, plan)
			}), printEmptied)
		},
	}
	cmd.Flags().Int64SliceVar(&before, "before", nil, "keep the records from these `offsets` on: one for each partition, comma separated")
	command.Previews(cmd, "delete the records")
	return cmd
}

// PlanEmpty returns an entry for each partition, or an error. `before` has an offset for each partition; nil means their ends.
func PlanEmpty(ctx context.Context, cl *kgo.Client, name string, before []int64) (plan []Emptied, _ error) {
	found, err := offsets.Describe(ctx, cl, []string{name})
	if err = cmp.Or(err, found.Err(name)); err == nil {
		err = refuseEmptying(ctx, cl, name)
	}
	if err != nil {
		return nil, fmt.Errorf("topic %s: %w", name, err)
	}
	all := found.Partitions(name)
	if before != nil && len(before) != len(all) {
		return nil, command.Usage("--before: write one offset for each partition; topic %s has %d", name, len(all))
	}
	ranges := offsets.Position{}.Resolve(ctx, cl, found, all)
	for i, tp := range all {
		r := ranges[tp]
		if before != nil {
			r.At = before[i]
		}
		if r.Err != nil {
			return nil, offsets.Failed(tp, r.Err)
		} else if r.At < 0 || r.At > r.End {
			return nil, command.Usage("--before: write an offset from 0 to %d for partition %d", r.End, tp.Partition)
		}
		plan = append(plan, Emptied{name, tp.Partition, r.At, max(r.At-r.Start, 0), command.Result(true, deleted)})
	}
	return plan, nil
}

func refuseEmptying(ctx context.Context, cl *kgo.Client, name string) error {
	if client.IsInternalTopic(name) {
		return command.Usage("the cluster keeps its own state in it, so it cannot be emptied")
	}
	entries, err := config.Describe(ctx, cl, config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: name}, true)
	for _, e := range entries {
		switch {
		case e.Value == nil:
		case e.Key == prop.GregorDeletionProtection.Name() && strings.EqualFold(strings.TrimSpace(*e.Value), "true"):
			return command.Usage("it is protected from deletion: set %s=false first", e.Key)
		case e.Key == "cleanup.policy" && strings.Contains(*e.Value, "compact") && !strings.Contains(*e.Value, "delete"):
			return command.Usage("brokers do not empty a topic that is only compacted: set cleanup.policy=compact,delete first, which also applies its retention")
		}
	}
	return err
}

// deleteRecords returns the partitions that were emptied, and the errors of the others.
func deleteRecords(ctx context.Context, cl *kgo.Client, plan []Emptied) (done []Emptied, _ error) {
	var wanted kadm.Offsets
	for _, p := range plan {
		wanted.AddOffset(p.Topic, p.Partition, p.Before, -1)
	}
	results, err := kadm.NewClient(cl).DeleteRecords(ctx, wanted)
	var errs []error
	for _, p := range plan {
		r, answered := results.Lookup(p.Topic, p.Partition)
		if !answered {
			r.Err = cmp.Or(err, offsets.ErrNoAnswer)
		}
		if p.Result = deleted; r.Err == nil {
			done = append(done, p)
		}
		errs = append(errs, offsets.Failed(ids.TopicPartition{Topic: p.Topic, Partition: p.Partition}, r.Err))
	}
	return done, errors.Join(errs...)
}

func printEmptied(t io.Writer, list []Emptied) {
	fmt.Fprintln(t, "TOPIC\tPARTITION\tBEFORE\tRECORDS\tRESULT")
	for _, p := range list {
		fmt.Fprintf(t, "%s\t%d\t%d\t%d\t%s\n", command.Text(p.Topic), p.Partition, p.Before, p.Records, p.Result)
	}
	if len(list) > 0 && list[0].Result != deleted {
		fmt.Fprintln(t, "Nothing was changed. Add --execute to delete these records.")
	}
}

package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

// Verified is a topic whose saved records were read. Its JSON names must not change, because scripts use them.
type Verified struct {
	Topic   string `json:"topic"`
	Run     string `json:"run"`
	Records int64  `json:"records"`
	Bytes   int64  `json:"bytes"`
	Result  string `json:"result"` // whole, incomplete, damaged, failed, or skipped if the run has only its settings
}

func (f *flags) verifyCommand() *cobra.Command {
	var run string
	cmd := &cobra.Command{
		Use: "verify [TOPIC...] --from FOLDER|URL", Short: "Read a run of a backup, without a cluster",
		Long: `Reads every batch of the named topics, or of all, and checks its checksum and its offsets. The exit
code is 1 if an object is missing or damaged, or if the run has gaps.`,
		Example: "  gregor backup verify --from /mnt/backup/kafka\n  gregor backup verify orders --from s3://bucket/prefix --run 12",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, names []string) error {
			asJSON, err := command.WantsJSON(f.Output)
			if err != nil {
				return err
			}
			return withRuns(cmd, func(ctx context.Context, store *archive.Store, runs []string) error {
				r, err := store.Choose(ctx, runs, run, func(r *archive.Run) error { return r.HasRecordsOf(names) })
				if err != nil {
					return err
				}
				keepTopics(r, names)
				list, err := verifyRun(ctx, store, r)
				printNotes(cmd, fmt.Sprintf("This is run %s of the cluster %s.", r.Name, r.Cluster))
				return errors.Join(err, printList(cmd.OutOrStdout(), asJSON, list, "TOPIC\tRECORDS\tSIZE\tRESULT", func(v Verified) string {
					return fmt.Sprintf("%s\t%d\t%s\t%s", human.Text(v.Topic), v.Records, human.Bytes(v.Bytes), v.Result)
				}))
			})
		},
	}
	cmd.Flags().StringVar(&run, "run", "", "`number` or name of the run (default: the newest that has the named topics)")
	return cmd
}

func verifyRun(ctx context.Context, store *archive.Store, r *archive.Run) ([]Verified, error) {
	list, errs := make([]Verified, len(r.Topics)), make([]error, len(r.Topics))
	tiered.InParallel(len(list), func(i int) {
		list[i], errs[i] = verifyTopic(ctx, store, r.Topics[i])
		list[i].Run = r.Name
	})
	if slices.ContainsFunc(list, func(v Verified) bool { return v.Result == "damaged" }) {
		errs = append(errs, errors.New("'gregor backup --deep' copies damaged topics again, as far as the cluster still has their records"))
	}
	for _, gap := range r.Gaps() {
		errs = append(errs, errors.New(gap))
	}
	return list, errors.Join(errs...)
}

func verifyTopic(ctx context.Context, store *archive.Store, t *archive.Topic) (Verified, error) {
	v := Verified{Topic: t.Name, Result: "whole"}
	var mu sync.Mutex
	var damage []error
	records, bytes := make([]int64, len(t.Partitions)), make([]int64, len(t.Partitions))
	err := store.Read(ctx, t, archive.Visitor{
		Batch: func(partition int32, b batch.View) error {
			records[partition] += min(int64(b.Count()), int64(b.NextOffset())-t.Partitions[partition].Start)
			bytes[partition] += int64(b.Len())
			return nil
		},
		Damage: func(partition int32, from, to int64, cause error) error {
			mu.Lock()
			defer mu.Unlock()
			if len(damage) < shownNotes {
				damage = append(damage, fmt.Errorf("%s-%d: the offsets %d-%d cannot be read: %w", t.Name, partition, from, to-1, cause))
			}
			return nil
		},
	})
	for i := range records {
		v.Records += records[i]
		v.Bytes += bytes[i]
	}
	switch {
	case err != nil:
		v.Result, err = "failed", fmt.Errorf("topic %s: %w", t.Name, err)
	case len(damage) > 0:
		v.Result = "damaged"
	case t.Incomplete() != nil:
		v.Result = incomplete
	case t.Time.IsZero():
		v.Result = skipped
	}
	return v, errors.Join(append(damage, err)...)
}

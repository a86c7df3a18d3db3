package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

// PrunedBackup is the result of gregor backup prune. Its JSON names must not change, because scripts use them.
type PrunedBackup struct {
	Runs     []string `json:"runs"` // that are removed, the oldest first
	KeptRuns int      `json:"keptRuns"`
	Objects  int      `json:"objects"`
	Bytes    int64    `json:"bytes"`
	Result   string   `json:"result"` // removed, or would be removed
}

func (f *backupFlags) pruneCommand() *cobra.Command {
	var keepText string
	cmd := &cobra.Command{
		Use: "prune --from DIR|URL --keep AGE", Short: "Delete old backup runs",
		Long: `Prints what it would remove, and removes it if --execute is given: the runs that are older than
--keep, the records that no other run needs, and what killed runs have left. It keeps the last run
before that limit, so that a restore can go back to any time since. It also keeps the last complete
run, and what a running backup or restore uses. It skips objects that the bucket protects; the exit
code is then 1 if old runs or records remain. The plan does not show which objects are protected.
A run with records that have vanished from the cluster stays for --keep after their first report.

A value that compaction has erased leaves new runs within 7 days, or within max.compaction.lag.ms.
A deleted record leaves them with the last record of its 16 MiB object. Earlier runs keep both
until you prune them.`,
		Example: "  gregor backup prune --from /mnt/backup/kafka --keep 30d --execute",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			asJSON, err := command.WantsJSON(f.Output)
			if err != nil {
				return err
			}
			keep, err := parseKeep(keepText)
			if err != nil {
				return err
			}
			return withBackupRuns(cmd, func(ctx context.Context, store *archive.Store, _ []string) error {
				now := time.Now()
				printNotes(cmd, fmt.Sprintf("The runs since %s are kept, and the last one before.", now.Add(-keep).UTC().Format(time.RFC3339)))
				done, err := store.Prune(ctx, now.Add(-keep), now, !command.DryRun(cmd))
				if err != nil && done.Objects == 0 {
					return err
				}
				return errors.Join(err, printPrunedBackup(cmd, asJSON, done))
			})
		},
	}
	cmd.Flags().StringVar(&keepText, "keep", "", "`age` up to which runs are kept, such as 30d, 12h or 15min")
	command.Previews(cmd, "remove the runs and their records")
	return cmd
}

// parseKeep rejects the unit m, because a user who means months would lose nearly all runs.
func parseKeep(text string) (time.Duration, error) {
	if number, endsWithM := strings.CutSuffix(strings.ToLower(strings.TrimSpace(text)), "m"); endsWithM {
		if n, err := strconv.ParseFloat(strings.TrimSpace(number), 64); err == nil && n > 0 {
			return 0, human.Usage("--keep %vm may mean months or minutes: write %vd for months, or %vmin", n, 31*n, n)
		}
	}
	keep, err := human.ParseDuration(text)
	if err != nil && text != "" {
		return 0, human.Usage("--keep %s: %v", human.Text(text), err)
	}
	if err != nil || keep < 0 {
		return 0, human.Usage("say how long runs are kept, such as --keep 30d")
	}
	return keep, nil
}

func printPrunedBackup(cmd *cobra.Command, asJSON bool, done archive.Pruned) error {
	p := PrunedBackup{append([]string{}, done.Runs...), done.KeptRuns, done.Objects, done.Bytes, human.Result(command.DryRun(cmd), "removed")}
	slices.Reverse(p.Runs)
	err := printList(cmd.OutOrStdout(), asJSON, []PrunedBackup{p}, "OLD RUNS\tKEPT RUNS\tOBJECTS\tSIZE\tRESULT", func(p PrunedBackup) string {
		runs := "0"
		if n := len(p.Runs); n > 0 {
			runs = fmt.Sprintf("%d, up to run %d", n, archive.RunNumber(p.Runs[n-1]))
		}
		return fmt.Sprintf("%s\t%d\t%d\t%s\t%s", runs, p.KeptRuns, p.Objects, human.Bytes(p.Bytes), p.Result)
	})
	printNotes(cmd, done.Notes...)
	if command.DryRun(cmd) {
		printNotes(cmd, "Nothing was removed. Add --execute to prune.")
	}
	return err
}

package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
	"github.com/gregorbroker/gregor/tools/transfer/backup"
)

// shownBackupNotes limits the gaps and losses that a table explains.
const shownBackupNotes = 20

func (f *backupFlags) listCommand() *cobra.Command {
	return &cobra.Command{
		Use: "list [TOPIC...] --from DIR|URL", Short: "List backup runs",
		Long: `Lists the runs, the oldest first, with the records of the named topics, or of all. GAPS counts what
a run could not save. LOSSES counts the topics whose records have vanished from the cluster since
the run before it, and not by their usual retention.`,
		Example: "  gregor backup list --from /mnt/backup/kafka\n  gregor backup list orders --from s3://bucket/prefix -o json",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, names []string) error {
			asJSON, err := command.WantsJSON(f.Output)
			if err != nil {
				return err
			}
			return withBackupRuns(cmd, func(ctx context.Context, store *archive.Store, runs []string) error {
				list, err := backup.List(ctx, store, runs, names)
				if len(list) == 0 {
					return err
				}
				return errors.Join(err, printBackupRuns(cmd, asJSON, list))
			})
		},
	}
}

func printBackupRuns(cmd *cobra.Command, asJSON bool, list []*backup.Listed) error {
	err := printList(cmd.OutOrStdout(), asJSON, list, "RUN\tTIME\tTOPICS\tRECORDS\tSIZE\tGAPS\tLOSSES", func(l *backup.Listed) string {
		return fmt.Sprintf("%d\t%s\t%d\t%d\t%s\t%d\t%d", l.Run, l.Time.Format(time.RFC3339), l.Topics, l.Records, human.Bytes(l.Bytes), len(l.Gaps), len(l.Losses))
	})
	if asJSON {
		return err
	}
	var notes []string
	for _, l := range list {
		for _, text := range slices.Concat(l.Gaps, l.Losses) {
			notes = append(notes, fmt.Sprintf("Run %d: %s", l.Run, text))
		}
	}
	if earlier := len(notes) - shownBackupNotes; earlier > 0 {
		notes = append(notes[earlier:], fmt.Sprintf("-o json also has %d earlier gaps and losses.", earlier))
	}
	printNotes(cmd, notes...)
	return err
}

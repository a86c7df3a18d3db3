package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
	"github.com/gregorbroker/gregor/tools/transfer/backup"
)

func (f *backupFlags) verifyCommand() *cobra.Command {
	var run string
	cmd := &cobra.Command{
		Use: "verify [TOPIC...] --from DIR|URL", Short: "Verify the integrity of a backup run, without a cluster",
		Long: `Reads every batch of the named topics, or of all, and checks its checksum and its offsets. The exit
code is 1 if an object is missing or damaged, or if the run has gaps.`,
		Example: "  gregor backup verify --from /mnt/backup/kafka\n  gregor backup verify orders --from s3://bucket/prefix --run 12",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, names []string) error {
			asJSON, err := command.WantsJSON(f.Output)
			if err != nil {
				return err
			}
			return withBackupRuns(cmd, func(ctx context.Context, store *archive.Store, runs []string) error {
				r, err := store.Choose(ctx, runs, run, func(r *archive.Run) error { return r.HasRecordsOf(names) })
				if err != nil {
					return err
				}
				list, err := backup.Verify(ctx, store, r, names)
				printNotes(cmd, fmt.Sprintf("This is run %s of the cluster %s.", r.Name, r.Cluster))
				return errors.Join(err, printList(cmd.OutOrStdout(), asJSON, list, "TOPIC\tRECORDS\tSIZE\tRESULT", func(v backup.Verified) string {
					return fmt.Sprintf("%s\t%d\t%s\t%s", human.Text(v.Topic), v.Records, human.Bytes(v.Bytes), v.Result)
				}))
			})
		},
	}
	cmd.Flags().StringVar(&run, "run", "", "`number` or name of the run (default: the newest that has the named topics)")
	return cmd
}

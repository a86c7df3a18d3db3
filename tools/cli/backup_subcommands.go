package cli

import (
	"context"
	"fmt"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

// addSubcommand gives a subcommand the flag --from. With --to its name is that of a topic, so it also accepts the flags of
// gregor backup, without showing them.
func (f *backupFlags) addSubcommand(parent, sub *cobra.Command) {
	sub.Flags().String("from", "", "`directory` or URL that gregor backup has written")
	hide := func(flag *pflag.Flag) {
		if sub.Flags().Lookup(flag.Name) == nil {
			hidden := *flag
			hidden.Hidden = flag.Name != "output"
			sub.Flags().AddFlag(&hidden)
		}
	}
	parent.Flags().VisitAll(hide)
	parent.PersistentFlags().VisitAll(hide)
	run, checkArgs := sub.RunE, sub.Args
	sub.Args = func(cmd *cobra.Command, args []string) error {
		if cmd.Flags().Changed("to") {
			return nil
		}
		return checkArgs(cmd, args)
	}
	sub.RunE = func(cmd *cobra.Command, args []string) error {
		if !cmd.Flags().Changed("to") {
			return run(cmd, args)
		}
		execute, _ := cmd.Flags().GetBool("execute")
		dryRun, _ := cmd.Flags().GetBool("dry-run")
		switch {
		case cmd.Flags().Changed("from") || cmd.Flags().Changed("keep") || cmd.Flags().Changed("run") || cmd.Flags().Changed("max-age"):
			return human.Usage("gregor backup %s takes --from; with --to, %[1]s is the name of a topic", cmd.Name())
		case execute && dryRun:
			return human.Usage("give either --dry-run or --execute")
		}
		return f.start(cmd, append([]string{cmd.Name()}, args...), execute)
	}
	parent.AddCommand(sub)
}

// withBackupRuns opens the backup of a subcommand, and calls a function with the names of its runs, the newest first.
func withBackupRuns(cmd *cobra.Command, do func(ctx context.Context, store *archive.Store, runs []string) error) error {
	from, _ := cmd.Flags().GetString("from")
	if from == "" {
		return human.Usage("name the backup: --from DIR, or --from s3://bucket/prefix")
	}
	store, err := archive.Open(from, os.Getenv)
	if err != nil {
		return fmt.Errorf("--from: %w", err)
	}
	defer store.Close()
	runs, err := store.Runs(cmd.Context())
	if err == nil {
		err = do(cmd.Context(), store, runs)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", store, err)
	}
	return nil
}

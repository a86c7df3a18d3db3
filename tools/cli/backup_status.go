package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
	"github.com/gregorbroker/gregor/tools/transfer/backup"
)

// defaultMaxBackupAge suits a daily backup.
const defaultMaxBackupAge = 26 * time.Hour

func (f *backupFlags) statusCommand() *cobra.Command {
	var maxAge time.Duration
	cmd := &cobra.Command{
		Use: "status [TOPIC...] --from DIR|URL", Short: "Show the age of a backup's last complete run, for monitoring",
		Long: `Shows the last run without gaps. If runs name their topics, its time is that of the topic which was
saved longest ago, among the named ones or all. The exit code is 1 if there is no such run, or if
it is older than --max-age. -o prometheus prints metrics for node_exporter's text files or a Pushgateway.`,
		Example: "  gregor backup status --from /mnt/backup/kafka --max-age 3h\n  gregor backup status --from s3://bucket/prefix -o prometheus",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, names []string) error {
			switch {
			case f.Output != "text" && f.Output != "json" && f.Output != "prometheus":
				return human.Usage("--output %q: write text, json or prometheus", f.Output)
			case maxAge <= 0:
				return human.Usage("--max-age must be positive")
			}
			return withBackupRuns(cmd, func(ctx context.Context, store *archive.Store, runs []string) error {
				s, err := backup.ReadStatus(ctx, store, runs, names)
				if err != nil {
					return err
				}
				return errors.Join(f.printStatus(cmd.OutOrStdout(), store, s, maxAge), s.Check(maxAge))
			})
		},
	}
	cmd.Flags().DurationVar(&maxAge, "max-age", defaultMaxBackupAge, "maximum age of the last complete run")
	cmd.Flags().StringVarP(&f.Output, "output", "o", "text", "text, json or prometheus")
	return cmd
}

func (f *backupFlags) printStatus(out io.Writer, store *archive.Store, s backup.Status, maxAge time.Duration) error {
	if f.Output != "prometheus" {
		return printList(out, f.JSON(), []backup.Status{s}, "LAST COMPLETE RUN\tTIME\tAGE\tINCOMPLETE RUNS SINCE", func(s backup.Status) string {
			if s.Run == 0 {
				return fmt.Sprint("-\t-\t-\t", s.Incomplete)
			}
			return fmt.Sprintf("%d\t%s\t%v\t%d", s.Run, s.Time.Format(time.RFC3339), s.Age(), s.Incomplete)
		})
	}
	place := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`).Replace(strings.ToValidUTF8(store.String(), "?"))
	var text strings.Builder
	gauge := func(name, help string, value int64) {
		fmt.Fprintf(&text, "# HELP %s %s\n# TYPE %[1]s gauge\n%[1]s{place=\"%[3]s\"} %[4]d\n", name, help, place, value)
	}
	gauge("gregor_backup_last_complete_timestamp_seconds", "Time at which the last run without gaps began; 0 if there is none.", max(s.Time.Unix(), 0))
	gauge("gregor_backup_max_age_seconds", "Greatest age that this run should reach.", int64(maxAge.Seconds()))
	gauge("gregor_backup_incomplete_runs", "Runs with gaps since then.", int64(s.Incomplete))
	_, err := io.WriteString(out, text.String())
	return err
}

package backup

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
)

// Status describes the last complete run of a backup. Its JSON names must not change, because scripts use them.
type Status struct {
	Run        int       `json:"run"`           // 0 if no run is complete
	Time       time.Time `json:"time,omitzero"` // at which it began, or an earlier run whose topics it has carried forward
	AgeSeconds int64     `json:"ageSeconds"`    // -1 if no run is complete
	// Incomplete is the number of runs after it.
	Incomplete int `json:"incomplete"`
}

// defaultMaxAge suits a daily backup.
const defaultMaxAge = 26 * time.Hour

func (f *flags) statusCommand() *cobra.Command {
	var maxAge time.Duration
	cmd := &cobra.Command{
		Use: "status [TOPIC...] --from FOLDER|URL", Short: "Show the age of a backup's last complete run, for monitoring",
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
			return withRuns(cmd, func(ctx context.Context, store *archive.Store, runs []string) error {
				s, err := readStatus(ctx, store, runs, names)
				if err != nil {
					return err
				}
				return errors.Join(f.printStatus(cmd.OutOrStdout(), store, s, maxAge), s.check(maxAge))
			})
		},
	}
	cmd.Flags().DurationVar(&maxAge, "max-age", defaultMaxAge, "greatest age of the last complete run")
	cmd.Flags().StringVarP(&f.Output, "output", "o", "text", "text, json or prometheus")
	return cmd
}

func readStatus(ctx context.Context, store *archive.Store, runs, topics []string) (Status, error) {
	for i, name := range runs {
		r, err := store.Run(ctx, name)
		if err != nil && !archive.IsDamage(err) {
			return Status{}, err
		}
		if err != nil || r.HasRecordsOf(topics) != nil {
			continue
		}
		keepTopics(r, topics)
		if len(r.Gaps()) > 0 {
			continue
		}
		saved := r.Time
		for _, t := range r.Topics {
			if !t.Time.IsZero() && t.Time.Before(saved) {
				saved = t.Time
			}
		}
		return Status{archive.RunNumber(name), saved, max(int64(time.Since(saved).Seconds()), 0), i}, nil
	}
	return Status{AgeSeconds: -1, Incomplete: len(runs)}, nil
}

func (s Status) age() time.Duration { return time.Duration(s.AgeSeconds) * time.Second }

func (s Status) check(maxAge time.Duration) error {
	cure := "check the job that runs gregor backup"
	if s.Incomplete > 0 {
		cure = "'gregor backup list' shows what the later runs lack"
	}
	switch {
	case s.Run == 0:
		return errors.New("it has no complete run; " + cure)
	case time.Since(s.Time) > maxAge:
		return fmt.Errorf("its last complete run is %v old; %s", s.age(), cure)
	}
	return nil
}

func (f *flags) printStatus(out io.Writer, store *archive.Store, s Status, maxAge time.Duration) error {
	if f.Output != "prometheus" {
		return printList(out, f.JSON(), []Status{s}, "LAST COMPLETE RUN\tTIME\tAGE\tINCOMPLETE RUNS SINCE", func(s Status) string {
			if s.Run == 0 {
				return fmt.Sprint("-\t-\t-\t", s.Incomplete)
			}
			return fmt.Sprintf("%d\t%s\t%v\t%d", s.Run, s.Time.Format(time.RFC3339), s.age(), s.Incomplete)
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

package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
	"github.com/gregorbroker/gregor/tools/transfer/restore"
)

func (f *restoreFlags) restoreBackup(cmd *cobra.Command, names []string, configs map[string]string) error {
	store, err := archive.Open(f.from, os.Getenv)
	if err != nil {
		return fmt.Errorf("--from: %w", err)
	}
	defer store.Close()
	o := f.ofBackup
	o.Topics, o.Configs, o.Replicas = names, configs, f.replicas
	o.Execute, o.Deep = f.execute, f.deep
	o.Cluster = &f.Options
	o.BeforeChange = func(ctx context.Context, cl *kgo.Client) error {
		if err := f.nameCluster(ctx, cl); err != nil {
			return err
		}
		f.printAbsoluteUntil(cmd.ErrOrStderr())
		return nil
	}
	report, failure := restore.Run(cmd.Context(), store, o)
	if report == nil {
		return failure
	}
	if o.OffsetsOnly {
		err = errors.Join(failure, printValues(cmd.OutOrStdout(), f.JSON(), report.Offsets, printSavedOffsets))
	} else {
		err = errors.Join(printValues(cmd.OutOrStdout(), f.JSON(), report.Topics, printCopiedTopics), failure)
	}
	if !f.execute {
		report.Notes = append(report.Notes, "Nothing was changed. Add --execute to restore.")
	}
	fmt.Fprintln(cmd.ErrOrStderr(), strings.Join(report.Notes, "\n"))
	return err
}

// printAbsoluteUntil prints the time that a duration in --until means, because a repeated command would compute a later time.
func (f *restoreFlags) printAbsoluteUntil(w io.Writer) {
	if _, err := human.ParseDuration(strings.TrimSuffix(f.untilText, " ago")); err == nil {
		fmt.Fprintf(w, "If this command is interrupted, repeat it with --until %s.\n", f.ofBackup.Until.Format(time.RFC3339Nano))
	}
}

func printCopiedTopics(w io.Writer, list []*restore.Copied) {
	fmt.Fprintln(w, "TOPIC\tPARTITIONS\tREPLICAS\tOFFSETS\tSIZE\tGROUPS\tSAVED\tRESULT")
	for _, t := range list {
		count, saved := int64(0), "only settings"
		for _, p := range t.Partitions {
			count += p.End - p.Start
		}
		if !t.Saved.IsZero() {
			saved = t.Saved.Format(time.RFC3339)
		}
		fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%s\t%d\t%s\t%s\n", human.Text(t.Topic), len(t.Partitions), t.Replicas, count, human.Bytes(t.Bytes), len(t.Groups), saved, t.Result)
	}
}

func printSavedOffsets(w io.Writer, list []restore.SavedOffset) {
	fmt.Fprintln(w, "GROUP\tTOPIC\tPARTITION\tSAVED\tPRESENT\tRESULT")
	for _, o := range list {
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%s\t%s\n", human.Text(o.Group), human.Text(o.Topic), o.Partition, o.Saved, human.Dash(o.Present), o.Result)
	}
}

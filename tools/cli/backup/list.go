package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

// Listed is a run of a backup. Its JSON names must not change, because scripts use them.
type Listed struct {
	Run     int       `json:"run"`
	Name    string    `json:"name"`
	Time    time.Time `json:"time"`
	Topics  int       `json:"topics"`
	Records int64     `json:"records"` // an upper limit
	Bytes   int64     `json:"bytes"`   // that a restore copies; the runs share most of them
	Gaps    []string  `json:"gaps"`    // what the run has not saved
	Losses  []string  `json:"losses"`  // what has vanished from the cluster since the run before it
}

// shownNotes limits the gaps and losses that a table explains.
const shownNotes = 20

func (f *flags) listCommand() *cobra.Command {
	return &cobra.Command{
		Use: "list [TOPIC...] --from FOLDER|URL", Short: "List the runs of a backup",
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
			return withRuns(cmd, func(ctx context.Context, store *archive.Store, runs []string) error {
				list, err := listRuns(ctx, store, runs, names)
				if len(list) == 0 {
					return err
				}
				return errors.Join(err, printRuns(cmd, asJSON, list))
			})
		},
	}
}

func listRuns(ctx context.Context, store *archive.Store, runs, topics []string) ([]*Listed, error) {
	if len(runs) == 0 {
		return nil, archive.ErrNoRuns
	}
	list, errs := make([]*Listed, len(runs)), make([]error, len(runs))
	tiered.InParallel(len(runs), func(i int) {
		r, err := store.Run(ctx, runs[i])
		if err == nil {
			list[i] = describeRun(r, topics)
		} else if !errors.Is(err, objects.ErrNotFound) { // it has just been pruned
			errs[i] = err
		}
	})
	slices.Reverse(list)
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	return slices.DeleteFunc(list, func(l *Listed) bool { return l == nil }), errors.Join(errs[:min(len(errs), shownNotes)]...)
}

// keepTopics removes the topics that are not named from a run. No names mean all.
func keepTopics(r *archive.Run, names []string) {
	if len(names) > 0 {
		r.Topics = slices.DeleteFunc(r.Topics, func(t *archive.Topic) bool { return !slices.Contains(names, t.Name) })
		r.Losses = slices.DeleteFunc(r.Losses, func(l archive.Loss) bool { return !slices.Contains(names, l.Topic) })
		r.Lacks = nil
	}
}

func describeRun(r *archive.Run, topics []string) *Listed {
	keepTopics(r, topics)
	l := &Listed{Run: archive.RunNumber(r.Name), Name: r.Name, Time: r.Time, Records: r.Records(), Gaps: r.Gaps(), Losses: []string{}}
	for _, t := range r.Topics {
		if !t.Time.IsZero() {
			l.Topics++
		}
		l.Bytes += t.Bytes()
	}
	for _, loss := range r.Losses {
		if loss.Noticed.Equal(r.Time) {
			l.Losses = append(l.Losses, loss.String())
		}
	}
	return l
}

func printRuns(cmd *cobra.Command, asJSON bool, list []*Listed) error {
	err := printList(cmd.OutOrStdout(), asJSON, list, "RUN\tTIME\tTOPICS\tRECORDS\tSIZE\tGAPS\tLOSSES", func(l *Listed) string {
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
	if earlier := len(notes) - shownNotes; earlier > 0 {
		notes = append(notes[earlier:], fmt.Sprintf("-o json also has %d earlier gaps and losses.", earlier))
	}
	printNotes(cmd, notes...)
	return err
}

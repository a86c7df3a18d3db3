package restore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

// shownLosses limits the lines after the loss of a whole cluster.
const shownLosses = 20

// choose sets the run, and returns the topics as they are restored.
func (r *restorer) choose(ctx context.Context, names []string) (_ []*archive.Selection, err error) {
	if r.runs, err = r.place.Runs(ctx); err != nil {
		return nil, err
	}
	if !r.Until.IsZero() {
		return r.chooseUntil(ctx, names)
	}
	fits := func(run *archive.Run) error { return run.HasRecordsOf(names) }
	if r.OffsetsOnly {
		fits = func(run *archive.Run) error { return r.hasOffsets(run, names) }
	}
	if r.saved, err = r.place.Choose(ctx, r.runs, r.Run, fits); err != nil {
		return nil, err
	}
	r.note("This is run %s of the cluster %s. Later records and changes are not in it.", r.saved.Name, r.saved.Cluster)
	if len(r.runs) > 1 && r.Run == "" {
		r.note("--run NUMBER chooses one of the %d runs; 'gregor backup list' shows them.", len(r.runs))
	}
	selected := r.saved.Select(names)
	if r.OffsetsOnly {
		return selected, nil
	}
	return selected, r.checkLosses(names, selected)
}

// checkLosses names the earlier runs that have records which the cluster had lost. If the chosen run has hardly any, it
// was probably made after the accident, and only the user can choose.
func (r *restorer) checkLosses(names []string, selected []*archive.Selection) error {
	losses := slices.DeleteFunc(slices.Clone(r.saved.Losses), func(l archive.Loss) bool {
		return !r.whole && !slices.Contains(names, l.Topic) || !slices.Contains(r.runs, l.Run)
	})
	var records int64
	for _, s := range selected {
		records += s.Records()
	}
	for _, l := range archive.SumByRun(losses) {
		if r.Run == "" && l.Dwarfs(records) {
			return fmt.Errorf("run %d has %d records, but run %d has up to %d that have vanished since (%s: %s); choose one with --run %[3]d or --run %[1]d",
				archive.RunNumber(r.saved.Name), records, archive.RunNumber(l.Run), l.Records, l.Topic, l.Cause)
		}
	}
	for _, l := range losses[:min(len(losses), shownLosses)] {
		r.note("%v", l)
	}
	if len(losses) > shownLosses {
		r.note("Earlier runs have the lost records of more topics; 'gregor backup list' shows them.")
	}
	return nil
}

// chooseUntil uses no run after the one that --run names.
func (r *restorer) chooseUntil(ctx context.Context, names []string) ([]*archive.Selection, error) {
	named, err := archive.Named(r.runs, r.Run)
	if err != nil {
		return nil, err
	}
	saved, selected, err := r.place.Until(ctx, r.runs[slices.Index(r.runs, named[0]):], r.Until, names)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if !slices.ContainsFunc(selected, func(s *archive.Selection) bool { return s.Name == name && !s.Time.IsZero() }) {
			return nil, fmt.Errorf("no run has the records of %s at that time; 'gregor backup list %[1]s' shows those that have some", name)
		}
	}
	hasRecords := slices.ContainsFunc(selected, func(s *archive.Selection) bool { return s.Span() > 0 && s.Name != ids.SchemasTopic })
	if !saved.Ended.Before(r.Until) && !hasRecords {
		return nil, fmt.Errorf("it has no records before %s, and its oldest run began at %s; check the time and its zone",
			r.untilString(), saved.Time.Format(time.RFC3339))
	}
	r.saved = saved
	r.note("These are the records before %s in the cluster %s. Offsets and settings are those of run %s.", r.untilString(), saved.Cluster, saved.Name)
	r.note("Each partition ends before its first record with a later timestamp, so a transaction may be there in part.")
	if early := earlyTopics(selected); r.Replace && len(early) > 0 {
		return nil, fmt.Errorf("no run has saved %s after %s; run gregor backup first, because --replace would delete the records since the last run",
			early, r.untilString())
	}
	return selected, nil
}

func (r *restorer) untilString() string { return r.Until.Format(time.RFC3339Nano) }

// earlyTopics lists some of the topics that end before the chosen time.
func earlyTopics(selected []*archive.Selection) string {
	const shown = 5
	var names []string
	for _, s := range selected {
		if s.EndsEarly {
			names = append(names, s.Name)
		}
	}
	if len(names) > shown {
		return fmt.Sprintf("%s and %d more topics", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return strings.Join(names, ", ")
}

func (r *restorer) checkReachesTime() error {
	var selected []*archive.Selection
	for _, t := range r.topics {
		selected = append(selected, t.source)
	}
	if early := earlyTopics(selected); early != "" {
		return fmt.Errorf("no run has saved %s after %s, so the records since the last run are missing", early, r.untilString())
	}
	return nil
}

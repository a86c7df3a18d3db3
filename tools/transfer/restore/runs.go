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

// choose sets r.run, and returns the saved topics to restore. No names mean all topics.
func (r *restorer) choose(ctx context.Context, names []string) (_ []*archive.Selection, err error) {
	if r.runs, err = r.store.Runs(ctx); err != nil {
		return nil, err
	}
	if !r.Until.IsZero() {
		return r.chooseUntil(ctx, names)
	}
	fits := func(run *archive.Run) error { return run.HasRecordsOf(names) }
	if r.OffsetsOnly {
		fits = func(run *archive.Run) error { return r.hasOffsets(run, names) }
	}
	if r.run, err = r.store.Choose(ctx, r.runs, r.Run, fits); err != nil {
		return nil, err
	}
	r.note("This is run %s of the cluster %s. Later records and changes are not in it.", r.run.Name, r.run.Cluster)
	if len(r.runs) > 1 && r.Run == "" {
		r.note("--run NUMBER chooses one of the %d runs; 'gregor backup list' shows them.", len(r.runs))
	}
	return r.run.Select(names), nil
}

// lossesOf returns the records that some topics had lost before the chosen run, and that a kept run still contains.
// No names mean all topics.
func (r *restorer) lossesOf(names []string) []archive.Loss {
	return slices.DeleteFunc(slices.Clone(r.run.Losses), func(l archive.Loss) bool {
		isChosen := len(names) == 0 && l.Topic != r.auditTopic || slices.Contains(names, l.Topic)
		return !isChosen || !slices.Contains(r.runs, l.Run)
	})
}

// checkLosses names the earlier runs that contain records which the cluster had lost. If a named topic or the whole cluster has
// hardly any records left, the run was probably made after an accident. The user must then choose a run.
func (r *restorer) checkLosses(names []string, selected []*archive.Selection) error {
	losses := r.lossesOf(names)
	r.noteLosses(losses)
	if r.Run != "" || r.OffsetsOnly {
		return nil
	}
	if r.isWholeCluster {
		losses = archive.SumByRun(losses)
	}
	for _, l := range losses {
		var records int64
		for _, s := range selected {
			// A cluster that has lost everything still fills its audit log.
			if r.isWholeCluster && s.Name != r.auditTopic || s.Name == l.Topic {
				records += s.Records()
			}
		}
		if l.Dwarfs(records) {
			return fmt.Errorf("the restore would have %d records, but run %d has up to %d that have vanished since (%s: %s); %s",
				records, archive.RunNumber(l.Run), l.Records, l.Topic, l.Cause, r.askForRun(l.Run))
		}
	}
	return nil
}

// askForRun names the flags that choose between an earlier run and the state that the command has found.
func (r *restorer) askForRun(earlier string) string {
	if r.Until.IsZero() {
		return fmt.Sprintf("choose one with --run %d or --run %d", archive.RunNumber(earlier), archive.RunNumber(r.run.Name))
	}
	return fmt.Sprintf("for the earlier records write --run %d instead of --until, and for the later ones add --run %d",
		archive.RunNumber(earlier), archive.RunNumber(r.runs[0]))
}

func (r *restorer) noteLosses(losses []archive.Loss) {
	for _, l := range losses[:min(len(losses), shownLosses)] {
		r.note("%v", l)
	}
	if len(losses) > shownLosses {
		r.note("Earlier runs have the lost records of more topics; 'gregor backup list' shows them.")
	}
}

// selectUntil returns some topics as they were at Options.Until. It uses no run after the one that Options.Run names.
func (r *restorer) selectUntil(ctx context.Context, names []string) (*archive.Run, []*archive.Selection, error) {
	named, err := archive.Named(r.runs, r.Run)
	if err != nil {
		return nil, nil, err
	}
	return r.store.Until(ctx, r.runs[slices.Index(r.runs, named[0]):], r.Until, names)
}

// chooseUntil is choose for a point-in-time restore.
func (r *restorer) chooseUntil(ctx context.Context, names []string) ([]*archive.Selection, error) {
	saved, selected, err := r.selectUntil(ctx, names)
	if err != nil {
		return nil, err
	}
	for _, s := range selected {
		if s.Ambiguity != nil && r.Run == "" {
			return nil, fmt.Errorf("%w; %s", s.Ambiguity, r.askForRun(saved.Name))
		}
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
	if !r.OffsetsOnly {
		if err := r.store.CutTransactions(ctx, saved, selected); err != nil {
			return nil, err
		}
	}
	r.run = saved
	r.note("These are the records before %s in the cluster %s. Offsets and settings are those of run %s.", r.untilString(), saved.Cluster, saved.Name)
	r.note("Each partition ends before its first record with a later timestamp.")
	if early := earlyTopics(selected); r.Replace && len(early) > 0 {
		return nil, fmt.Errorf("no run has saved %s after %s; run gregor backup first, because --replace would delete the records since the last run",
			early, r.untilString())
	}
	return selected, nil
}

func (r *restorer) untilString() string { return r.Until.Format(time.RFC3339Nano) }

// earlyTopics lists, for a message, the topics that no run has saved after Options.Until.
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

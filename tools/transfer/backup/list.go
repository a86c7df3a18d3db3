package backup

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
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

// maxErrors limits the errors about the runs of a backup, and about the objects of a topic.
const maxErrors = 20

// List describes the runs, the oldest first, with the records of the named topics, or of all.
func List(ctx context.Context, store *archive.Store, runs, topics []string) ([]*Listed, error) {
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
	return slices.DeleteFunc(list, func(l *Listed) bool { return l == nil }), errors.Join(errs[:min(len(errs), maxErrors)]...)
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

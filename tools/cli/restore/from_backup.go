package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

// Copied is a topic of a backup. Its JSON names must not change, because scripts use them.
type Copied struct {
	Topic      string    `json:"topic"`
	Run        string    `json:"run"`
	Saved      time.Time `json:"saved,omitzero"` // missing if the backup has only its settings
	Partitions []Range   `json:"partitions"`
	Replicas   int16     `json:"replicas"`
	Bytes      int64     `json:"bytes"`
	Groups     []string  `json:"groups"` // and queues, whose offsets are restored
	Result     string    `json:"result"`
	Replaces   string    `json:"replaces,omitempty"` // the id of the topic that is deleted for it

	source  *archive.Selection
	leaders *admin.Leaders
	present *presentTopic // that must be deleted first, or nil
	created bool
	ranges  []Range // of a topic that exists
	// declared has the own settings of an unused topic that it replaces.
	declared map[string]string
	configs  map[string]string // of the finished topic
	err      error
}

func (t *Copied) fail(err error) {
	if err != nil && t.Result != Failed {
		t.Result, t.err = Failed, errors.Join(t.err, fmt.Errorf("topic %s: %w", t.Topic, err))
	}
}

// fromBackup restores one run of a backup. The brokers never see the store.
type fromBackup struct {
	*flags
	given  map[string]string // --config
	whole  bool              // no topic is named
	cl     *kgo.Client
	place  *archive.Store
	runs   []string     // the newest first
	saved  *archive.Run // with --until, the last one before that time
	topics []*Copied
	waits  transfer.Waits

	cluster  transfer.Destination
	stopped  []int32 // brokers that are registered, and do not run
	tooLarge error   // the records do not fit on the disks

	mu    sync.Mutex // guards notes, and the errors of a topic while its partitions are copied
	notes []string
}

func (r *fromBackup) note(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.notes = append(r.notes, human.Text(fmt.Sprintf(format, args...)))
}

func retry(ctx context.Context, f func() error) error {
	return logread.Retry(ctx, transfer.DefaultWait, f)
}

func (f *flags) restoreBackup(cmd *cobra.Command, names []string, configs map[string]string) (err error) {
	ctx, r := cmd.Context(), &fromBackup{flags: f, given: configs, whole: len(names) == 0}
	r.waits.Full = transfer.DefaultWait
	if r.place, err = archive.Open(f.from, os.Getenv); err != nil {
		return fmt.Errorf("--from: %w", err)
	}
	defer r.place.Close()
	selected, err := r.choose(ctx, names)
	if err != nil {
		return fmt.Errorf("%s: %w", r.place, err)
	}
	if r.cl, err = f.Open(); err != nil {
		return err
	}
	defer r.cl.Close()
	if f.offsetsOnly {
		return r.restoreOffsets(cmd, selected)
	}
	if err = retry(ctx, func() error { return r.readCluster(ctx) }); err == nil && f.execute {
		err = f.NameCluster(ctx, cmd, r.cl)
	}
	if err != nil {
		return f.Error(err)
	}
	r.addTopics(selected)
	if f.execute {
		if _, err := human.ParseDuration(strings.TrimSuffix(f.untilText, " ago")); err == nil { // it would mean a later time then
			fmt.Fprintf(cmd.ErrOrStderr(), "If this command is interrupted, repeat it with --until %s.\n", r.untilString())
		}
		release, err := r.holdRun(ctx)
		defer release()
		if err != nil {
			return fmt.Errorf("%s: %w", r.place, err)
		}
	}
	err = r.restore(ctx)
	return errors.Join(r.print(cmd), err)
}

// holdRun keeps gregor backup prune from removing the run. If a topic remains unfinished, the run stays held for a repetition.
func (r *fromBackup) holdRun(ctx context.Context) (release func(), _ error) {
	end, err := r.place.Hold(ctx, r.saved.Name)
	release = func() {
		end(!slices.ContainsFunc(r.topics, func(t *Copied) bool { return t.created && t.Result != Restored }))
	}
	if archive.IsDamage(err) {
		return release, fmt.Errorf("run %s has just been pruned; choose another one", r.saved.Name)
	}
	if err != nil {
		r.note("The backup cannot be written, so 'gregor backup prune' does not know of this restore. It fails if its run is removed.")
	}
	return release, nil
}

// restore returns the errors that concern no topic.
func (r *fromBackup) restore(ctx context.Context) error {
	r.noteDeleted(ctx)
	r.noteOlderTopics()
	r.noteMissingSchemas(ctx)
	r.eachTopic(ctx, Possible, r.planTopic)
	r.checkSpace(ctx)
	r.eachTopicOnce(ctx, r.checkObjects)
	if r.execute {
		r.eachTopic(ctx, Possible, r.createTopic)
	}
	err := r.restoreGroupSettings(ctx) // they may name a topic, and say how its records are delivered
	if r.execute {
		r.eachTopicOnce(ctx, r.copyTopic)
		r.eachTopic(ctx, Possible, r.setOffsets)
		r.eachTopic(ctx, Possible, r.openTopic)
	}
	r.eachTopic(ctx, Exists, r.addOffsets)
	if r.whole {
		err = errors.Join(err, r.restoreAccess(ctx))
	}
	return err
}

func (r *fromBackup) addTopics(selected []*archive.Selection) {
	for _, s := range selected {
		t := &Copied{Topic: cmp.Or(r.as, s.Name), Run: s.Run, Saved: s.Time, Replicas: cmp.Or(r.replicas, min(s.Replicas, int16(len(r.cluster.Brokers)))),
			Bytes: s.Bytes(), Groups: []string{}, Result: Possible, source: s, err: errors.Join(s.Incomplete(), s.Doubt)}
		for _, p := range s.Partitions {
			t.Partitions = append(t.Partitions, Range{p.Start, p.End})
		}
		for i := 0; i < len(s.Offsets) && !r.noGroups && r.as == ""; i++ {
			t.Groups = append(t.Groups, s.Offsets[i].Group)
		}
		slices.Sort(t.Groups)
		t.Groups, r.topics = slices.Compact(t.Groups), append(r.topics, t)
		if s.GroupsStartOver && len(t.Groups) > 0 {
			r.note("No run has the offsets of some groups in %s before that time. They begin at its start, so that they skip nothing.", t.Topic)
		}
	}
}

// noteOlderTopics warns if a group's offsets are later than the records of another topic.
func (r *fromBackup) noteOlderTopics() {
	var latestOffsets time.Time
	for _, t := range r.topics {
		if len(t.Groups) > 0 && t.Saved.After(latestOffsets) {
			latestOffsets = t.Saved
		}
	}
	for _, t := range r.topics {
		if t.Saved.Before(r.saved.Time) && latestOffsets.After(t.Saved) {
			r.note("The run has not saved the records of all topics, such as %s. An application that writes to these does not repeat the missing records, unless you reset its group.", t.Topic)
			return
		}
	}
}

// eachTopic runs a step for the topics that have a result so far.
func (r *fromBackup) eachTopic(ctx context.Context, result string, step func(context.Context, *Copied) error) {
	tiered.InParallel(len(r.topics), func(i int) {
		if t := r.topics[i]; t.Result == result {
			err := logread.Retry(ctx, r.waits.Next(), func() error { return step(ctx, t) })
			r.waits.Ended(err)
			t.fail(err)
		}
	})
}

// parallelTopics limits the memory for requests that are being filled.
const parallelTopics = 8

// eachTopicOnce runs a step that reads the store, and repeats its own requests, for the possible topics.
func (r *fromBackup) eachTopicOnce(ctx context.Context, step func(context.Context, *Copied) error) {
	parallel.For(parallelTopics, len(r.topics), func(i int) {
		t := r.topics[i]
		if t.Result != Possible {
			return
		}
		err := step(ctx, t)
		if archive.IsDamage(err) {
			err = fmt.Errorf("%w; recover the object, choose another --run, or add --skip-damaged", err)
		}
		t.fail(err)
	})
}

// print returns an error for everything that has failed, and that the backup lacks.
func (r *fromBackup) print(cmd *cobra.Command) (err error) {
	if r.JSON() {
		err = command.JSON(cmd.OutOrStdout(), r.topics)
	} else {
		err = command.Table(cmd.OutOrStdout(), func(w io.Writer) { printCopied(w, r.topics) })
	}
	errs := []error{err, r.tooLarge, r.checkReachesTime()}
	var lacks []string
	if r.whole {
		lacks = r.saved.Lacks
	}
	if !r.noGroups && r.as == "" {
		lacks = append(lacks, r.saved.GroupLacks...)
	}
	for _, text := range lacks {
		errs = append(errs, errors.New("the backup lacks "+text))
	}
	for _, t := range r.topics {
		if errs = append(errs, t.err); t.Result == Failed && t.created {
			r.note("%s refuses producers until its restore is finished. Run the command again, or delete the topic.", t.Topic)
		} else if t.Result == Possible || t.Result == Restored {
			r.noteChanges(t)
		}
	}
	r.noteTranslations()
	r.printNotes(cmd)
	return errors.Join(errs...)
}

func (r *fromBackup) printNotes(cmd *cobra.Command) {
	if !r.execute {
		r.note("Nothing was changed. Add --execute to restore.")
	}
	fmt.Fprintln(cmd.ErrOrStderr(), strings.Join(r.notes, "\n"))
}

func printCopied(w io.Writer, list []*Copied) {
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

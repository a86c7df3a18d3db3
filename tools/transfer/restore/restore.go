// Package restore copies a run of a backup into a cluster, for gregor restore --from. docs/internals/backups.md describes
// the design. Package tools/admin/tiered/rebuild restores tiered topics from their store instead.
package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

// Options say what is restored, and how.
type Options struct {
	Cluster     dial.Connector
	Topics      []string          // none means all, with users, ACLs and quotas
	Run         string            // number or name; "" means the newest run that has the topics
	Until       time.Time         // if not zero, only the records before it are restored
	As          string            // another name for the only topic
	Replicas    int16             // 0 means as in the backup
	Configs     map[string]string // take precedence over the saved settings
	Execute     bool              // without it, nothing is changed
	Deep        bool              // verify every batch
	NoGroups    bool              // leave out the offsets and settings of groups and queues
	SkipDamaged bool              // leave out the records of damaged objects
	Replace     bool              // delete the topics first; with OffsetsOnly, replace the offsets that groups have
	Force       bool              // restore although the disks seem too small
	OffsetsOnly bool              // restore only the offsets of groups and queues
	Groups      []string          // for OffsetsOnly; none means all
	// BeforeChange is called before the first change of the cluster. Its error ends the restore.
	BeforeChange func(context.Context, *kgo.Client) error
}

// Report is the outcome of a restore.
type Report struct {
	Topics  []*Copied
	Offsets []SavedOffset // instead of Topics, with OffsetsOnly
	Notes   []string      // escaped lines for the user
}

// The results for a topic or an offset.
const (
	Possible = "possible" // without Options.Execute
	Restored = "restored"
	Exists   = "exists"
	Failed   = "failed"
)

// Copied is a topic of a backup. Its JSON names must not change, because scripts use them.
type Copied struct {
	Topic      string              `json:"topic"`
	Run        string              `json:"run"`
	Saved      time.Time           `json:"saved,omitzero"` // missing if the backup has only its settings
	Partitions []admin.OffsetRange `json:"partitions"`
	Replicas   int16               `json:"replicas"`
	Bytes      int64               `json:"bytes"`
	Groups     []string            `json:"groups"` // and queues, whose offsets are restored
	Result     string              `json:"result"`
	Replaces   string              `json:"replaces,omitempty"` // the id of the topic that is deleted for it

	source  *archive.Selection
	leaders *admin.Leaders
	present *presentTopic // that must be deleted first, or nil
	created bool
	ranges  []admin.OffsetRange // of a topic that exists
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

// restorer restores one run of a backup. The brokers never see the store.
type restorer struct {
	Options
	whole  bool // no topic is named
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

func (r *restorer) note(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.notes = append(r.notes, human.Text(fmt.Sprintf(format, args...)))
}

func retry(ctx context.Context, f func() error) error {
	return logread.Retry(ctx, transfer.DefaultWait, f)
}

// Run restores a run of a backup, or only plans that. The report is nil if the restore could not begin. Otherwise the error
// names everything that has failed, and that the backup lacks.
func Run(ctx context.Context, store *archive.Store, o Options) (*Report, error) {
	r := &restorer{Options: o, place: store, whole: len(o.Topics) == 0}
	r.waits.Full = transfer.DefaultWait
	selected, err := r.choose(ctx, o.Topics)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", store, err)
	}
	if r.cl, err = o.Cluster.Open(); err != nil {
		return nil, err
	}
	defer r.cl.Close()
	if o.OffsetsOnly {
		return r.restoreOffsets(ctx, selected)
	}
	if err = retry(ctx, func() error { return r.readCluster(ctx) }); err == nil && o.Execute {
		err = o.BeforeChange(ctx, r.cl)
	}
	if err != nil {
		return nil, o.Cluster.Error(err)
	}
	r.addTopics(selected)
	if o.Execute {
		release, err := r.holdRun(ctx)
		defer release()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", store, err)
		}
	}
	err = r.restore(ctx)
	err = errors.Join(r.summarize(), err)
	return &Report{Topics: r.topics, Notes: r.notes}, err
}

// holdRun keeps gregor backup prune from removing the run. If a topic remains unfinished, the run stays held for a repetition.
func (r *restorer) holdRun(ctx context.Context) (release func(), _ error) {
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
func (r *restorer) restore(ctx context.Context) error {
	r.noteDeleted(ctx)
	r.noteOlderTopics()
	r.noteMissingSchemas(ctx)
	r.eachTopic(ctx, Possible, r.planTopic)
	r.checkSpace(ctx)
	r.eachTopicOnce(ctx, r.checkObjects)
	if r.Execute {
		r.eachTopic(ctx, Possible, r.createTopic)
	}
	err := r.restoreGroupSettings(ctx) // they may name a topic, and say how its records are delivered
	if r.Execute {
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

func (r *restorer) addTopics(selected []*archive.Selection) {
	for _, s := range selected {
		t := &Copied{Topic: cmp.Or(r.As, s.Name), Run: s.Run, Saved: s.Time, Replicas: cmp.Or(r.Replicas, min(s.Replicas, int16(len(r.cluster.Brokers)))),
			Bytes: s.Bytes(), Groups: []string{}, Result: Possible, source: s, err: errors.Join(s.Incomplete(), s.Doubt)}
		for _, p := range s.Partitions {
			t.Partitions = append(t.Partitions, admin.OffsetRange{Start: p.Start, End: p.End})
		}
		for i := 0; i < len(s.Offsets) && !r.NoGroups && r.As == ""; i++ {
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
func (r *restorer) noteOlderTopics() {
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
func (r *restorer) eachTopic(ctx context.Context, result string, step func(context.Context, *Copied) error) {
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
func (r *restorer) eachTopicOnce(ctx context.Context, step func(context.Context, *Copied) error) {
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

// summarize adds the last notes. It returns an error for everything that has failed, and that the backup lacks.
func (r *restorer) summarize() error {
	errs := []error{r.tooLarge, r.checkReachesTime()}
	var lacks []string
	if r.whole {
		lacks = r.saved.Lacks
	}
	if !r.NoGroups && r.As == "" {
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
	return errors.Join(errs...)
}

package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/cmd/gregor/admin"
	"github.com/gregorbroker/gregor/cmd/gregor/admin/tiered"
	"github.com/gregorbroker/gregor/cmd/gregor/client/backup"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/cmd/gregor/human"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/storage/remote"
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

	source  *backup.Topic
	leaders *admin.Leaders
	created bool
	configs map[string]string // of the finished topic
	err     error
}

func (t *Copied) fail(err error) {
	if err != nil && t.Result != Failed {
		t.Result, t.err = Failed, errors.Join(t.err, fmt.Errorf("topic %s: %w", t.Topic, err))
	}
}

// fromBackup restores one run of a backup. It only reads the store, and the brokers never see it.
type fromBackup struct {
	*flags
	given  map[string]string // --config
	whole  bool              // no topic is named
	cl     *kgo.Client
	place  *backup.Store
	saved  *backup.Run
	topics []*Copied
	waits  backup.Waits

	brokers  int
	hasStore bool
	defaults map[string]string // of a new topic

	mu    sync.Mutex // guards notes, and the results of topics while their partitions are copied
	notes []string
}

func (r *fromBackup) note(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.notes = append(r.notes, human.Text(fmt.Sprintf(format, args...)))
}

func (r *fromBackup) waitLimit() time.Duration { return r.waits.Next(backup.DefaultWait) }

func retry(ctx context.Context, f func() error) error {
	return logread.Retry(ctx, backup.DefaultWait, f)
}

func (f *flags) restoreBackup(cmd *cobra.Command, names []string, configs map[string]string) (err error) {
	ctx, r := cmd.Context(), &fromBackup{flags: f, given: configs, whole: len(names) == 0}
	if r.place, err = backup.Open(f.from); err != nil {
		return fmt.Errorf("--from: %w", err)
	}
	defer r.place.Close()
	if err := r.chooseRun(ctx, names); err != nil {
		return fmt.Errorf("%s: %w", r.place, err)
	}
	if r.cl, err = f.Open(); err != nil {
		return err
	}
	defer r.cl.Close()
	if err = retry(ctx, func() error { return r.readCluster(ctx) }); err == nil && f.execute {
		err = f.NameCluster(ctx, cmd, r.cl)
	}
	if err != nil {
		return f.Error(err)
	}
	r.addTopics(names)
	r.noteDeleted(ctx)
	r.noteOlderTopics()
	r.noteMissingSchemas(ctx)
	r.eachTopic(ctx, Possible, r.planTopic)
	r.eachPartition(ctx, r.checkObjects)
	if f.execute {
		r.eachTopic(ctx, Possible, r.createTopic)
	}
	err = r.restoreGroupSettings(ctx) // they may name a topic, and say how its records are delivered
	if f.execute {
		r.eachPartition(ctx, r.copyPartition)
		r.eachTopic(ctx, Possible, r.setOffsets)
		r.eachTopic(ctx, Possible, r.openTopic)
	}
	r.eachTopic(ctx, Exists, r.addOffsets)
	if r.whole { // quotas and ACLs are last, because they may limit this command
		err = errors.Join(err, r.add(ctx, "Credentials of users", len(r.saved.Users), r.addUsers),
			r.add(ctx, "Quotas", len(r.saved.Quotas), r.addQuotas), r.add(ctx, "ACLs", len(r.saved.ACLs), r.addACLs))
	}
	return errors.Join(r.print(cmd), err)
}

// chooseRun reads the run that --run names, or else the newest one with records of all named topics.
func (r *fromBackup) chooseRun(ctx context.Context, names []string) error {
	runs, err := r.place.Runs(ctx)
	if err != nil || len(runs) == 0 {
		return cmp.Or(err, errors.New("it has no finished run of gregor backup; name the place that --to had"))
	}
	newest := strings.Join(runs[:min(len(runs), 5)], ", ")
	for _, name := range runs {
		if r.runName != "" && name != r.runName && !strings.HasPrefix(name, r.runName+"-") {
			continue
		}
		if r.saved, err = r.place.Run(ctx, name); err != nil {
			return fmt.Errorf("%w; --run chooses another run, and the newest are %s", err, newest)
		}
		if slices.ContainsFunc(names, func(topic string) bool { t := r.saved.Topic(topic); return t == nil || t.Time.IsZero() }) {
			continue
		}
		r.note("This is run %s of the cluster %s. Later records and changes are not in it.", name, r.saved.Cluster)
		if len(runs) > 1 && r.runName == "" {
			r.note("--run NUMBER chooses one of the %d runs. The newest are %s.", len(runs), newest)
		}
		return nil
	}
	if r.saved == nil {
		return fmt.Errorf("it has no run %s; the newest are %s", r.runName, newest)
	}
	return fmt.Errorf("%s has the records of %s; without a topic, the command lists those of a run", strings.TrimSpace("no run "+r.runName), strings.Join(names, " and "))
}

func (r *fromBackup) addTopics(names []string) {
	for _, s := range r.saved.Topics {
		if !r.whole && !slices.Contains(names, s.Name) {
			continue
		}
		t := &Copied{Topic: cmp.Or(r.as, s.Name), Run: r.saved.Name, Saved: s.Time, Replicas: cmp.Or(r.replicas, min(s.Replicas, int16(r.brokers))),
			Bytes: s.Bytes(), Groups: []string{}, Result: Possible, source: s, err: s.Incomplete()}
		for _, p := range s.Partitions {
			t.Partitions = append(t.Partitions, Range{p.Start, p.End})
		}
		for i := 0; i < len(s.Offsets) && !r.noGroups && r.as == ""; i++ {
			t.Groups = append(t.Groups, s.Offsets[i].Group)
		}
		slices.Sort(t.Groups)
		t.Groups, r.topics = slices.Compact(t.Groups), append(r.topics, t)
	}
}

// noteOlderTopics warns if a group's offsets are later than the records of another topic.
func (r *fromBackup) noteOlderTopics() {
	for _, t := range r.topics {
		if !t.Saved.Equal(r.saved.Time) && slices.ContainsFunc(r.topics, func(in *Copied) bool { return len(in.Groups) > 0 && in.Saved.After(t.Saved) }) {
			r.note("The run has not saved the records of all topics, such as %s. An application that writes to these does not repeat the missing records, unless you reset its group.", t.Topic)
			return
		}
	}
}

// eachTopic runs a step for the topics that have a result so far.
func (r *fromBackup) eachTopic(ctx context.Context, result string, step func(context.Context, *Copied) error) {
	tiered.InParallel(len(r.topics), func(i int) {
		if t := r.topics[i]; t.Result == result {
			err := logread.Retry(ctx, r.waitLimit(), func() error { return step(ctx, t) })
			r.waits.Ended(err)
			t.fail(err)
		}
	})
}

// eachPartition runs a step for the partitions of the possible topics. The step repeats its own requests.
func (r *fromBackup) eachPartition(ctx context.Context, step func(context.Context, *Copied, int) error) {
	var topics []*Copied
	var numbers []int
	for _, t := range r.topics {
		for p := range t.Partitions {
			topics, numbers = append(topics, t), append(numbers, p)
		}
	}
	tiered.InParallel(len(topics), func(i int) {
		r.mu.Lock()
		possible := topics[i].Result == Possible
		r.mu.Unlock()
		if !possible {
			return
		}
		err := step(ctx, topics[i], numbers[i])
		if remote.IsDamage(err) {
			err = fmt.Errorf("%w; recover the object, choose another --run, or add --skip-damaged", err)
		} else {
			r.waits.Ended(err)
		}
		if err != nil {
			r.mu.Lock()
			defer r.mu.Unlock()
			topics[i].fail(fmt.Errorf("partition %d: %w", numbers[i], err))
		}
	})
}

// print returns an error for everything that has failed, and that the backup lacks.
func (r *fromBackup) print(cmd *cobra.Command) (err error) {
	if r.JSON() {
		err = command.JSON(cmd.OutOrStdout(), r.topics)
	} else {
		err = command.Table(cmd.OutOrStdout(), func(w io.Writer) { printCopied(w, r.topics) })
	}
	errs := []error{err}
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
	if !r.execute {
		r.note("Nothing was changed. Add --execute to restore.")
	}
	fmt.Fprintln(cmd.ErrOrStderr(), strings.Join(r.notes, "\n"))
	return errors.Join(errs...)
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

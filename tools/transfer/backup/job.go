package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

const (
	// maxRounds ends a run on a cluster that always deletes records faster than they are copied.
	maxRounds = 10
	// shownLosses limits the lines after the loss of a whole cluster.
	shownLosses = 20
)

// job is the state of one run.
type job struct {
	Options
	cl       *kgo.Client
	registry *schema.Registry // that the user has named, or nil
	store    *archive.Store
	writer   *archive.Writer
	run      *archive.Run
	last     *archive.Run            // the newest finished run
	abort    context.CancelCauseFunc // ends the run after a failure of the store
	waits    transfer.Waits
	free     chan *archive.Pack

	roundTime time.Time
	topics    []*topicCopy          // that the cluster has, sorted by name
	schemas   *archive.Topic        // made from the registry's answers, or nil
	madeUpIDs map[string]archive.ID // by name, for a cluster without topic ids
	// completion is set while the rest of the transactions is copied.
	completion *completion

	mu      sync.Mutex // guards the rest, the logs of all topics, what the run lacks, and calls of Notice
	known   map[archive.ID]*topicCopy
	results map[string]*Result
	// transactions needs the lock only while records are copied.
	transactions transactions
}

func newJob(o Options, cl *kgo.Client, store *archive.Store) *job {
	j := &job{Options: o, cl: cl, store: store, known: map[archive.ID]*topicCopy{}, results: map[string]*Result{}}
	j.transactions.producers = map[int64]*producerParts{}
	j.waits.Full, j.free = o.Wait, make(chan *archive.Pack, packsInMemory)
	for range packsInMemory {
		j.free <- &archive.Pack{}
	}
	return j
}

func (j *job) notice(format string, args ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.Notice(human.Text(fmt.Sprintf(format, args...)))
}

func (j *job) do(ctx context.Context) error {
	if err := j.begin(ctx); err != nil {
		return fmt.Errorf("%s: %w", j.store, err)
	}
	if !j.Execute {
		if err := j.describe(ctx); err != nil {
			return j.Cluster.Error(err)
		}
		err := j.copyRegistry(ctx)
		j.collectTopics()
		return err
	}
	ctx, j.abort = context.WithCancelCause(ctx)
	defer j.abort(nil)
	stopSaving := j.keepSavingProgress(ctx)
	err := j.copyInRounds(ctx)
	if err == nil {
		err = j.copyRegistry(ctx)
	}
	stopSaving()
	if err == nil {
		err = j.finish(ctx)
	}
	if err == nil {
		return nil
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), archive.ProgressInterval)
	defer cancel()
	_ = j.saveProgress(last) // without it, the next run only copies more
	if ctx.Err() != nil {
		return fmt.Errorf("%w; the run is not finished, and the same command continues it", context.Cause(ctx))
	}
	return err
}

// begin finds what need not be copied again.
func (j *job) begin(ctx context.Context) (err error) {
	if j.writer, err = j.store.Begin(ctx, time.Now(), j.Execute); err != nil {
		return err
	}
	j.run, j.last = j.writer.Run, j.writer.Last
	for _, err := range j.writer.Damaged {
		j.notice("%v, and is not used.", err)
	}
	j.madeUpIDs = map[string]archive.ID{}
	for _, t := range slices.Concat(j.last.Topics, j.writer.Resumed.Topics) {
		if t.ID.IsMadeUp() {
			j.madeUpIDs[t.Name] = t.ID
		}
		logs := t.Clone()
		for i := range logs.Partitions {
			logs.Partitions[i].LeftOut = nil // these transactions were committed before this run, which copies their rest
		}
		j.known[t.ID] = &topicCopy{Topic: &archive.Topic{Name: t.Name, ID: t.ID, Logs: logs}}
	}
	return nil
}

// copyInRounds repeats the offsets and the ends while records are deleted before they are copied. An application that
// deletes what it has processed may have written the results after the ends of the previous round. Each round has less to
// copy than the one before it. A round is also repeated if its transactions could not be completed.
func (j *job) copyInRounds(ctx context.Context) error {
	if err := j.describe(ctx); err != nil {
		return j.Cluster.Error(err)
	}
	for round, completions := 1, 0; ; round++ {
		if err := j.copyTopics(ctx); err != nil {
			return err
		}
		if round == maxRounds || !slices.ContainsFunc(j.topics, (*topicCopy).hasGap) {
			mayRepeat, err := j.completeTransactions(ctx)
			completions++
			if err != nil || !mayRepeat || round == maxRounds || completions == maxCompletions {
				return err
			}
		}
		if err := j.beginRound(ctx); err != nil {
			return j.Cluster.Error(err)
		}
	}
}

// collectTopics gives the run its topics.
func (j *job) collectTopics() {
	for _, t := range j.topics {
		old := j.last.Topic(t.Name)
		switch {
		case t.result.Result == deleted:
		case t.isChosen:
			j.run.Topics = append(j.run.Topics, t.Topic)
		case old != nil && old.ID == t.ID && !old.Time.IsZero():
			j.run.Topics = append(j.run.Topics, old) // with the offsets that belong to its records
		default:
			settings := *t.Topic
			settings.Logs = archive.Logs{Partitions: make([]archive.Partition, len(t.Partitions))}
			j.run.Topics = append(j.run.Topics, &settings)
		}
	}
	j.carryQueueSettings()
	if j.schemas != nil {
		j.run.Topics = append(j.run.Topics, j.schemas)
		slices.SortFunc(j.run.Topics, func(a, b *archive.Topic) int { return strings.Compare(a.Name, b.Name) })
	}
}

func (j *job) finish(ctx context.Context) error {
	j.collectTopics()
	errs := make([]error, len(j.run.Topics))
	tiered.InParallel(len(errs), func(i int) { errs[i] = j.fold(ctx, j.run.Topics[i]) })
	j.run.Ended = time.Now().UTC()
	losses := j.run.NoteLosses(j.last)
	err := cmp.Or(errs...)
	if err == nil {
		err = j.writer.Finish(ctx)
	}
	if err != nil {
		return fmt.Errorf("%s: %w; repeat the command", j.store, err)
	}
	if j.run.SplitTransactions != "" {
		j.notice("A transaction may be saved in part: %s.", j.run.SplitTransactions)
	}
	slices.SortStableFunc(losses, func(a, b archive.Loss) int { return cmp.Compare(b.Records, a.Records) })
	for _, l := range losses[:min(len(losses), shownLosses)] {
		j.notice("%v", l)
	}
	if len(losses) > shownLosses {
		j.notice("%d more topics have lost records; 'gregor backup list' shows them.", len(losses)-shownLosses)
	}
	return nil
}

// fold replaces a topic's packs by lists. Packs may be added meanwhile.
func (j *job) fold(ctx context.Context, t *archive.Topic) error {
	j.mu.Lock()
	packs := slices.Clone(t.Packs)
	j.mu.Unlock()
	folded, err := j.writer.Fold(ctx, t, packs)
	if err == nil {
		j.replacePacks(t, packs, folded)
	}
	return err
}

// replacePacks returns false if the topic no longer begins with the old packs.
func (j *job) replacePacks(t *archive.Topic, old, with []archive.Ref) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(t.Packs) < len(old) || !slices.Equal(t.Packs[:len(old)], old) {
		return false
	}
	t.Packs = slices.Concat(with, t.Packs[len(old):])
	return true
}

func (j *job) keepSavingProgress(ctx context.Context) (stop func()) {
	saving, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for sleep.For(saving, archive.ProgressInterval) {
			err := j.saveProgress(ctx)
			for _, t := range j.knownTopics() { // so that the progress of a long run stays small
				if err == nil {
					err = j.fold(ctx, t.Topic)
				}
			}
			if err != nil {
				j.abort(fmt.Errorf("%s: %w", j.store, err))
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

func (j *job) knownTopics() []*topicCopy {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.SortedFunc(maps.Values(j.known), func(a, b *topicCopy) int { return strings.Compare(a.Name, b.Name) })
}

func (j *job) saveProgress(ctx context.Context) error {
	var topics []*archive.Topic
	for _, t := range j.knownTopics() {
		j.mu.Lock()
		topics = append(topics, &archive.Topic{Name: t.Name, ID: t.ID, Logs: t.Clone()})
		j.mu.Unlock()
	}
	return j.writer.SaveProgress(ctx, topics)
}

package share

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/twmb/franz-go/pkg/kerr"
)

// RedriveOptions select the failed jobs that Run delivers again.
type RedriveOptions struct {
	LetterTopic            string
	Filter                 letterFilter
	Count                  int64
	DryRun, SkipUnsendable bool
	// MayCopy lets Run append the copy in a letter whose record is gone. Every reader of the topic gets that copy.
	MayCopy bool
	// IgnoreTimestamps takes the record at the offset of a letter, even if it is newer than the letter.
	IgnoreTimestamps bool
	// Open returns another client of the cluster, for the transactions of the copies.
	Open func(...kgo.Opt) (*kgo.Client, error)
	// Warn gets a line for the user before the first copy is sent.
	Warn func(text string)
}

// redrive is one run of gregor share redrive.
type redrive struct {
	*RedriveOptions
	*Targets
	logs          *logReader
	logsOf        map[string]*jobLog
	letterTopic   string
	letterTopicID ids.TopicID
	isOwnTopic    bool       // the queue writes its letters to letterTopic
	ends          []logRange // of letterTopic, at the start
	readsAborted  bool       // the group is read_uncommitted, and the user was not told yet
	scheduled     bool       // the group reads the header gregor-deliver-at

	notes                      *sentLetters // nil if there are none
	hasOwnNotes, hasOtherNotes bool         // whether the run has looked for them
	hiddenNotes                error        // set if the user may not see whether there are notes
	// appended reads the records of the notes. A reader keeps one fetch per partition, and `logs` reads the failed records.
	appended *logReader

	copier            *copier // nil until it is needed
	copies, copyBytes int     // of all steps
	recent            recentLetters
	gaps              int64 // places in letterTopic without a record that the user may read
	hasFoundLetter    bool  // of the filter
	taken             int64 // jobs that were sent, or are in a step
	counts            map[topicPartition]*LetterCounts
	leftOut           LeftOut
	problem           error // why the first unsendable letter is unsendable
}

var (
	errEnough      = errors.New("enough letters were sent")
	errInterrupted = errors.New("interrupted; repeat the command to send the other letters")
)

// Run returns a result also with an error, if it has begun to read letters.
func (f *RedriveOptions) Run(ctx context.Context, cl *kgo.Client, g *Group) (*Redriven, error) {
	if !g.exists {
		return nil, errNoGroup
	}
	own, err := g.settings(ctx)
	if err != nil {
		return nil, err
	}
	r := &redrive{RedriveOptions: f, logs: newLogReader(cl), appended: newLogReader(cl), logsOf: map[string]*jobLog{},
		counts: map[topicPartition]*LetterCounts{}, scheduled: queueSettings(own).isOn("scheduled")}
	r.letterTopic = cmp.Or(f.LetterTopic, own[LetterTopicKey])
	r.isOwnTopic = r.letterTopic == own[LetterTopicKey]
	r.readsAborted = !f.DryRun && own[prop.ShareIsolationLevel.Name()] != "read_committed"
	defer func() {
		if r.copier != nil {
			r.copier.cl.Close()
		}
	}()
	if err := r.findTargets(ctx, cl, g.name); err != nil {
		return nil, err
	}
	if err := r.findLetters(ctx); err != nil {
		return nil, err
	}
	return r.run(ctx)
}

// findTargets reads the queue's state. That must precede findLetters, so that the state counts no unread letter.
func (r *redrive) findTargets(ctx context.Context, cl *kgo.Client, group string) error {
	err := logread.Retry(ctx, retryTimeout, func() (err error) {
		if r.Targets, err = AskTargets(ctx, cl, group); err != nil {
			return fmt.Errorf("offsets: %w", err)
		}
		for _, t := range r.all {
			if t.err != nil && r.Filter.selectsPartition(t.topicPartition) {
				return fmt.Errorf("%v: %w", t.topicPartition, t.err)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	if len(r.all) == 0 {
		return errors.New("it reads no topic that you may describe")
	}
	for _, n := range r.Filter.Partitions {
		if !slices.ContainsFunc(r.all, func(t *target) bool { return t.partition == n }) {
			return fmt.Errorf("it reads no partition %d", n)
		}
	}
	for _, name := range r.Filter.Topics {
		if !slices.ContainsFunc(r.all, func(t *target) bool { return t.topic == name }) {
			return fmt.Errorf("it does not read a topic %s that you may describe; 'gregor share create' adds one", human.Text(name))
		}
	}
	for _, t := range r.selected() {
		if err := r.prepare(ctx, t); err != nil {
			return fmt.Errorf("%v: %w", t.topicPartition, err)
		}
	}
	return nil
}

// prepare adds what has happened to earlier redrives, and the state does not say yet.
func (r *redrive) prepare(ctx context.Context, t *target) error {
	if len(t.failed.Returned) > 0 {
		log, err := r.logOf(ctx, t.topic)
		if err != nil {
			return err
		}
		t.failed.Deleted = t.failed.Lost(ids.Offset(log.starts[t.partition]))
	}
	if t.failed.Copies == nil {
		return nil
	}
	if err := r.settleCopies(ctx, t); err != nil {
		return fmt.Errorf("finish an interrupted redrive: %w", err)
	}
	return nil
}

// selected returns the targets that this run may change.
func (r *redrive) selected() []*target {
	return slices.DeleteFunc(slices.Clone(r.all), func(t *target) bool { return t.err != nil || !r.Filter.selectsPartition(t.topicPartition) })
}

func (r *redrive) findLetters(ctx context.Context) (err error) {
	if r.letterTopic == "" {
		if r.Filter.Letter != nil {
			return errors.New("it has no dead-letter topic; name its former one with --dead-letter-topic")
		}
		return nil
	}
	letters, err := r.logs.topic(r.letterTopic).Describe(ctx)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return fmt.Errorf("there is no dead-letter topic %s; after a rename, give the queue the new name with 'gregor share create --dead-letter-topic'",
			human.Text(r.letterTopic))
	}
	if err != nil {
		return fmt.Errorf("topic %s: %w", human.Text(r.letterTopic), err)
	}
	r.letterTopicID = letters.TopicID
	r.ends, err = resolve(ctx, r.cl, admin.Position{}, r.letterTopic)
	return err
}

func (r *redrive) run(ctx context.Context) (*Redriven, error) {
	err := r.takeAll(ctx)
	hasReadAll := err == nil
	if ctx.Err() != nil {
		err = errInterrupted
	} else if errors.Is(err, errEnough) {
		err = nil
	}
	for _, t := range r.selected() {
		var left *failures.Waiting
		if hasReadAll && r.gaps == 0 && r.isOwnTopic && len(r.ends) > 0 {
			left = &failures.Waiting{Count: t.left, End: ids.Offset(r.ends[int(t.partition)%len(r.ends)].end)}
		}
		if failed := r.flush(ctx, t, left); failed != nil {
			err = cmp.Or(err, failed)
			break // the other partitions could each wait as long
		}
	}
	result := r.result(err == nil)
	return result, cmp.Or(err, r.checkResult(result))
}

// checkResult returns an error if the run has left jobs that the user has asked for.
func (r *redrive) checkResult(result *Redriven) error {
	isFiltered := len(r.Filter.Topics) > 0 || r.Filter.Letter != nil
	switch at := r.Filter.Letter; {
	case at != nil && !r.hasFoundLetter:
		return fmt.Errorf("%s has no letter of this group at %d:%d that you may read", human.Text(r.letterTopic), at.Partition, at.Offset)
	case r.SkipUnsendable:
		return nil
	case r.problem != nil:
		return fmt.Errorf("%s unsendable (%w); accept that with --skip-unsendable", human.Count(int(result.Unsendable), "letter is", "letters are"), r.problem)
	case r.gaps > 0 && !isFiltered && r.letterTopic == extensions.QueueLetterTopic(r.group):
		return errors.New("some letters were left, because you may not read the topics of their jobs; accept that with --skip-unsendable")
	}
	return nil
}

func (r *redrive) takeAll(ctx context.Context) error {
	for _, t := range r.selected() {
		if len(t.failed.Dropped) == 0 && t.failed.Forgotten.Jobs == 0 || !r.isOwnTopic || r.Filter.Letter != nil {
			continue
		}
		if err := r.takeDropped(ctx, t); err != nil {
			return err
		}
	}
	for _, p := range r.ends {
		r.recent = recentLetters{} // all letters of a record are in one partition
		next := p.start
		err := r.logs.each(ctx, p, false, func(record *kgo.Record) error {
			if record.Offset > next {
				r.gaps++
			}
			next = record.Offset + 1
			if l, isLetter := parseLetter(record, r.group); isLetter {
				return r.read(ctx, &l)
			}
			return nil
		})
		if err == nil && next < p.end {
			r.gaps++
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// read handles one letter of the group.
func (r *redrive) read(ctx context.Context, l *letter) error {
	r.hasFoundLetter = r.hasFoundLetter || r.Filter.Letter != nil && *r.Filter.Letter == LetterPosition{l.stored.Partition, l.stored.Offset}
	t, err := r.find(ctx, l, r.letterTopicID)
	if err != nil {
		return err
	}
	if t == nil {
		r.readStray(l)
		return nil
	}
	if t.err != nil || !r.Filter.selectsPartition(t.topicPartition) {
		return nil
	}
	if t.gaps != r.gaps { // a hidden letter may be this target's
		t.gaps = r.gaps
		t.endRun()
	}
	isDone, err := r.take(ctx, l, t)
	if err != nil {
		return err
	}
	if isDone {
		t.extendRun(l)
	} else {
		t.endRun()
	}
	if !isDone && l.cause != jobformat.Skipped {
		t.left++
	}
	return r.afterTaking(ctx, t)
}

// readStray handles a letter from a partition that the group does not read.
func (r *redrive) readStray(l *letter) {
	for _, t := range r.all {
		if t.partition == l.origin.partition {
			t.endRun() // a user who may see the renames could find that the letter is this target's
		}
	}
	if r.Filter.selectsOrigin(l) && r.Filter.selectsKey(l.stored) {
		r.noteUnsendable(l, errors.New("the group does not read this partition; 'gregor share create' adds a topic"))
	}
}

// take adds a letter to its target's step if the filters select it. It reports whether no later run must send the letter.
func (r *redrive) take(ctx context.Context, l *letter, t *target) (isDone bool, _ error) {
	id := l.id()
	seen, isRepeated := r.recent.find(id)
	isDuplicate := isRepeated && (seen.isTaken || seen.redrive == l.series.Redrive)
	seen = seenLetter{l.series.Redrive, seen.isTaken}
	r.recent.set(id, seen)
	isSent, err := r.wasSent(ctx, l, t)
	if err != nil || !r.Filter.selectsOrigin(l) {
		return isSent, err
	}
	j := job{record: l.stored}
	if !isSent && !isDuplicate || r.Filter.Key != nil {
		if j, err = r.findJob(ctx, l, t); err != nil {
			return false, err
		}
	}
	if !r.Filter.selectsKey(j.record) {
		return isSent, nil
	}
	_, isTaken := t.taken.Find(ids.Offset(l.offset))
	t.counts = r.countsOf(l.origin)
	switch {
	case isDuplicate || isTaken && j.isOriginal && !isSent:
		t.counts.Duplicates++
		return true, nil // retention may delete the first letter before this one
	case isSent:
		t.counts.SentBefore++
		return true, nil
	case r.leavesOut(l.cause, 1, r.scheduled && hasBadTime(j.record)):
		return false, nil
	case j.problem != nil:
		r.noteUnsendable(l, j.problem)
		return false, nil
	}
	seen.isTaken = true
	r.recent.set(id, seen)
	r.addToStep(l, t, j.isOriginal)
	return true, nil
}

// wasSent reports whether an earlier run has sent a letter.
func (r *redrive) wasSent(ctx context.Context, l *letter, t *target) (bool, error) {
	if t.failed.IsMarked(l.identity) {
		return !t.hasLost(l), nil
	}
	return r.isNoted(ctx, l, t)
}

// leavesOut reports whether some jobs need --cause, and counts them if they do.
func (r *redrive) leavesOut(cause jobformat.Cause, jobs int64, hasBadTime bool) bool {
	switch {
	case len(r.Filter.Causes) > 0 || r.Filter.Letter != nil:
		return false
	case cause == jobformat.Skipped:
		r.leftOut.Skipped += jobs
		return true
	case cause == jobformat.BadTime && hasBadTime:
		r.leftOut.BadTime += jobs
		return true
	}
	return false
}

func (r *redrive) addToStep(l *letter, t *target, isOriginal bool) {
	s, offset := &t.step, failures.Span{First: ids.Offset(l.offset), Last: ids.Offset(l.offset)}
	r.taken++
	s.counts.Sent++
	if l.cause != jobformat.Skipped && r.isOwnTopic {
		s.Taken++
	}
	if isOriginal {
		s.Jobs.Add(offset)
		t.taken.Add(offset)
		return
	}
	s.Copied.Add(offset)
	s.counts.Copies++
	if !l.topicID.IsZero() && l.topicID != t.id && !t.isCopyOf(l.topicID) {
		s.counts.Foreign++
	}
	if r.DryRun {
		return
	}
	if r.readsAborted {
		r.readsAborted = false
		r.Warn("the group reads aborted records, so it may get a copy twice if this command is killed; " +
			"prevent that with 'gregor share create --isolation read_committed'")
	}
	record := detach(l.record())
	s.copies = append(s.copies, record)
	r.copies, r.copyBytes = r.copies+1, r.copyBytes+batchSize(record)
}

// afterTaking ends the run at --count, and carries out the steps that are full.
func (r *redrive) afterTaking(ctx context.Context, t *target) error {
	if r.Count > 0 && r.taken >= r.Count {
		return errEnough
	}
	if t.step.isFull() {
		return r.flush(ctx, t, nil)
	}
	if r.copies < maxTxnRecords && r.copyBytes < maxTxnBytes {
		return nil
	}
	r.copies, r.copyBytes = 0, 0
	for _, t := range r.selected() {
		if err := r.flush(ctx, t, nil); err != nil {
			return err
		}
	}
	return nil
}

func (r *redrive) countsOf(tp topicPartition) *LetterCounts {
	if r.counts[tp] == nil {
		r.counts[tp] = &LetterCounts{}
	}
	return r.counts[tp]
}

func (r *redrive) noteUnsendable(l *letter, problem error) {
	r.countsOf(l.origin).Unsendable++
	r.problem = cmp.Or(r.problem, fmt.Errorf("offset %d of %v: %w", l.offset, l.origin, problem))
}

func (r *redrive) result(complete bool) *Redriven {
	out := &Redriven{Group: r.group, DeadLetterTopic: r.letterTopic, DryRun: r.DryRun, Complete: complete, Partitions: []RedrivenPartition{}}
	out.LeftOut = r.leftOut
	for _, tp := range slices.SortedFunc(maps.Keys(r.counts), topicPartition.compare) {
		out.Partitions = append(out.Partitions, RedrivenPartition{tp.topic, tp.partition, *r.counts[tp]})
		out.add(*r.counts[tp])
	}
	return out
}

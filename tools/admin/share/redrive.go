package share

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/jobformat"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/human"
)

// redrive is one run of gregor share redrive.
type redrive struct {
	*RedriveOptions
	cl           *kgo.Client
	logs         *logReader
	group        string
	letters      *kmsg.MetadataResponseTopic
	ends         []logRange // of the dead-letter topic, at the start
	readsAborted bool       // the group is read_uncommitted
	scheduled    bool       // the group reads the header gregor-deliver-at
	// targets has the topics to which letters may be sent. A client that can write a letter must not be able to
	// write to any topic with the operator's permissions.
	targets map[string]target
	renames []topic.Renamed // nil until a letter names another topic

	// appended reads the records of earlier runs. A reader keeps one fetch per partition, and `logs` reads the failed records.
	appended  *logReader
	logStarts map[topicPartition]int64 // of the targets, as far as they were read

	sent    *sentLetters
	sender  *sender // nil in a dry run
	recent  recentLetters
	taken   int64 // letters that were sent, or are in the open transaction
	counts  map[topicPartition]*LetterCounts
	leftOut LeftOut
	problem error // why the first unsendable letter is unsendable
}

// target is a topic that gets letters back.
type target struct {
	partitions, maxBytes int
	id                   [8]byte // as in a receipt
}

var (
	errEnough      = errors.New("enough letters were sent")
	errInterrupted = errors.New("interrupted; repeat the command to send the other letters")
)

func newRedrive(ctx context.Context, cl *kgo.Client, g *Group, f *RedriveOptions) (*redrive, error) {
	own, err := g.settings(ctx)
	if err != nil {
		return nil, err
	}
	name := cmp.Or(f.LetterTopic, own[prop.ErrorsDeadletterqueueTopicName.Name()])
	switch {
	case !g.exists && (name == "" || len(f.Filter.Topics) == 0):
		return nil, errNoGroup
	case name == "":
		return nil, errors.New("it has no dead-letter topic; name its former one with --dead-letter-topic")
	}
	r := &redrive{RedriveOptions: f, cl: cl, logs: newLogReader(cl), group: g.name, counts: map[topicPartition]*LetterCounts{},
		readsAborted: !f.DryRun && own[prop.ShareIsolationLevel.Name()] != "read_committed"}
	r.appended, r.logStarts = newLogReader(cl), map[topicPartition]int64{}
	r.scheduled = queueSettings(own).isOn("scheduled")
	if r.ends, err = resolve(ctx, cl, admin.Position{}, name); err != nil {
		return nil, err
	}
	if r.letters, err = r.logs.topic(name).Describe(ctx); err != nil {
		return nil, fmt.Errorf("topic %s: %w", human.Text(name), err)
	}
	return r, r.findTargets(ctx, g)
}

func (r *redrive) findTargets(ctx context.Context, g *Group) error {
	names := r.Filter.Topics
	if len(names) == 0 {
		topics, err := g.describeOffsets(ctx)
		if err != nil {
			return fmt.Errorf("offsets: %w", err)
		}
		for _, t := range topics {
			names = append(names, t.Topic)
		}
	}
	r.targets = map[string]target{}
	for _, name := range names {
		t, err := r.logs.topic(name).Describe(ctx)
		if err != nil {
			return fmt.Errorf("topic %s: %w", human.Text(name), err)
		}
		r.targets[name] = target{len(t.Partitions), maxMessageBytes(ctx, r.cl, name), [8]byte(t.TopicID[:])}
	}
	return nil
}

// run returns a result also with an error, if it has begun to read letters.
func (r *redrive) run(ctx context.Context) (_ *Redriven, err error) {
	r.sent = newSentLetters(r.group, r.letters)
	if !r.DryRun {
		if err := r.sent.createTopic(ctx, r.cl); err != nil {
			return nil, err
		}
		// Earlier runs must be fenced before their progress is read.
		if r.sender, err = newSender(ctx, r); err != nil {
			return nil, err
		}
		defer r.sender.close()
	}
	if err := r.sent.load(ctx, r.logs, r.ends, r.DryRun); err != nil {
		return nil, fmt.Errorf("read %s: %w", r.sent.topic, err)
	}
	err = r.readLetters(ctx)
	if ctx.Err() != nil {
		err = errInterrupted
	} else if errors.Is(err, errEnough) {
		err = nil
	}
	// An abort would show the records to groups that read aborted ones, so the transaction is committed after errors too.
	if failed := r.sender.commit(); failed != nil {
		err = failed
	}
	result := r.result(err == nil)
	if err == nil && r.problem != nil && !r.SkipUnsendable {
		err = fmt.Errorf("%s unsendable (%w); accept that with --skip-unsendable", human.Count(int(result.Unsendable), "letter is", "letters are"), r.problem)
	}
	return result, err
}

func (r *redrive) readLetters(ctx context.Context) error {
	for _, p := range r.ends {
		r.recent = recentLetters{} // all letters of a record are in one partition
		err := r.logs.each(ctx, p, false, func(record *kgo.Record) error {
			if l, ok := parseLetter(record, r.group); ok {
				r.followRename(ctx, &l)
				if err := r.take(ctx, &l); err != nil {
					return err
				}
			}
			return r.sender.commitIfDue()
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// followRename addresses a letter to the target that has given up the name in the letter since it was written.
func (r *redrive) followRename(ctx context.Context, l *letter) {
	if _, isTarget := r.targets[l.namedTopic]; isTarget {
		return
	}
	if r.renames == nil {
		r.renames = topic.ListRenamed(ctx, r.cl)
	}
	i := slices.IndexFunc(r.renames, func(t topic.Renamed) bool { return t.Former == l.namedTopic && !t.At.Before(l.stored.Timestamp) })
	if i >= 0 {
		l.origin.topic = r.renames[i].Name
	}
}

// take sends one letter of the group, if the filters select it.
func (r *redrive) take(ctx context.Context, l *letter) error {
	duplicate, err := r.isDuplicate(ctx, l)
	if err != nil || !r.Filter.selectsOrigin(l) {
		return err
	}
	sentBefore, err := r.wasSent(ctx, l)
	if err != nil {
		return err
	}
	record, problem := l.record(), error(nil)
	if !sentBefore && !duplicate || r.Filter.Key != nil {
		if record, problem, err = r.recordOf(ctx, l); err != nil {
			return err
		}
	}
	if !r.Filter.selectsKey(record) {
		return nil
	}
	counts := r.counts[l.origin]
	if counts == nil {
		counts = &LetterCounts{}
		r.counts[l.origin] = counts
	}
	switch byDefault := len(r.Filter.Causes) == 0 && r.Filter.Letter == nil; {
	case duplicate:
		counts.Duplicates++
		if !sentBefore {
			r.sender.skip(l) // retention may delete the first letter before this one
		}
	case sentBefore:
		counts.SentBefore++
	case byDefault && l.cause == jobformat.Skipped:
		r.leftOut.Skipped++
	case byDefault && l.cause == jobformat.BadTime && r.scheduled && hasBadTime(record):
		r.leftOut.BadTime++
	case problem != nil:
		counts.Unsendable++
		r.problem = cmp.Or(r.problem, fmt.Errorf("offset %d of %v: %w", l.offset, l.origin, problem))
	default:
		if r.DryRun {
			counts.Sent++
		} else {
			r.sender.send(l, record, r.targets[l.origin.topic], counts)
		}
		if r.taken++; r.taken == r.Count {
			return errEnough
		}
	}
	return nil
}

// maxClockDifference is the time by which the clock of a producer may be ahead of the broker that writes a letter.
const maxClockDifference = time.Minute

// recordOf returns the record to send for a letter. If there is a problem, the letter is unsendable.
func (r *redrive) recordOf(ctx context.Context, l *letter) (record *kgo.Record, problem, err error) {
	record = l.record()
	t, ok := r.targets[l.origin.topic]
	switch {
	case !ok:
		return record, errors.New("the group does not read this topic; if the topic exists, allow it with --topic"), nil
	case int(l.origin.partition) >= t.partitions:
		return record, errors.New("the partition does not exist"), nil
	}
	if record.Key == nil && record.Value == nil && len(record.Headers) == 0 {
		original, err := r.logs.at(ctx, l.origin, l.offset)
		if errors.Is(err, kerr.OffsetOutOfRange) {
			return record, errors.New("the letter has no copy, and the record is deleted"), nil
		} else if err != nil {
			return nil, nil, err
		}
		if !r.IgnoreTimestamps && original.Timestamp.Sub(l.stored.Timestamp) > maxClockDifference {
			return record, errors.New("the letter has no copy, and the record at its offset is newer, as in a topic that was created again; " +
				"if only the producer's timestamps are ahead, add --ignore-timestamps"), nil
		}
		record.Key, record.Value, record.Headers = original.Key, original.Value, original.Headers
	}
	if batchSize(record) > t.maxBytes {
		return record, errors.New("the uncompressed record exceeds max.message.bytes of the topic, " +
			"which counts as 1 MiB without DESCRIBE_CONFIGS on it"), nil
	}
	return record, nil, nil
}

func (r *redrive) result(complete bool) *Redriven {
	out := &Redriven{Group: r.group, DeadLetterTopic: *r.letters.Topic, DryRun: r.DryRun, Complete: complete, Partitions: []RedrivenPartition{}}
	out.LeftOut = r.leftOut
	for _, tp := range slices.SortedFunc(maps.Keys(r.counts), topicPartition.compare) {
		out.Partitions = append(out.Partitions, RedrivenPartition{tp.topic, tp.partition, *r.counts[tp]})
		out.add(*r.counts[tp])
	}
	return out
}

// RedriveOptions select the dead letters that Run sends back.
type RedriveOptions struct {
	LetterTopic            string
	Filter                 letterFilter
	Count                  int64
	DryRun, SkipUnsendable bool
	// IgnoreTimestamps sends the record at the offset of a letter without a copy, even if it is newer than the letter.
	IgnoreTimestamps bool
	// Open returns another client of the cluster, for the transactions.
	Open func(...kgo.Opt) (*kgo.Client, error)
	// Warn gets a line for the user before the first letter is sent.
	Warn func(text string)
}

// Run returns a result also with an error, if it has begun to read letters.
func (f *RedriveOptions) Run(ctx context.Context, cl *kgo.Client, g *Group) (*Redriven, error) {
	r, err := newRedrive(ctx, cl, g, f)
	if err != nil {
		return nil, err
	}
	if r.readsAborted {
		f.Warn("the group reads aborted records, so it may get a letter twice if this command is killed; " +
			"prevent that with 'gregor share create --isolation read_committed'")
	}
	return r.run(ctx)
}

package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/schemas/subjects"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/transfer"
	"github.com/gregorbroker/gregor/tools/transfer/continuity"
)

// failover opens copies as they are.
type failover struct {
	Cluster
	pairs   []*pair
	reports reports
	notice  func(line string)
}

// Failover opens the chosen copies without their source, and returns where they end. Without `execute` it changes nothing.
func Failover(ctx context.Context, destination Cluster, chosen Selection, execute bool, notice func(string)) ([]End, error) {
	f := &failover{Cluster: destination, notice: notice}
	if err := f.choose(ctx, chosen); err != nil {
		return nil, err
	}
	f.describeLoss(ctx)
	noticeOwnOffsets(ctx, f.Client, f.pairs, notice)
	if !execute {
		ends, err := listOffsets(ctx, f.Client, copiesOf(f.pairs), logread.End)
		if err == nil {
			err = f.checkUncopied(chosen)
		}
		return listEnds(ends, nil, Possible), err
	}
	step := newPromotion()
	ends, err := f.freeze(ctx, step)
	if err == nil {
		err = open(ctx, f.Client, f.pairs, step, ends)
	}
	if err != nil {
		return nil, fmt.Errorf("%w; repeat the command", err)
	}
	if err = f.checkUncopied(chosen); err != nil {
		err = fmt.Errorf("the topics are open, but %w", err)
	}
	return listEnds(ends, nil, Promoted), err
}

// checkUncopied names the chosen topics of the source that had no copy. The offsets of groups have not waited for their records.
func (f *failover) checkUncopied(chosen Selection) error {
	names := map[string]bool{}
	for _, t := range f.reports.byTopic().blocked() {
		if chosen.Has(t.Topic) && t.Topic != ids.SchemasTopic {
			names[t.Topic] = true
		}
	}
	hasLaterOffsets := slices.ContainsFunc(f.pairs, func(p *pair) bool { return !f.reports.of(p).IsSourceLost })
	for _, p := range f.pairs {
		if f.reports.of(p).IsOutdated && hasLaterOffsets {
			names[p.name] = true
		}
	}
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("the mirror could not copy these topics: %s; groups that wrote results there do not repeat them, "+
		"unless you move them back with 'gregor group reset'", group.ShortList(slices.Sorted(maps.Keys(names)), ", "))
}

func (f *failover) choose(ctx context.Context, chosen Selection) error {
	chosen.hasReserved = true
	err := logread.Retry(ctx, startWait, func() error {
		s, err := readSite(ctx, f.Client, chosen)
		if err != nil {
			return err
		}
		f.pairs = s.closedCopies()
		return s.checkDescribed(chosen.Has)
	})
	if err != nil {
		return err
	}
	for _, name := range chosen.Names {
		if !slices.Contains(namesOf(f.pairs), name) {
			return fmt.Errorf("%q is not a closed copy; 'gregor mirror status' lists the copies", name)
		}
	}
	if len(f.pairs) == 0 {
		return errors.New("no chosen topic is a closed copy; 'gregor mirror status' lists the copies")
	}
	return nil
}

// describeLoss says what the copies may lack. An error does not stop the failover.
func (f *failover) describeLoss(ctx context.Context) {
	var err error
	if f.reports, err = readReports(ctx, f.Client); err != nil {
		f.notice(fmt.Sprintf("The mirror's last reports cannot be read: %v.", err))
		return
	}
	var records, offsets time.Time
	var offsetsProblem string
	for _, p := range f.pairs {
		r := f.reports.of(p)
		switch {
		case r.IsOrphaned:
			continue
		case r.IsSourceLost && r.IsOutdated:
			f.notice(p.name + " is missing the records that the source has got since it lost its topics.")
		case r.IsSourceLost:
		case r.Time.IsZero() && p.origin.era == 0: // with an era, it has records of its own
			f.notice(p.name + " has no report of a mirror, so it may still be in its first copy.")
		case r.Time.IsZero():
			continue
		case r.Stopped > 0:
			f.notice(fmt.Sprintf("%s had stopped: %s.", p.name, r.Problem))
		case r.CompleteAt.IsZero():
			f.notice(p.name + " was still in its first copy at the mirror's last report. " +
				"If it replaces an earlier topic, groups do not repeat the results that it does not have, unless you reset them.")
		case r.SkippedAt.After(r.OffsetsAt):
			f.notice(p.name + " is missing records that the source deleted before they were copied. Groups that repeat their work do not get these.")
		}
		offsetsProblem = cmp.Or(offsetsProblem, r.OffsetsProblem)
		records, offsets = earliest(records, r.CompleteAt), earliest(offsets, r.OffsetsAt)
	}
	if !records.IsZero() {
		f.notice(fmt.Sprintf("Records that the source got after %s may be missing, and a transaction may be here in part.", records.Format(time.RFC3339)))
	}
	if !offsets.IsZero() {
		f.notice(fmt.Sprintf("Groups and queues may repeat what they did after %s. In a partition in which a group had "+
			"not committed by then, its auto.offset.reset decides, and the default skips to the end.", offsets.Format(time.RFC3339)))
	}
	if offsetsProblem != "" {
		f.notice("The offsets of groups were waiting, so new groups begin at the log start: " + offsetsProblem + ".")
	}
	f.notice("Delete the local state of Kafka Streams applications before they start here, because it may be ahead.")
}

// earliest ignores a zero time.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// freeze fences the mirrors, prepares the copies for clients, and returns their log ends.
func (f *failover) freeze(ctx context.Context, step string) (map[string][]int64, error) {
	if err := changeSteps(ctx, f.Client, f.pairs, step); err != nil {
		return nil, err
	}
	// A mirror can add partitions until the keys change, so the topics are read again.
	frozen, err := readSite(ctx, f.Client, Selection{Names: namesOf(f.pairs)})
	if err != nil {
		return nil, err
	}
	for _, p := range f.pairs {
		p.copy = cmp.Or(frozen.topics[p.name], p.copy)
		p.copy.closedFor = p.origin.during(step).String()
	}
	ends, err := f.awaitEnds(ctx)
	if err != nil {
		return nil, err
	}
	if err := logread.Retry(ctx, changeWait, func() error { return f.clampOffsets(ctx, ends) }); err != nil {
		return nil, err
	}
	return ends, f.skipSchemaIDs(ctx, ends)
}

// awaitEnds waits until a mirror's last writes are committed.
func (f *failover) awaitEnds(ctx context.Context) (ends map[string][]int64, err error) {
	err = logread.Retry(ctx, changeWait, func() error {
		written, err := listOffsets(ctx, f.Client, copiesOf(f.pairs), logread.LogEnd)
		if err == nil {
			ends, err = listOffsets(ctx, f.Client, copiesOf(f.pairs), logread.End)
		}
		if err != nil {
			return logread.Permanent(fmt.Errorf("%w; add --exclude to promote the other topics", err))
		}
		if !maps.EqualFunc(written, ends, slices.Equal) {
			return errors.New("the mirror's last records are not replicated yet; 'gregor doctor' names brokers that lag")
		}
		return nil
	})
	return ends, err
}

// clampOffsets moves the offsets of groups into their logs, because most consumers react to an offset out of range by skipping to
// the log end. Retention can pass an offset that a round holds back, and a copy can lose its end in a power cut.
func (f *failover) clampOffsets(ctx context.Context, ends map[string][]int64) error {
	starts, err := listOffsets(ctx, f.Client, copiesOf(f.pairs), logread.Start)
	if err != nil {
		return err
	}
	found, _, err := readAllGroups(ctx, f.Client, Selection{Names: namesOf(f.pairs)})
	topics := map[string]*siteTopic{}
	for _, p := range f.pairs {
		topics[p.name] = p.copy
	}
	for _, g := range found.sorted() {
		clamped := offsets{}
		for tp, o := range found[g] {
			if int(tp.Partition) >= len(ends[tp.Topic]) {
				continue
			}
			inRange := min(max(o.at, starts[tp.Topic][tp.Partition]), ends[tp.Topic][tp.Partition])
			if inRange != o.at {
				o.at = inRange
				clamped[tp] = o
			}
		}
		if failure := commit(ctx, f.Client, g, clamped, topics); !errors.Is(failure, errHasMembers) {
			err = cmp.Or(err, failure)
		}
	}
	return err
}

// skipSchemaIDs keeps the registry from giving out the ids of schemas that the copy lacks, and that clients may still use.
func (f *failover) skipSchemaIDs(ctx context.Context, ends map[string][]int64) error {
	i := slices.Index(namesOf(f.pairs), ids.SchemasTopic)
	if i < 0 {
		return nil
	}
	t, end := f.pairs[i].copy, ends[ids.SchemasTopic][0]
	state, err := readSchemas(ctx, f.Cluster, t, end)
	if err != nil {
		return fmt.Errorf("topic %s: %w", ids.SchemasTopic, err)
	}
	skipped := transfer.SkippedSchemaIDs(cmp.Or(f.reports.of(f.pairs[i]).CompleteAt, time.Now()))
	v, err := subjects.Batch(state.SkipIDs(skipped), ids.Offset(end), time.Now().UnixMilli())
	if err != nil {
		return err
	}
	w := &transfer.Writer{Leaders: t.leaders(f.Client), Waits: &transfer.Waits{Full: changeWait}, ClosedFor: t.closedFor}
	w.Next = end
	if err = w.Add(ctx, v); err == nil {
		err = w.Flush(ctx)
	}
	if err != nil {
		return fmt.Errorf("topic %s: %w", ids.SchemasTopic, err)
	}
	f.notice(fmt.Sprintf("The schema registry skips %d ids, because clients may still use those of schemas that the copy does not have.", skipped))
	return nil
}

// readSchemas reads partition 0 of _schemas up to an offset.
func readSchemas(ctx context.Context, c Cluster, t *siteTopic, end int64) (*subjects.State, error) {
	starts, err := listOffsets(ctx, c.Client, []*siteTopic{t}, logread.Start)
	if err != nil {
		return nil, err
	}
	reader := transfer.NewReader(c.Client, c.Dialer, &transfer.Waits{Full: changeWait})
	defer reader.Close()
	state, at := subjects.NewState(), &transfer.Cursor{Leaders: t.leaders(c.Client), Cursor: continuity.At(starts[*t.Topic][0]), End: end}
	reader.Read(ctx, []*transfer.Cursor{at}, func(_ *transfer.Cursor, f continuity.Decision) (err error) {
		for _, b := range f.Batches {
			if !b.Hidden {
				err = cmp.Or(err, state.ApplyBatch(b.View, func(ids.Offset, error) {}))
			}
		}
		return err
	})
	return state, at.Err
}

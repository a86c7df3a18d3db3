package records

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin/byleader"
	"github.com/gregorbroker/gregor/tools/console/health"
)

const (
	// A reader holds at most parallelFetches responses. A broker exceeds responseBytes
	// only for a single larger batch.
	parallelFetches = 4
	responseBytes   = 2 << 20
	fetchWait       = 500 * time.Millisecond
)

// exchange has the partitions that one leader is asked for, and its results in the same order.
type exchange struct {
	logread.Reader
	cursors   []*cursor
	positions []logread.Position
	isListed  bool // the cursors know the offsets of their logs
	sentAt    time.Time
	listed    []logread.Listed
	stable    []logread.Listed
	answers   []logread.Answer
	throttle  time.Duration
}

// scanJob is a byleader.Job for some cursors of a reader.
type scanJob struct {
	*reader
	isPending func(*cursor) bool
	send      func(context.Context, *exchange) // runs on another goroutine
	take      func(context.Context, *exchange) error
}

func (j scanJob) IsDone() bool { return !slices.ContainsFunc(j.cursors, j.isPending) }

func (j scanJob) Pending() iter.Seq[*cursor] {
	return func(yield func(*cursor) bool) {
		for _, c := range j.cursors {
			if j.isPending(c) && !yield(c) {
				return
			}
		}
	}
}

func (j scanJob) Refresh(ctx context.Context) {
	if slices.ContainsFunc(j.cursors, func(c *cursor) bool { return c.active() && !c.listed && c.IsFailing() }) {
		j.refresh(ctx)
	}
}

func (j scanJob) Leader(_ context.Context, c *cursor) (int32, bool) {
	switch state := j.monitor.State(); {
	case c.leader < 0:
		j.fail(c, time.Now(), errNoLeader)
	case !j.waits && state.IsSilent(c.leader) && !state.Unreachable:
		c.err = health.ErrSilent
	case !j.waits && j.monitor.Pause(c.leader) > j.retry:
		c.err = logread.ErrThrottled
	default:
		return c.leader, true
	}
	return c.leader, false
}

// requestKind is what a cursor needs next.
type requestKind struct{ isListed, committed bool }

// kindFor chooses a fetch of committed records as far as it reaches, because only that one names the aborted transactions.
func (rd *reader) kindFor(c *cursor) requestKind {
	return requestKind{c.listed, rd.committed || c.listed && c.next < c.stable}
}

func (j scanJob) Request(leader int32, cursors []*cursor) byleader.Request[*cursor] {
	// A response has room for only some partitions, so they take turns. Missing offsets are listed first.
	slices.SortStableFunc(cursors, func(a, b *cursor) int { return cmp.Compare(a.servedIn, b.servedIn) })
	first := max(0, slices.IndexFunc(cursors, func(c *cursor) bool { return !c.listed }))
	kind := j.kindFor(cursors[first])
	e := &exchange{cursors: slices.DeleteFunc(cursors, func(c *cursor) bool { return j.kindFor(c) != kind })}
	e.isListed = kind.isListed
	send := withClosedError(leader, j.cl.Broker(int(leader)).Request)
	e.Reader = logread.Reader{Send: send, Committed: kind.committed, MaxBytes: responseBytes, Wait: fetchWait}
	for _, c := range e.cursors {
		e.positions = append(e.positions, logread.Position{Topic: j.topic, TopicID: j.metadata.TopicID, Partition: c.id,
			LeaderEpoch: c.epoch, Offset: c.next, MaxBytes: c.fetchBytes})
	}
	timeout := j.request + j.monitor.Pause(leader)
	return byleader.Request[*cursor]{
		Cursors: e.cursors,
		Send: func(ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			j.send(ctx, e)
		},
		Take: func(ctx context.Context, sentAt time.Time, _ func()) error {
			e.sentAt = sentAt
			return j.take(ctx, e)
		},
	}
}

// jobFor returns the job that lists the offsets of the pending cursors, and then reads their records.
func (rd *reader) jobFor(s scanner, isPending func(*cursor) bool) scanJob {
	from := rd.from.Time
	send := func(ctx context.Context, e *exchange) {
		if e.isListed {
			e.answers, e.throttle = e.Fetch(ctx, e.positions...)
		} else {
			e.listOffsets(ctx, from)
		}
	}
	take := func(ctx context.Context, e *exchange) error {
		if e.isListed {
			return rd.takeRecords(ctx, e, s)
		}
		return rd.takeOffsets(e, s)
	}
	return scanJob{rd, isPending, send, take}
}

func (e *exchange) listOffsets(ctx context.Context, from time.Time) {
	timestamps := []int64{logread.Start, logread.End}
	if !from.IsZero() {
		timestamps = append(timestamps, from.UnixMilli())
	}
	e.listed = e.List(ctx, e.positions, timestamps...)
	e.stable = logread.Reader{Send: e.Send, Committed: true}.List(ctx, e.positions, logread.End)
}

// takeOffsets lets the scanner place the cursors.
func (rd *reader) takeOffsets(e *exchange, s scanner) error {
	for i, c := range e.cursors {
		found, err := e.listed[i].Offsets, cmp.Or(e.listed[i].Err, e.stable[i].Err)
		if err != nil {
			rd.fail(c, e.sentAt, err)
			continue
		}
		c.listed, c.start, c.end, c.atTime = true, found[0], max(found[0], found[1]), found[len(found)-1]
		c.stable = e.stable[i].Offsets[0]
		if err := s.place(c); err != nil {
			return err
		}
	}
	return nil
}

func (rd *reader) takeRecords(ctx context.Context, e *exchange, s scanner) error {
	rd.round++
	useful := e.throttle > 0
	for i, c := range e.cursors {
		switch a := &e.answers[i]; {
		case a.Err == logread.ErrThrottled:
		case a.Err != nil:
			rd.fail(c, e.sentAt, a.Err)
		case c.active():
			if err := rd.readBatches(ctx, c, a, e.Committed, s); err != nil {
				return err
			}
		}
		useful = useful || c.servedIn > rd.round || !c.active() || !c.listed
	}
	if !useful {
		for _, c := range e.cursors {
			rd.fail(c, e.sentAt, logread.ErrNoRecords)
		}
	}
	return nil
}

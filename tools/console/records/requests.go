package records

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/console/health"
)

const (
	// A reader holds at most parallelFetches responses, and the one that it decodes. A broker exceeds responseBytes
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
	sentAt    time.Time
	timeout   time.Duration
	listed    []logread.Listed
	stable    []logread.Listed
	answers   []logread.Answer
	throttle  time.Duration
}

// byLeader groups the active cursors that are listed, or not listed. Only a fetch of committed records names the aborted
// transactions, so it is used as far as it reaches.
func (rd *reader) byLeader(listed bool) (exchanges []*exchange) {
	type key struct {
		leader    int32
		committed bool
	}
	found, state := map[key]*exchange{}, rd.monitor.State()
	for _, c := range rd.cursors {
		switch k := (key{c.leader, rd.committed || listed && c.next < c.stable}); {
		case !c.active() || c.listed != listed:
		case c.leader < 0:
			rd.fail(c, time.Now(), errNoLeader)
		case !rd.waits && state.IsSilent(c.leader) && !state.Unreachable:
			c.err = health.ErrSilent
		case !rd.waits && rd.monitor.Pause(c.leader) > rd.retry:
			c.err = logread.ErrThrottled
		case found[k] == nil:
			r := logread.Reader{Send: rd.cl.Broker(int(c.leader)).Request, Committed: k.committed, MaxBytes: responseBytes, Wait: fetchWait}
			found[k] = &exchange{Reader: r, cursors: []*cursor{c}, timeout: rd.request + rd.monitor.Pause(c.leader)}
			exchanges = append(exchanges, found[k])
		default:
			found[k].cursors = append(found[k].cursors, c)
		}
	}
	return exchanges
}

// send calls `ask` for at most `parallel` exchanges at once, and then `handle` on the caller's goroutine.
func (rd *reader) send(ctx context.Context, exchanges []*exchange, parallel int, ask func(context.Context, *exchange), handle func(*exchange) error) error {
	sending, cancel := context.WithCancel(ctx)
	var workers sync.WaitGroup
	defer workers.Wait()
	defer cancel()
	waiting, answered := make(chan *exchange, len(exchanges)), make(chan *exchange)
	for _, e := range exchanges {
		// A response has room for only some partitions, so they take turns.
		slices.SortStableFunc(e.cursors, func(a, b *cursor) int { return cmp.Compare(a.servedIn, b.servedIn) })
		for _, c := range e.cursors {
			e.positions = append(e.positions, logread.Position{Topic: rd.topic, TopicID: rd.metadata.TopicID, Partition: c.id, LeaderEpoch: c.epoch, Offset: c.next, MaxBytes: c.fetchBytes})
		}
		waiting <- e
	}
	close(waiting)
	for range min(parallel, len(exchanges)) {
		workers.Go(func() {
			for e := range waiting {
				limited, cancel := context.WithTimeout(sending, e.timeout)
				e.sentAt = time.Now()
				ask(limited, e)
				cancel()
				select {
				case answered <- e:
				case <-sending.Done():
					return
				}
			}
		})
	}
	for range exchanges {
		var e *exchange
		select {
		case e = <-answered:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err := handle(e); err != nil {
			return err
		}
		e.answers = nil
	}
	return nil
}

// listRound lists the offsets of the partitions that need them, and lets the scanner place their cursors.
func (rd *reader) listRound(ctx context.Context, s scanner) error {
	timestamps := []int64{logread.Start, logread.End}
	if !rd.from.Time.IsZero() {
		timestamps = append(timestamps, rd.from.Time.UnixMilli())
	}
	list := func(ctx context.Context, e *exchange) {
		e.listed = e.List(ctx, e.positions, timestamps...)
		e.stable = logread.Reader{Send: e.Send, Committed: true}.List(ctx, e.positions, logread.End)
	}
	return rd.send(ctx, rd.byLeader(false), len(rd.cursors), list, func(e *exchange) error { return rd.takeOffsets(e, s) })
}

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

// fetchRound sends one Fetch request to each leader.
func (rd *reader) fetchRound(ctx context.Context, s scanner) error {
	fetch := func(ctx context.Context, e *exchange) { e.answers, e.throttle = e.Fetch(ctx, e.positions...) }
	return rd.send(ctx, rd.byLeader(true), parallelFetches, fetch, func(e *exchange) error { return rd.takeRecords(ctx, e, s) })
}

func (rd *reader) takeRecords(ctx context.Context, e *exchange, s scanner) error {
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

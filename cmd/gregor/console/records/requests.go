package records

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/protocol/logread"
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
	listed    []logread.Listed
	answers   []logread.Answer
	throttle  time.Duration
}

// byLeader groups the active cursors that are listed, or not listed.
func (rd *reader) byLeader(listed bool) (exchanges []*exchange) {
	found := map[int32]*exchange{}
	for _, c := range rd.cursors {
		switch {
		case !c.active() || c.listed != listed:
		case c.leader < 0:
			rd.fail(c, time.Now(), errNoLeader)
		case found[c.leader] == nil:
			r := logread.Reader{Send: rd.cl.Broker(int(c.leader)).Request, Committed: rd.committed, MaxBytes: responseBytes, Wait: fetchWait}
			found[c.leader] = &exchange{Reader: r, cursors: []*cursor{c}}
			exchanges = append(exchanges, found[c.leader])
		default:
			found[c.leader].cursors = append(found[c.leader].cursors, c)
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
	waiting, answered, timeout := make(chan *exchange, len(exchanges)), make(chan *exchange), rd.request+rd.throttle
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
				limited, cancel := context.WithTimeout(sending, timeout)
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
	list := func(ctx context.Context, e *exchange) { e.listed = e.List(ctx, e.positions, timestamps...) }
	return rd.send(ctx, rd.byLeader(false), len(rd.cursors), list, func(e *exchange) error { return rd.takeOffsets(e, s) })
}

func (rd *reader) takeOffsets(e *exchange, s scanner) error {
	for i, c := range e.cursors {
		found, err := e.listed[i].Offsets, e.listed[i].Err
		if err != nil {
			rd.fail(c, e.sentAt, err)
			continue
		}
		c.listed, c.start, c.end, c.atTime = true, found[0], max(found[0], found[1]), found[len(found)-1]
		if err := s.place(c); err != nil {
			return err
		}
	}
	return nil
}

// fetchRound sends one Fetch request to each leader.
func (rd *reader) fetchRound(ctx context.Context, s scanner) error {
	var throttle time.Duration
	fetch := func(ctx context.Context, e *exchange) { e.answers, e.throttle = e.Fetch(ctx, e.positions...) }
	err := rd.send(ctx, rd.byLeader(true), parallelFetches, fetch, func(e *exchange) error {
		throttle = max(throttle, e.throttle)
		return rd.takeRecords(ctx, e, s)
	})
	rd.throttle = throttle
	return err
}

func (rd *reader) takeRecords(ctx context.Context, e *exchange, s scanner) error {
	useful := e.throttle > 0
	for i, c := range e.cursors {
		switch a := &e.answers[i]; {
		case a.Err == logread.ErrThrottled:
		case a.Err != nil:
			rd.fail(c, e.sentAt, a.Err)
		case c.active():
			if err := rd.readBatches(ctx, c, a, s); err != nil {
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

package mirror

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/transfer"
	"github.com/gregorbroker/gregor/tools/transfer/continuity"
)

const writesPerRequest = perRequest / 2 // each write has two tags

// write describes the batches of one partition in a Produce request.
type write struct {
	*cursor
	answer     *logread.Answer
	decision   continuity.Decision
	begin, end int // in lane.batches
	lastTimeMs int64
}

// copyStep is one fetch of a lane, and the writes that follow from it.
type copyStep struct {
	*lane
	asked, answered time.Time
	received        int // bytes
	writes          []write
}

// copyOnce fetches all partitions of the lane, and writes their batches. It reports whether the source has more records.
func (l *lane) copyOnce(ctx context.Context) (hasMore bool) {
	step := copyStep{lane: l, asked: time.Now()}
	ready, positions := make([]*cursor, 0, len(l.cursors)), make([]logread.Position, 0, len(l.cursors))
	for _, c := range l.cursors {
		if c.isCompared {
			at := c.from
			at.Offset, at.MaxBytes = c.position.BeginFetch(at.LeaderEpoch, step.asked), l.responseBytes
			ready, positions = append(ready, c), append(positions, at)
		}
	}
	if len(ready) == 0 {
		return false
	}
	answers, pause := l.fetchOnce(ctx, &l.source, positions)
	step.answered = time.Now()
	if !sleep.For(ctx, pause) || errors.Is(answers[0].Err, logread.ErrThrottled) {
		return true
	}
	for i := range answers {
		step.received += len(answers[i].RecordBatches)
	}
	l.batches = slices.Grow(l.batches[:0], step.received)
	step.decide(ctx, ready, answers)
	step.store(ctx)
	hasMore = step.isFull() && len(step.writes) > 0
	l.resize(step.received, time.Since(step.asked))
	sortByTurn(l.cursors)
	return hasMore
}

func (s *copyStep) isFull() bool { return s.received >= min(int(s.responseBytes)/2, minResponseBytes) }

func (s *copyStep) decide(ctx context.Context, cursors []*cursor, answers []logread.Answer) {
	var probed []int
	for i, c := range cursors {
		a := &answers[i]
		d := c.position.Decide(continuity.Fetch{Answer: a, Now: s.answered, End: math.MaxInt64, WasFull: i > 0 && s.isFull(), Buffer: s.views})
		s.views = d.Batches
		c.turn = turnAfter(d.Verdict, i == 0)
		s.follow(ctx, c, a, d)
		if d.Verdict == continuity.Probe {
			probed = append(probed, i)
		}
	}
	for _, i := range probed { // only now, because a probe overwrites the response
		c, a := cursors[i], &answers[i]
		if s.source.ProveEmpty(ctx, a) {
			s.follow(ctx, c, a, c.position.SkipEmpty(a.LastStableOffset))
		}
	}
}

// follow carries out a decision. It collects the writes, and finishes the partitions that have none.
func (s *copyStep) follow(ctx context.Context, c *cursor, a *logread.Answer, d continuity.Decision) {
	err := d.Err
	if d.Verdict == continuity.Diverged {
		err = errDiverged
	}
	if err == nil {
		err = c.checkTombstones(d, s.answered)
	}
	// A gap is filled only when no batch can follow that begins before the source's log start.
	mayWrite := d.Verdict == continuity.Take || d.Verdict == continuity.NoRecords || d.Verdict == continuity.AtEnd
	switch {
	case err != nil:
		s.fail(ctx, c, s.source.explain(err))
	case mayWrite && d.Next > c.copyEnd:
		s.addWrite(ctx, write{cursor: c, answer: a, decision: d})
	case d.Verdict == continuity.Held:
		c.scan.begin(c.position.Next, s.asked)
		c.succeed(a, s.asked, openTransactionError(c.position.Next))
	case d.Verdict == continuity.Undelivered, d.Verdict == continuity.Probe:
		c.succeed(a, s.asked, s.whyUndelivered(c))
	default:
		c.succeed(a, s.asked, nil)
	}
}

// whyUndelivered returns nil for a partition that only waits for its turn.
func (s *copyStep) whyUndelivered(c *cursor) error {
	hadRoom := c.turn == served || s.received == 0
	if hadRoom || errors.Is(c.read().err, logread.ErrNoRecords) {
		return s.source.explain(logread.ErrNoRecords)
	}
	return nil
}

func (s *copyStep) addWrite(ctx context.Context, w write) {
	out := transfer.Sequence{Batches: s.batches, Next: w.copyEnd}
	var err error
	if w.lastTimeMs, err = w.appendTo(&out, w.decision); err != nil {
		s.fail(ctx, w.cursor, err)
		return
	}
	w.begin, w.end = len(s.batches), len(out.Batches)
	s.batches, s.writes = out.Batches, append(s.writes, w)
}

func (s *copyStep) store(ctx context.Context) {
	for writes := range slices.Chunk(s.writes, writesPerRequest) {
		for i, sent := range s.send(ctx, writes) {
			w := &writes[i]
			if sent.Err != nil {
				s.fail(ctx, w.cursor, s.destination.explain(sent.Err))
				continue
			}
			w.cursor.advance(w, s.asked)
			w.succeed(w.answer, s.asked, nil)
			s.copiedBytes.Add(int64(w.end - w.begin))
		}
	}
}

// send returns the result of each write. The leader appends only at its log end, so nothing is skipped or written twice.
func (l *lane) send(ctx context.Context, writes []write) []*admin.Write {
	sent := make([]*admin.Write, len(writes))
	for i, w := range writes {
		sent[i] = &admin.Write{TopicID: w.to.TopicID, Partition: w.to.Partition, Batches: l.batches[w.begin:w.end], KeepsOffsets: true, ClosedFor: w.closedFor}
	}
	pause := admin.Produce(ctx, l.destination.Send, sent)
	l.noteThrottle(&l.destination, pause)
	sleep.For(ctx, pause)
	return sent
}

package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/transfer/continuity"
)

// comparedAtOnce limits the memory for the last batches of copies.
const comparedAtOnce = 100

// comparison is the state of the comparison of one partition.
type comparison struct {
	*cursor
	tail         continuity.Tail
	copy, source continuity.Span
	at           int64              // the next offset to read
	compared     ids.OffsetAndEpoch // the source's last batch in the tail
	comparedCRC  uint32
	isDone       bool // with the present step
	err          error
}

// compare finds out where each cursor continues, and whether the source still has the copy's last records.
func (l *lane) compare(ctx context.Context, cursors []*cursor) (errs []error) {
	for some := range slices.Chunk(cursors, comparedAtOnce) {
		list := make([]*comparison, len(some))
		for i, c := range some {
			list[i] = &comparison{cursor: c}
		}
		l.readSpans(ctx, list)
		l.checkEpochs(ctx, list)
		l.findTails(ctx, list)
		l.compareTails(ctx, list)
		for _, c := range list {
			c.finish()
			errs = append(errs, c.err)
		}
	}
	return errs
}

// readSpans asks the source last, so that the writes of another mirror cannot put the copy ahead of the source. It uses
// ListOffsets, because a new leader refuses that request until its high watermark is up to date, but answers a fetch at once.
func (l *lane) readSpans(ctx context.Context, list []*comparison) {
	var from, to []logread.Position
	for _, c := range list {
		from, to = append(from, c.from), append(to, c.to)
	}
	copies := logread.Reader{Send: l.destination.Send}.List(ctx, to, logread.Start, logread.End)
	sources := logread.Reader{Send: l.source.Send}.List(ctx, from, logread.Start, logread.End)
	for i, c := range list {
		c.copy = continuity.Span{Start: copies[i].Offsets[0], End: copies[i].Offsets[1]}
		c.source = continuity.Span{Start: sources[i].Offsets[0], End: sources[i].Offsets[1]}
		switch {
		case copies[i].Err != nil:
			c.err = l.destination.explain(copies[i].Err)
		case sources[i].Err != nil:
			c.err = l.source.explain(sources[i].Err)
		default:
			c.err = c.locate(c.copy, c.source)
			c.update(func(p *progress) { p.locate(c.copy, c.source) })
		}
		c.tail = continuity.Tail{From: c.copy.End, End: c.copy.End}
	}
}

// checkEpochs asks a new leader whether it has the last batch that was copied. The tails do not show an unclean election
// once the source has compacted the records in that place. Kafka before 2.7 ignores the question.
func (l *lane) checkEpochs(ctx context.Context, list []*comparison) {
	var asked []*comparison
	var positions []logread.Position
	for _, c := range list {
		last, at := c.read().last, c.from
		at.Offset, at.LastEpoch, at.MaxBytes = int64(last.Offset), new(int32(last.Epoch)), 1
		hasNewLeader := last.Epoch >= 0 && int32(last.Epoch) < at.LeaderEpoch
		if c.err == nil && hasNewLeader && at.Offset > c.source.Start {
			asked, positions = append(asked, c), append(positions, at)
		}
	}
	if len(asked) == 0 {
		return
	}
	answers, _ := logread.Reader{Send: l.source.Send, AllLetters: true, MaxBytes: 1}.Fetch(ctx, positions...)
	for i, a := range answers {
		switch {
		case a.Err == nil && a.DivergingEpoch.EndOffset >= 0:
			asked[i].err = errDiverged
		case !errors.Is(a.Err, kerr.OffsetOutOfRange): // also the answer of a leader that knows no epochs
			asked[i].err = l.source.explain(a.Err)
		}
	}
}

// floor is the lowest offset that both logs have.
func (c *comparison) floor() int64 { return max(c.copy.Start, c.source.Start) }

func (l *lane) findTails(ctx context.Context, list []*comparison) {
	for _, c := range list {
		c.isDone = c.tail.From <= c.floor()
	}
	position := func(c *comparison) logread.Position {
		at := c.to
		at.Offset, at.MaxBytes = c.tail.From-1, minResponseBytes
		return at
	}
	l.fetchUntilDone(ctx, &l.destination, list, position, func(c *comparison, b logread.Batch) (wantsMore bool) {
		c.isDone = c.tail.Prepend(b) || c.tail.From <= c.floor()
		return false
	})
}

func (l *lane) compareTails(ctx context.Context, list []*comparison) {
	const roomForMarkers = 4 << 10
	for _, c := range list {
		c.at = max(c.tail.From, c.floor())
		c.isDone = c.at >= c.tail.End
	}
	position := func(c *comparison) logread.Position {
		at := c.from
		at.Offset, at.MaxBytes = c.at, int32(len(c.tail.Last))+roomForMarkers
		if c.at > max(c.tail.From, c.floor()) { // a long aborted transaction may follow
			at.MaxBytes = minResponseBytes
		}
		return at
	}
	l.fetchUntilDone(ctx, &l.source, list, position, func(c *comparison, b logread.Batch) (wantsMore bool) {
		c.err = c.tail.Compare(b, c.tombstoneLife != continuity.NotCompacted)
		if errors.Is(c.err, continuity.ErrDiverged) {
			c.err = errDiverged
		}
		c.at = int64(b.NextOffset())
		c.isDone = c.at >= c.tail.End
		if c.at <= c.tail.End {
			c.compared, c.comparedCRC = ids.OffsetAndEpoch{Offset: b.NextOffset(), Epoch: b.LeaderEpoch()}, b.CRC()
		}
		return c.err == nil && !c.isDone
	})
}

// fetchUntilDone repeats a fetch for the comparisons that are not done, as long as one of them gets a batch.
func (l *lane) fetchUntilDone(ctx context.Context, from *link, list []*comparison,
	position func(*comparison) logread.Position, take func(*comparison, logread.Batch) (wantsMore bool),
) {
	for open := slices.Clone(list); ; {
		open = slices.DeleteFunc(open, func(c *comparison) bool { return c.err != nil || c.isDone })
		if len(open) == 0 {
			return
		}
		positions := make([]logread.Position, len(open))
		for i, c := range open {
			positions[i] = position(c)
		}
		answers, served := l.fetch(ctx, from, positions), false
		for i, c := range open {
			for b, err := range answers[i].Batches(continuity.MaxDecompressed) {
				served = true
				if err != nil {
					c.err = from.explain(err)
				} else if !take(c, b) {
					break
				}
			}
		}
		for i := 0; i < len(open) && !served; i++ {
			if from.ProveEmpty(ctx, &answers[i]) {
				open[i].isDone = true
				continue
			}
			open[i].err = from.explain(fmt.Errorf("offset %d cannot be read; a transaction may be open", positions[i].Offset))
		}
	}
}

func (c *comparison) finish() {
	c.isCompared = c.err == nil
	c.cursor.isProven = c.tail.IsProven || c.copy.Start >= c.copy.End
	if c.isCompared && c.compared.Offset > 0 {
		c.update(func(p *progress) { p.last = c.compared })
	}
	if c.compared.Offset > 0 && int64(c.compared.Offset) == c.position.Next {
		c.position.LastEpoch, c.position.LastCRC = int32(c.compared.Epoch), c.comparedCRC
	}
	if c.tail.Last != nil {
		c.lastTimeMs = c.tail.Last.MaxTimestamp()
	}
}

// compareCopies compares topics without copying them. It calls `each` for every partition that has two leaders, one call at a time.
func (m *Mirror) compareCopies(ctx context.Context, s *survey, copies map[string]*topicCopy, each func(*cursor, error)) {
	routes := planRoutes(s, copies)
	keys := slices.Collect(maps.Keys(routes))
	var mu sync.Mutex
	parallel.For(commitsAtOnce, len(keys), func(i int) {
		l := m.newLane(keys[i])
		defer l.close()
		l.responseBytes = maxResponseBytes
		var cursors []*cursor
		for _, r := range routes[keys[i]] {
			cursors = append(cursors, &cursor{route: r})
		}
		errs := l.compare(ctx, cursors)
		mu.Lock()
		defer mu.Unlock()
		for n, c := range cursors {
			each(c, errs[n])
		}
	})
}

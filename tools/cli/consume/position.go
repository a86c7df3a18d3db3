package consume

import (
	"context"
	"fmt"
	"math"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// position says where to begin or to end in each partition.
type position struct {
	kind positionKind
	n    int64 // an offset, a number of records, or ms since 1970
}

type positionKind int

const (
	atStart positionKind = iota
	atEnd
	atOffset
	beforeEnd
	atTime
)

// parseRange returns the position of --from, and sets f.stop.
func (f *flags) parseRange() (from position, err error) {
	if from, err = parsePosition("from", f.from); err != nil {
		return from, err
	}
	if f.stop, err = parsePosition("until", f.until); err != nil {
		return from, err
	}
	isReversed := from.n > f.stop.n
	if from.kind == beforeEnd {
		isReversed = from.n < f.stop.n
	}
	if from.kind == f.stop.kind && isReversed {
		return from, human.Usage("--until %s is before --from %s; swap them", f.until, f.from)
	}
	return from, admin.CheckDays(f.from, f.until)
}

// checkUntil sends requests only for an offset that looks like a time. The reader reports the errors of topics.
func (f *flags) checkUntil(ctx context.Context, cl *kgo.Client, topics []string) error {
	if f.stop.kind != atOffset || !admin.MayBeEpochSeconds(f.stop.n) {
		return nil
	}
	found, err := admin.DescribeTopics(ctx, cl, topics)
	if err != nil {
		return err
	}
	var highestEnd int64
	for _, name := range topics {
		for _, r := range (admin.Position{}).Resolve(ctx, cl, found, found.Partitions(name)) {
			highestEnd = max(highestEnd, r.End)
		}
	}
	return admin.CheckUntil(&f.stop.n, highestEnd)
}

func parsePosition(flag, text string) (position, error) {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && text[0] == '-' {
		return position{beforeEnd, -max(n, -math.MaxInt64)}, nil
	}
	switch p, err := admin.ParsePosition(flag, text); {
	case err != nil:
		return position{}, human.Usage("--%s %s: write start, end, an offset, -N, a date like 2026-01-31, a time like 2026-01-31T12:00:00Z, or a duration like 15m or 2d", flag, text)
	case p.Earliest:
		return position{kind: atStart}, nil
	case p.Offset != nil:
		return position{atOffset, *p.Offset}, nil
	case !p.Time.IsZero():
		return position{atTime, p.Time.UnixMilli()}, nil
	}
	return position{kind: atEnd}, nil
}

// offset returns the position as a kgo.Offset, which the client resolves itself.
func (p position) offset() kgo.Offset {
	o := kgo.NewOffset()
	switch p.kind {
	case atEnd:
		return o.AtEnd()
	case atOffset:
		return o.At(p.n)
	case beforeEnd:
		return o.AtEnd().Relative(-p.n)
	case atTime:
		return o.AfterMilli(p.n)
	}
	return o.AtStart()
}

// needsSearch reports whether the offset of the position depends on which offsets have records.
func (p position) needsSearch(log logOffsets) bool {
	return p.kind == beforeEnd && p.n > 0 && p.n < log.end-log.start
}

// within returns the offset in the log that is nearest to a position that needs no search. timeOffset is the listed
// offset of its time.
func (p position) within(log logOffsets, timeOffset int64) int64 {
	offset := log.start
	switch {
	case p.kind == atEnd, p.kind == atTime && timeOffset < 0:
		offset = log.end
	case p.kind == atOffset:
		offset = p.n
	case p.kind == beforeEnd:
		offset = log.end - p.n
	case p.kind == atTime:
		offset = timeOffset
	}
	return max(min(offset, log.end), log.start)
}

// resolve returns the first offset to read for a position that needs no search. It prints a notice if that offset was deleted.
func (p position) resolve(of partition, log logOffsets) (int64, error) {
	switch {
	case p.kind == atOffset && p.n > max(log.end, log.highWatermark):
		return 0, logread.Permanent(fmt.Errorf("--from %d is after its end, which is offset %d; write a smaller offset or end, or choose partitions with --partition", p.n, max(log.end, log.highWatermark)))
	case p.kind == atOffset && p.n < log.start:
		command.Notice("%v: offsets %d to %d were deleted, so it is read from offset %d on", of, p.n, log.start-1, log.start)
	case p.kind == atOffset:
		return p.n, nil
	}
	return p.within(log, log.atTime), nil
}

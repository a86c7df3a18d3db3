package consume

import (
	"fmt"
	"math"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/cmd/gregor/admin"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/cmd/gregor/human"
	"github.com/gregorbroker/gregor/protocol/logread"
)

// position says where to begin in each partition.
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

func parsePosition(text string) (position, error) {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && text[0] == '-' {
		return position{beforeEnd, -max(n, -math.MaxInt64)}, nil
	}
	switch p, err := admin.ParsePosition("from", text); {
	case err != nil:
		return position{}, human.Usage("--from %s: write start, end, an offset, -N, a date like 2026-01-31, a time like 2026-01-31T12:00:00Z, or a duration like 15m or 2d", text)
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

// resolve returns the offset of a position that needs no search. It prints a notice if that offset was deleted.
func (p position) resolve(of partition, log logOffsets) (int64, error) {
	offset := log.start
	switch {
	case p.kind == atEnd, p.kind == atTime && log.atTime < 0:
		offset = log.end
	case p.kind == atOffset && p.n > max(log.end, log.highWatermark):
		return 0, logread.Permanent(fmt.Errorf("--from %d is after its end, which is offset %d; write a smaller offset or end, or choose partitions with --partition", p.n, max(log.end, log.highWatermark)))
	case p.kind == atOffset && p.n < log.start:
		command.Notice("%v: offsets %d to %d were deleted, so it is read from offset %d on", of, p.n, log.start-1, log.start)
	case p.kind == atOffset:
		return p.n, nil
	case p.kind == beforeEnd:
		offset = log.end - p.n
	case p.kind == atTime:
		offset = log.atTime
	}
	return max(min(offset, log.end), log.start), nil
}

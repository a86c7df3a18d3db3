package admin

import (
	"cmp"
	"context"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/human"
)

// PositionHelp lists the forms of a position.
const PositionHelp = "earliest, latest, an offset, a time like 2026-01-31T12:00:00Z or 1769860800000, or a duration like 15m before now"

// Position is a place in each of several logs. The zero value is their end.
type Position struct {
	Earliest bool
	Time     time.Time // the first record that is at least as new, or the end; zero if the position is no time
	Offset   *int64
}

// ParsePosition parses the value of a flag.
func ParsePosition(flag, text string) (Position, error) {
	if text == "earliest" || text == "start" { // start and end are the words of gregor consume
		return Position{Earliest: true}, nil
	}
	if text == "latest" || text == "end" {
		return Position{}, nil
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && n >= 0 && !isEpochMs(text) {
		return Position{Offset: &n}, nil
	}
	if t, ok := ParseTime(text); ok {
		return Position{Time: t}, nil
	}
	return Position{}, human.Usage("--%s %q: write %s", flag, text, PositionHelp)
}

// isEpochMs reports whether a text has 13 digits, as the times from 2001 to 2286 do. Few logs have offsets that large, and
// a plus sign marks those.
func isEpochMs(text string) bool {
	return len(text) == 13 && text[0] != '0' && strings.Trim(text, "0123456789") == ""
}

// MayBeEpochSeconds reports whether a number is a time from 2001 to 2038, as 'date +%s' prints it. The largest int32 is left out,
// because it often stands for "all".
func MayBeEpochSeconds(n int64) bool { return n > 1_000_000_000 && n < math.MaxInt32 }

// CheckUntil rejects an offset of --until that would select everything, because it is meant as a time. The offset may be nil.
func CheckUntil(until *int64, highestEnd int64) error {
	if until != nil && *until > highestEnd && MayBeEpochSeconds(*until) {
		return human.Usage("--until %d is after the end of each partition: if it is a time in seconds, write %[1]d000, and otherwise latest", *until)
	}
	return nil
}

// OffsetText returns an offset as ParsePosition reads it.
func OffsetText(offset int64) string {
	text := strconv.FormatInt(offset, 10)
	if isEpochMs(text) {
		return "+" + text
	}
	return text
}

// ParseTime parses a date, a time, ms since 1970, or a duration before now, such as 15m or 2d. The default zone is UTC. Times before
// 1970 become 1970, because negative timestamps have special meanings.
func ParseTime(text string) (time.Time, bool) {
	t, ok := parseTime(text, time.Now())
	return time.UnixMilli(max(t.UnixMilli(), 0)).UTC(), ok
}

// DayAfter returns the start of the next day, if the text is a date without a time.
func DayAfter(text string) (_ time.Time, isDate bool) {
	day, err := time.Parse(time.DateOnly, strings.TrimSuffix(text, " UTC"))
	return day.AddDate(0, 0, 1), err == nil
}

// CheckDays rejects the same date in --from and --until. It looks like one day, but selects nothing.
func CheckDays(from, until string) error {
	if next, isDate := DayAfter(until); isDate && from == until {
		return human.Usage("--until %s ends before that day; write --until %s to include it", until, next.Format(time.DateOnly))
	}
	return nil
}

func parseTime(text string, now time.Time) (time.Time, bool) {
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil && isEpochMs(text) {
		return time.UnixMilli(ms), true
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly} {
		if t, err := time.Parse(layout, strings.Replace(strings.TrimSuffix(text, " UTC"), " ", "T", 1)); err == nil {
			return t, true
		}
	}
	d, err := human.ParseDuration(strings.TrimSuffix(text, " ago"))
	return now.Add(-d), err == nil && (d > 0 || strings.Contains(text, "d")) // 0d is now
}

// Range is the offsets of a log, and the offset of a position. Only a position with an Offset can be outside the
// log. All offsets are -1 if Err is set.
type Range struct {
	Start, End, At int64
	Err            error
}

// Resolve returns an entry for each partition, with at most three requests to each leader.
func (p Position) Resolve(ctx context.Context, cl *kgo.Client, ts Topics, partitions []ids.TopicPartition) map[ids.TopicPartition]Range {
	starts, ends := ts.ListOffsets(ctx, cl, partitions, LogStart), ts.ListOffsets(ctx, cl, partitions, LogEnd)
	at := ends
	if p.Earliest {
		at = starts
	} else if !p.Time.IsZero() {
		// The ends were listed before. So if no record is found now, no record before these ends is new enough.
		at = ts.ListOffsets(ctx, cl, partitions, max(p.Time.UnixMilli(), 0)) // negative timestamps have special meanings
	}
	out := make(map[ids.TopicPartition]Range, len(partitions))
	for _, tp := range partitions {
		r := Range{starts[tp].Offset, ends[tp].Offset, at[tp].Offset, cmp.Or(starts[tp].Err, ends[tp].Err, at[tp].Err)}
		switch {
		case r.Err != nil:
			r.Start, r.End, r.At = -1, -1, -1
		case p.Offset != nil:
			r.At = *p.Offset
		case r.At < 0 || r.At > r.End:
			r.At = r.End
		}
		out[tp] = r
	}
	return out
}

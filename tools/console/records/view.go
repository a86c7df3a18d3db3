package records

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/filter"
	"github.com/gregorbroker/gregor/tools/console/web"
	"github.com/gregorbroker/gregor/tools/human"
)

const allPartitions = -1

// limits end a selection early. The page then offers to continue.
type limits struct {
	bytes int64 // of records, without compression
	time  time.Duration
}

var (
	pageLimits   = limits{2e9, 8 * time.Second}
	searchLimits = limits{2e9, time.Minute}
	// The parameters max-bytes and max-time may not exceed highestLimits.
	highestLimits = limits{100e9, 10 * time.Minute}
)

// view says which records an address selects.
type view struct {
	topic         string
	partition     int32
	committed     bool
	from          admin.Position // the zero value is the end
	until         time.Time      // the period ends before it; zero if not given
	before, after cut            // nil if not given
	filter        *filter.Filter // nil selects all records
	columns       []filter.Path  // fields of the values that the table shows
	limits        limits
}

func parseView(r *web.Request) (v view, err error) {
	v = view{topic: r.PathValue("topic"), partition: allPartitions, committed: r.Param("committed") != ""}
	if text := r.Field("partition"); text != "" {
		if v.partition, err = parsePartition(text); err != nil {
			return v, err
		}
	}
	if v.from, err = admin.ParsePosition("from", cmp.Or(r.Field("from"), "end")); err != nil {
		return v, web.Invalid("From: write start, an offset, a date like 2026-01-31, a time like 2026-01-31 12:00 (UTC), or a duration like 15m or 2d.")
	}
	if v.filter, err = filter.Parse(r.Param("q"), r.Param("by"), r.Param("in")); err != nil {
		return v, web.Invalid("Search: %v.", err)
	}
	if v.columns, err = parseColumns(r.Param("columns")); err != nil {
		return v, err
	}
	if text := r.Field("until"); text != "" {
		var ok bool
		if v.until, ok = parseUntil(text); !ok || !v.until.After(v.from.Time) {
			return v, web.Invalid("Until: write a date like 2026-01-31, a time like 2026-01-31 12:00 (UTC), or a duration like 15m or 2d. It must be after From.")
		}
		v.filter = cmp.Or(v.filter, new(filter.Filter)) // a late record can be anywhere, so this is a search
	}
	return v, v.parsePaging(r, searchLimits)
}

// parseUntil includes the whole day of a date.
func parseUntil(text string) (time.Time, bool) {
	if next, isDate := admin.DayAfter(text); isDate {
		return next, true
	}
	return admin.ParseTime(text)
}

// fromText and untilText return the fields as absolute times. A duration would mean a later time on each further page.
func (v view) fromText() string {
	switch {
	case v.from.Earliest:
		return "start"
	case v.from.Offset != nil:
		return admin.OffsetText(*v.from.Offset)
	}
	return timeText(v.from.Time)
}

func (v view) untilText() string { return timeText(v.until) }

func timeText(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339Nano)
}

func parsePartition(text string) (int32, error) {
	id, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		return 0, web.Invalid("Partition: write a number of 0 or more.")
	}
	return int32(id), nil
}

// parsePaging reads the cuts and the limits.
func (v *view) parsePaging(r *web.Request, defaults limits) (err error) {
	if v.before, err = parseCut(r.Param("before")); err != nil {
		return err
	}
	if v.after, err = parseCut(r.Param("after")); err != nil {
		return err
	}
	v.limits = defaults
	if text := r.Param("max-bytes"); text != "" {
		if v.limits.bytes, err = human.ParseBytes(text); err != nil || v.limits.bytes < 1 || v.limits.bytes > highestLimits.bytes {
			return web.Invalid("max-bytes: write a size like 500MB, up to %s.", web.Bytes(highestLimits.bytes))
		}
	}
	if text := r.Param("max-time"); text != "" {
		if v.limits.time, err = human.ParseDuration(text); err != nil || v.limits.time <= 0 || v.limits.time > highestLimits.time {
			return web.Invalid("max-time: write a duration like 30s, up to %s.", web.Duration(highestLimits.time))
		}
	}
	return nil
}

// isInPeriod compares a record with the times from and until.
func (v *view) isInPeriod(record *batch.Record) bool {
	isEarly := !v.from.Time.IsZero() && record.Timestamp < v.from.Time.UnixMilli()
	return !isEarly && (v.until.IsZero() || record.Timestamp < v.until.UnixMilli())
}

// lowest returns the first offset that any page of the view has. Without a search, an offset in from is only the place
// of the first page.
func (v view) lowest(c *cursor) int64 {
	if v.newestFirst() || v.filter == nil && v.from.Time.IsZero() {
		return c.start
	}
	return v.resolve(c, unplaced)
}

// newestFirst reports the order of the rows. It is the same on all pages of a view.
func (v view) newestFirst() bool {
	return !v.from.Earliest && v.from.Offset == nil && v.from.Time.IsZero()
}

// backward reports whether the page is filled from its newest record on.
func (v view) backward() bool { return v.before != nil || v.after == nil && v.newestFirst() }

// bounds returns the offsets [low, high) of a listed partition that the view includes.
func (v view) bounds(c *cursor) (low, high int64) {
	low, high = v.lowest(c), c.end
	if v.before != nil {
		high = v.resolve(c, v.before.at(c.index))
	}
	if v.after != nil {
		low = v.resolve(c, v.after.at(c.index))
	} else if !v.backward() {
		low = v.resolve(c, unplaced)
	}
	return min(low, high), high
}

// resolve returns the offset within the log for an element of a cut.
func (v view) resolve(c *cursor, offset int64) int64 {
	switch {
	case offset != unplaced:
	case v.from.Earliest:
		offset = c.start
	case v.from.Offset != nil:
		offset = *v.from.Offset
	case !v.from.Time.IsZero() && c.atTime >= 0:
		offset = c.atTime
	default:
		offset = c.end
	}
	return max(min(offset, c.end), c.start)
}

// cut has an offset for each partition of a view. It separates the older records from the newer ones.
type cut []int64

// unplaced is the offset of a partition that could not be read yet. It is then placed as the parameter from says.
const unplaced = -1

// at returns 0 for a partition that was added after the cut was made.
func (c cut) at(index int) int64 {
	if index >= len(c) {
		return 0
	}
	return c[index]
}

// cutBase keeps the address of a page short when a topic has many partitions.
const cutBase = 36

func (c cut) String() string {
	words := make([]string, len(c))
	for i, offset := range c {
		words[i] = strconv.FormatInt(offset, cutBase)
	}
	return strings.Join(words, ".")
}

func parseCut(text string) (c cut, _ error) {
	if text == "" {
		return nil, nil
	}
	for word := range strings.SplitSeq(text, ".") {
		offset, err := strconv.ParseInt(word, cutBase, 64)
		if err != nil || offset < unplaced {
			return nil, web.Invalid("The position in this URL is invalid. Remove the parameters 'before' and 'after'.")
		}
		c = append(c, offset)
	}
	return c, nil
}

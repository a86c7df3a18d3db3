package records

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// list is the page of a topic's records. The script fills in the results of a search and of the live tail.
func (p *pages) list(r *web.Request) (web.View, error) {
	v, err := parseView(r)
	page := web.View{Title: v.topic, Parents: []web.Link{web.Topics}}
	if err == nil && isLive(r) && !v.until.IsZero() {
		err = web.Invalid("Until: a live tail has no end. Clear this field.")
	}
	if err != nil {
		page.Status, page.Body = http.StatusBadRequest, listPage(r, web.Problem(r, err))
		return page, nil
	}
	rd, err := p.open(r, v, pageTimeouts)
	switch {
	case err != nil:
	case isLive(r):
		page.Body = listPage(r, tailFrame(r, v))
	case v.filter != nil:
		page.Body = listPage(r, searchFrame(r, v))
	default:
		s := newSelection(rd)
		s.limits.time = min(s.limits.time, pageLimits.time)
		err = s.run(r.Context())
		page.Body = listPage(r, listed(r, newResult(r, s, recordsURL(v.topic))))
	}
	return page, err
}

func isLive(r *web.Request) bool { return r.Param("live") != "" }

// link returns a path with the period of the view and the other parameters of the request, changed as in web.Request.With.
func (v view) link(r *web.Request, path string, pairs ...string) string {
	kept := []string{"from", v.fromText(), "until", v.untilText()}
	for _, name := range []string{"topic", "event", "q", "by", "in", "columns", "partition", "committed", "max-bytes", "max-time"} {
		kept = append(kept, name, r.Param(name))
	}
	return web.URL(path, append(kept, pairs...)...)
}

// result is a selection at one moment.
type result struct {
	*selection
	shown        []row
	problems     error
	older, newer string // the addresses of the neighbouring pages; "" if there are no records
	onward       string // the address of the page that continues in the same direction
	low, high    string // the cuts
}

func newResult(r *web.Request, s *selection, path string) result {
	low, high := s.cuts()
	res := result{selection: s, shown: s.ordered(), problems: web.Explained(r, "consume", s.problems()), low: low.String(), high: high.String()}
	if s.sent == nil {
		s.sent = sentLetters{}
	}
	for i := range res.shown {
		res.shown[i].isRedriven = s.sent.has(r, res.shown[i].letter, s.metadata.TopicID)
	}
	older, newer := s.link(r, path, "before", res.low), s.link(r, path, "after", res.high)
	if res.onward = newer; s.backward {
		res.onward = older
	}
	for i, c := range s.cursors {
		if s.shares[i].placed && c.err == nil && low[i] > s.lowest(c) {
			res.older = older
		}
		if s.shares[i].placed && c.err == nil && high[i] < c.end {
			res.newer = newer
		}
	}
	return res
}

// limitText says which limit has ended the selection, or is "".
func (res result) limitText() string {
	switch {
	case errors.Is(res.stopped, errByteLimit):
		return "Stopped at the limit of " + web.Bytes(res.limits.bytes) + "."
	case errors.Is(res.stopped, context.DeadlineExceeded):
		return "Stopped at the time limit of " + web.Duration(res.limits.time) + "."
	case res.filter != nil && len(res.rows) == pageRows && res.left() > 0:
		return fmt.Sprintf("Stopped at the limit of %d matches.", pageRows)
	}
	return ""
}

// percent returns the part of the offsets that this page has covered.
func (res result) percent() int {
	var left, placed float64
	for _, sh := range res.shares {
		if left += float64(sh.high - sh.low); sh.placed {
			placed++
		}
	}
	known := placed / float64(max(len(res.shares), 1)) // the size of the other partitions is not known
	if left == 0 && known == 1 {
		return 100
	}
	return min(int(100*known*(1-left/float64(max(res.total, 1)))), 99)
}

func (res result) progressText() string {
	return fmt.Sprintf("%s in %s, %s (%d %%)", web.Count(len(res.rows), "match", "matches"), web.Count(res.records, "record", "records"),
		web.Bytes(res.totalBytes), res.percent())
}

// isEmptyLog reports whether all partitions are known to have no offsets.
func (res result) isEmptyLog() bool {
	for _, c := range res.cursors {
		if !c.listed || c.start < c.end {
			return false
		}
	}
	return true
}

func (res result) hasDecoded() bool {
	return slices.ContainsFunc(res.shown, func(r row) bool { return r.key.isDecoded() || r.value.isDecoded() })
}

// exportURL returns the address of the rows of the page, or of all records of the view.
func (res result) exportURL(r *web.Request, format string, all bool) string {
	if all {
		return res.link(r, recordsURL(res.topic)+"/export", "format", format)
	}
	return res.link(r, recordsURL(res.topic)+"/export", "format", format, "after", res.low, "before", res.high)
}

// importURL returns the address of the only export that gregor produce imports completely.
func (res result) importURL(r *web.Request) string {
	return res.link(r, recordsURL(res.topic)+"/export", "format", "jsonl", "raw", "on", "committed", "on")
}

// consumeCommand returns gregor consume for the partitions of a view.
func (v view) consumeCommand() web.Command {
	c := web.Gregor("consume", v.topic)
	if v.partition != allPartitions {
		c = c.Flag("partition", web.ID(v.partition))
	}
	return c.Switch("committed=false", !v.committed)
}

// withSearch adds the search of a request to gregor consume.
func withSearch(r *web.Request, consume web.Command) web.Command {
	if r.Param("q") == "" || r.Field("q") == "" && r.Param("by") == "" {
		return consume
	}
	return consume.Flag("filter", r.Param("q")).Flag("filter-as", r.Param("by")).Flag("filter-in", r.Param("in"))
}

// command returns the command that is nearest to the page, and a note if it prints other records.
func (res result) command(r *web.Request) (_ web.Command, note string) {
	c, paged := withDecode(r, res.consumeCommand(), res.hasDecoded()), res.before != nil || res.after != nil
	switch {
	case res.filter != nil:
		if !res.until.IsZero() {
			note = "It ends each partition before its first record from Until on, so it leaves out late records."
		}
		return withSearch(r, c).Flag("from", res.fromText()).Flag("until", res.untilText()), note
	case len(res.cursors) == 1 && len(res.rows) > 0 && (paged || !res.newestFirst()):
		first := min(res.rows[0].offset, res.rows[len(res.rows)-1].offset)
		return c.Flag("from", admin.OffsetText(first)).Flag("count", web.ID(len(res.rows))), ""
	case paged && len(res.rows) > 0:
		oldest := res.rows[0].timestamp
		for _, row := range res.rows {
			oldest = min(oldest, row.timestamp)
		}
		return c.Flag("from", time.UnixMilli(max(oldest, 0)).UTC().Format(time.RFC3339Nano)), "It prints the newer records too."
	case !res.newestFirst():
		return c.Flag("from", res.fromText()), "It prints the newer records too."
	case len(res.cursors) > 1:
		note = fmt.Sprintf("It prints the last %d records of each partition.", pageRows)
	}
	return c.Flag("from", strconv.Itoa(-pageRows)), note
}

// timeOf returns the zero time for a record without a timestamp.
func timeOf(ms int64) time.Time {
	if ms < 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}

func (r row) id() string { return "record-" + web.ID(r.cursor.id) + "-" + web.ID(r.offset) }

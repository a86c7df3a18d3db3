// Package backlog counts the records that a share group has not finished, on the leader of their partition.
// Deleted records, transaction markers, batches that compaction has removed, and aborted records that the group
// does not read are not counted. Scheduled records that are not due are counted separately.
//
// A Counter reads batch headers and remembers the result, so an unchanged backlog is not read again. One call reads
// a bounded number of headers, and the next call continues. A count is never too low.
//
// RecordTimes finds the timestamp at which the backlog of a group begins, for its lag in seconds.
//
// Each request reads about 8,000 new batch headers on each broker, or 128 MiB of batches. Some scheduled records count
// as due: with a fixed delay those that are due within a second, and all records after 65,536 ranges with different
// delays, or after 2.5 million with a header.
package backlog

import (
	"io"
	"maps"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/segment"
)

// The work of one call is measured in steps. A step is one batch header, or stepBytes of a batch, because the
// operating system reads ahead.
const (
	stepBytes     = 16 << 10
	stepsPerCall  = 8192
	stepsPerQuery = 16 // at least, however many queries share stepsPerCall
	readBytes     = stepsPerQuery * stepBytes
)

// keepUnused is the time after which the spans of a backlog that nobody asks for are forgotten.
const keepUnused = 15 * time.Minute

// QueriesTag and ResultsTag carry the arguments and results of Counter.Count between brokers.
var (
	QueriesTag = extensions.Bind[[]Query](extensions.BacklogTag, nil, nil)
	ResultsTag = extensions.Bind[[]Result](extensions.BacklogTag, nil, nil)
)

// Query asks for the number of records in a backlog.
type Query struct {
	deliverystate.Backlog
	ReadCommitted bool
	Schedule      window.Schedule
	NowMs         int64 // for the Schedule
	RetentionMs   int64 `json:",omitempty"` // of the topic, for the Schedule; 0 or less for no limit
	IsHeld        bool  `json:",omitempty"` // for the Outlook
	HeldMs        int64 `json:",omitempty"` // for the Outlook
}

// Result answers a Query.
type Result struct {
	Records int64 // before the high watermark, or extensions.Unknown
	Outlook *extensions.Outlook
	// TruncatedStart is the start offset that the state will have, if its next load truncates it.
	TruncatedStart *ids.Offset `json:",omitempty"`
}

// Counter counts backlogs in the partitions that this broker leads. It is safe for concurrent use.
type Counter struct {
	replicas *replica.Manager

	mu      sync.Mutex
	known   map[deliverystate.Key]counted
	sweptAt time.Time
}

// counted has the spans of one backlog. They are never changed, only replaced.
type counted struct {
	spans         spans
	leader        ids.LeaderEpoch // the log may be truncated between two epochs
	readCommitted bool
	future        future
	usedAt        time.Time
}

// NewCounter returns a Counter.
func NewCounter(replicas *replica.Manager) *Counter {
	return &Counter{replicas: replicas, known: map[deliverystate.Key]counted{}}
}

// Count returns a result for each query.
func (c *Counter) Count(queries []Query) []Result {
	out := make([]Result, len(queries))
	for i := range queries {
		out[i] = c.countOne(new(queries[i]), max(stepsPerQuery, stepsPerCall/len(queries)))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.sweptAt) > keepUnused {
		c.sweptAt = time.Now()
		maps.DeleteFunc(c.known, func(_ deliverystate.Key, x counted) bool { return time.Since(x.usedAt) > keepUnused })
	}
	return out
}

func (c *Counter) countOne(q *Query, steps int) Result {
	p, err := c.replicas.GetByID(q.TopicID, q.Partition)
	if err != nil || p.Stalled() {
		return Result{Records: extensions.Unknown}
	}
	start, end, epoch, err := bounds(p)
	if err != nil {
		return Result{Records: extensions.Unknown}
	}
	truncated, err := followLog(&q.Backlog, p, epoch)
	if err != nil {
		return Result{Records: extensions.Unknown}
	}
	ranges := clip(q.Ranges, start, end)
	c.mu.Lock()
	x := c.known[q.Key]
	c.mu.Unlock()
	if x.leader != epoch || x.readCommitted != q.ReadCommitted {
		x = counted{leader: epoch, readCommitted: q.ReadCommitted}
	}
	s := scanner{partition: p, steps: steps, options: replica.ReadOptions{MaxBytes: readBytes, MinOneBatch: true,
		Isolation: replica.Uncommitted, CurrentEpoch: epoch, LastFetchedEpoch: ids.NoEpoch}}
	if q.ReadCommitted {
		s.options.Isolation = replica.Committed
	}
	if times := s; len(ranges) > 0 && (q.Schedule.On() || q.Implied.Limit() > ranges[0].From) {
		x.future = x.future.update(&times, q, ranges)
	} else {
		x.future = future{}
	}
	implied := min(q.Implied.Limit(), x.future.end, end) // records whose times were not read yet count as unfinished
	unfinished := append(clip(q.Listed, start, implied), clip(ranges, implied, end)...)
	records, next := count(x.spans, unfinished, s.scan)
	correction, outlook := x.future.examine(q, ranges, unfinished)
	outlook.First = min(outlook.First, firstRecord(next, unfinished, end))
	outlook.IsHeld, outlook.HeldMs = q.IsHeld, q.HeldMs
	result := Result{Records: max(0, records+correction), Outlook: &outlook}
	if truncated {
		result.TruncatedStart = &q.Ranges[0].From
	}
	x.spans, x.usedAt = next, time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.known[q.Key] = x
	return result
}

// firstRecord returns the first offset in the ranges that may have a record, or `end`. The spans are the result of count.
func firstRecord(counted spans, ranges []deliverystate.Range, end ids.Offset) ids.Offset {
	for _, r := range ranges {
		for ; len(counted) > 0 && counted[0].from <= r.From && counted[0].empty(); counted = counted[1:] {
			r.From = max(r.From, counted[0].to)
		}
		if r.From < r.To {
			return r.From
		}
	}
	return end
}

// clip returns the parts of sorted ranges in [from, to).
func clip(ranges []deliverystate.Range, from, to ids.Offset) (out []deliverystate.Range) {
	for _, r := range ranges {
		if r.From, r.To = max(r.From, from), min(r.To, to); r.From < r.To {
			out, from = append(out, r), r.To
		}
	}
	return out
}

// bounds returns the log start and the high watermark of a leader, both from one leader epoch.
func bounds(p *replica.Partition) (start, end ids.Offset, epoch ids.LeaderEpoch, err error) {
	latest, _, err := p.ListOffset(replica.Latest, replica.Uncommitted, ids.NoEpoch)
	if err != nil {
		return 0, 0, 0, err
	}
	earliest, _, err := p.ListOffset(replica.Earliest, replica.Uncommitted, latest.LeaderEpoch)
	return earliest.Offset, latest.Offset, latest.LeaderEpoch, err
}

// scanner reads batch headers until it has used its steps.
type scanner struct {
	partition *replica.Partition
	options   replica.ReadOptions
	steps     int
	// decode is called for each batch with records, unless it is nil. The scan ends if it returns false.
	decode func(*segment.Reader) bool
}

// scan is a scanFunc. It stops at an error, and for read_committed at the first open transaction.
func (s *scanner) scan(from, to ids.Offset, yield func(span)) {
	for from < to && s.steps > 0 {
		s.options.From, s.options.Enough = from, to
		res, err := s.partition.Read(s.options)
		if err != nil {
			return
		}
		next := s.scanSlice(&res, to, yield)
		if res.Slice.Release(); next <= from {
			return
		}
		from = next
	}
}

// scanSlice returns the offset after the last batch that it has read, or ids.NoOffset if the scan cannot continue.
func (s *scanner) scanSlice(res *replica.ReadResult, to ids.Offset, yield func(span)) ids.Offset {
	next := ids.NoOffset
	if res.Slice.Len == 0 {
		return next
	}
	headers := segment.NewScanner(res.Slice.File, res.Slice.Off, res.Slice.Off+int64(res.Slice.Len))
	defer headers.Close()
	aborted := partlog.NewAbortedBatches(res.Aborted)
	for next < to && s.steps > 0 {
		h, pos, err := headers.Next()
		if err == io.EOF {
			break
		} else if err != nil {
			return ids.NoOffset
		}
		batch := span{h.Base, h.Next(), int64(h.Count)}
		if aborted.Contain(&h) || h.Control() {
			batch.records = 0
		} else if s.decode != nil && !h.Legacy && !s.decode(segment.NewReader(res.Slice.File, pos, pos+int64(h.Size), nil)) {
			return ids.NoOffset
		}
		yield(batch)
		next, s.steps = h.Next(), s.steps-1-h.Size/stepBytes
	}
	return next
}

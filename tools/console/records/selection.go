package records

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	pageRows = 50
	// rowBytes is the part of a key or value that a row keeps.
	rowBytes = 240
)

var errByteLimit = errors.New("the limit for bytes was reached")

// row is the beginning of a record.
type row struct {
	cursor      *cursor
	offset      int64
	timestamp   int64 // ms
	key, value  content
	fields      []field // one for each column of the view
	headers     int
	transaction string
	letter      *kgo.Record // see letterOf
	isRedriven  bool
	// rank is the timestamp, corrected by those of its neighbours. On a page it never reverses the order of the offsets of a partition.
	rank int64
}

// set reuses the row's memory.
func (r *row) set(c *cursor, record *batch.Record, s *selection, rank int64) {
	r.transaction, r.rank, r.letter = s.transaction, rank, letterOf(record, c.id)
	r.cursor, r.offset, r.timestamp, r.headers = c, int64(record.Offset), record.Timestamp, len(record.Headers)
	r.key.copy(s.readable.Key, rowBytes)
	r.value.copy(s.readable.Value, s.valueBytes)
	r.fields = readFields(r.fields, s.columns, s.readable.Value, fieldBytes)
	r.key.origin, r.value.origin = originOf(s.key), originOf(s.value)
}

// share is the part of a selection that lies in one partition.
type share struct {
	placed    bool
	origin    int64 // the offset at which the page begins
	low, high int64 // the offsets [low, high) are left for later pages
	rank      int64 // of the last match

	// A forward selection ranks a match when it has read the next record, so that one from a fast clock does not end the run.
	pending  *row
	previous int64 // the timestamp of the last record

	// A log can only be read forward. A backward selection therefore reads windows [from, high), from the end on.
	from       int64
	startBytes int64 // the cursor's bytes when the window began
	oldest     int64 // the timestamp of the window's first record
	seen       bool  // the window has a record
	matches    []row // a ring with the last matches of the window
	count      int   // all matches of the window
	peak       peak  // of the window

	firstWindow int64 // its least number of offsets
	hides       bool  // a record before `high` is newer than the page
	hiddenAt    int64 // the first such offset
}

// selection is a scanner that finds the pageRows records next to a cut, in the order of their timestamps. From each
// partition it takes an unbroken run of matches, so what it has at any moment is a valid page.
type selection struct {
	*reader
	sent       sentLetters
	backward   bool
	valueBytes int
	horizon    int64        // a later timestamp comes from a fast clock
	onBatch    func() error // may be nil

	shares  []share
	rows    []row // the nearest to the cut first
	total   int64 // offsets within the bounds
	moved   bool  // the next page would begin elsewhere than this one
	stopped error // errByteLimit or context.DeadlineExceeded if a limit has ended the selection
}

func newSelection(rd *reader) *selection {
	return &selection{reader: rd, backward: rd.view.backward(), valueBytes: rowBytes, shares: make([]share, len(rd.cursors)),
		horizon: time.Now().Add(clockTolerance).UnixMilli()}
}

// run fills the selection. Reaching a limit is no error.
func (s *selection) run(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.limits.time)
	defer cancel()
	err := s.scan(ctx, s)
	for _, c := range s.cursors {
		s.settle(c, math.MaxInt64)
	}
	if err == nil {
		s.lookBehindLate(ctx)
	}
	if errors.Is(err, errByteLimit) || errors.Is(err, context.DeadlineExceeded) {
		s.stopped, err = err, nil
	}
	return err
}

func (s *selection) place(c *cursor) error {
	sh := &s.shares[c.index]
	if !sh.placed {
		sh.low, sh.high = s.bounds(c)
		sh.placed, sh.origin, sh.rank = true, sh.low, math.MinInt64
		if s.total += sh.high - sh.low; s.backward {
			sh.origin, sh.rank = sh.high, math.MaxInt64
		}
	}
	sh.high = min(sh.high, c.end)
	sh.low = min(max(sh.low, c.start), sh.high)
	if s.backward {
		s.beginWindow(c, max(int64(2*pageRows/len(s.shares)+2), sh.firstWindow))
	} else {
		c.next, c.floor, c.to, sh.pending = sh.low, sh.low, sh.high, nil
	}
	c.done = c.done || sh.low == sh.high
	return nil
}

func (s *selection) beginWindow(c *cursor, offsets int64) {
	sh := &s.shares[c.index]
	c.next, c.floor, c.to = sh.high-min(max(offsets, 1), sh.high-sh.low), sh.low, sh.high
	sh.from, sh.startBytes, sh.seen, sh.matches, sh.count, sh.peak = c.next, c.bytes, false, nil, 0, peak{}
}

func (s *selection) visit(c *cursor, record *batch.Record, matches bool) error {
	sh := &s.shares[c.index]
	if !s.backward {
		s.visitForward(c, record, matches)
		return nil
	}
	if !sh.seen {
		sh.seen, sh.oldest, sh.from = true, record.Timestamp, min(sh.from, c.next)
	}
	if rank := sh.peak.arrival(record.Timestamp, s.horizon); matches {
		// One more than a page shows that the partition has more.
		if len(sh.matches) <= pageRows {
			sh.matches = append(sh.matches, row{})
		}
		sh.matches[sh.count%(pageRows+1)].set(c, record, s, rank)
		sh.count++
	}
	return nil
}

func (s *selection) visitForward(c *cursor, record *batch.Record, matches bool) {
	sh, timestamp := &s.shares[c.index], record.Timestamp
	if timestamp > s.horizon {
		timestamp = cmp.Or(sh.previous, timestamp)
	}
	if s.settle(c, timestamp); c.done {
		return
	}
	if sh.low, s.moved = int64(record.Offset), true; matches {
		sh.pending = new(row)
		sh.pending.set(c, record, s, timestamp)
	} else {
		sh.low, c.done = sh.low+1, s.isBeyondPage(min(timestamp, sh.previous))
	}
	sh.previous = timestamp
}

// settle adds the pending match of a partition, given the timestamp of the next record.
func (s *selection) settle(c *cursor, next int64) {
	sh := &s.shares[c.index]
	if r := sh.pending; r != nil && !c.done {
		sh.pending, sh.low, r.rank = nil, r.offset+1, min(r.rank, next)
		s.add(*r)
	}
}

func (s *selection) advance(c *cursor) error {
	sh := &s.shares[c.index]
	// Windows that are not finished at a limit are read again by the next page, so their sum is kept small.
	windowBytes := int64(min(max(64<<20/len(s.shares), 64<<10), 8<<20))
	switch read := c.bytes - sh.startBytes; {
	case c.done:
	case !s.backward:
		if s.moved = true; c.next == c.to {
			s.settle(c, math.MaxInt64)
		}
		if sh.pending == nil && !c.done {
			sh.low, c.done = c.next, c.next == c.to
		}
	case c.next == c.to:
		size := float64(sh.high-sh.from) * min(float64(windowBytes)/float64(max(read, 1)), 4)
		s.endWindow(c)
		s.beginWindow(c, int64(min(size, math.MaxInt64/2)))
	case read > 8*windowBytes && c.to-c.next > 2*(c.next-sh.from): // the records are much larger or denser than in the last window
		s.beginWindow(c, c.next-sh.from)
	}
	if s.totalBytes >= s.limits.bytes && s.moved && slices.ContainsFunc(s.cursors, (*cursor).active) {
		return errByteLimit
	}
	if s.onBatch != nil {
		return s.onBatch()
	}
	return nil
}

func (s *selection) endWindow(c *cursor) {
	sh := &s.shares[c.index]
	sh.high, s.moved = sh.from, true
	for i := 1; i <= len(sh.matches) && !c.done; i++ {
		s.add(sh.matches[(sh.count-i)%(pageRows+1)])
	}
	c.done = c.done || sh.low == sh.high || sh.seen && s.isBeyondPage(sh.oldest)
}

// compare puts the row first that is nearer to the cut.
func (s *selection) compare(a, b row) int {
	if s.backward {
		a, b = b, a
	}
	return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.cursor.id, b.cursor.id), cmp.Compare(a.offset, b.offset))
}

// add inserts a partition's next match. If the page is then too long, its last row is left for the next page,
// together with the rest of that row's partition.
func (s *selection) add(r row) {
	sh := &s.shares[r.cursor.index]
	if s.backward {
		r.rank = min(sh.rank, r.rank)
	} else {
		r.rank = max(sh.rank, r.rank)
	}
	sh.rank = r.rank
	i, _ := slices.BinarySearchFunc(s.rows, r, s.compare)
	if s.rows = slices.Insert(s.rows, i, r); len(s.rows) <= pageRows {
		return
	}
	last := s.rows[pageRows]
	s.rows, last.cursor.done = s.rows[:pageRows], true
	if sh = &s.shares[last.cursor.index]; s.backward {
		sh.high = last.offset + 1
	} else {
		sh.low = last.offset
	}
}

// isBeyondPage reports whether the page is full, and a record with this timestamp would not be on it.
func (s *selection) isBeyondPage(timestamp int64) bool {
	if len(s.rows) < pageRows {
		return false
	}
	last := s.rows[pageRows-1].rank
	return s.backward && timestamp < last || !s.backward && timestamp > last
}

// cuts returns the cuts between which the page lies.
func (s *selection) cuts() (older, newer cut) {
	given := s.after
	if s.before != nil {
		given = s.before
	}
	for i, sh := range s.shares {
		low, high := sh.origin, sh.low
		switch {
		case !sh.placed && given != nil:
			low, high = given.at(i), given.at(i)
		case !sh.placed:
			low, high = unplaced, unplaced
		case s.backward:
			low, high = sh.high, sh.origin
		}
		older, newer = append(older, low), append(newer, high)
	}
	return older, newer
}

// left returns the number of offsets within the bounds that are left for later pages, without partitions that failed.
func (s *selection) left() (offsets int64) {
	for i, sh := range s.shares {
		if s.cursors[i].err == nil {
			offsets += sh.high - sh.low
		}
	}
	return offsets
}

// ordered returns the rows as the view shows them.
func (s *selection) ordered() []row {
	rows := slices.Clone(s.rows)
	if s.backward != s.newestFirst() {
		slices.Reverse(rows)
	}
	return rows
}

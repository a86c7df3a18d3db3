package records

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/gregorbroker/gregor/protocol/batch"
)

const (
	pageRows = 50
	// rowBytes is the part of a key or value that a row keeps.
	rowBytes = 240
)

var errByteLimit = errors.New("the limit for bytes was reached")

// row is the beginning of a record.
type row struct {
	cursor     *cursor
	offset     int64
	timestamp  int64 // ms
	key, value content
	headers    int
	// rank is the timestamp, corrected so that it never reverses the order of the offsets of a partition.
	rank int64
}

// set reuses the row's memory.
func (r *row) set(c *cursor, record *batch.Record, valueBytes int) {
	r.cursor, r.offset, r.timestamp, r.headers = c, int64(record.Offset), record.Timestamp, len(record.Headers)
	r.key.copy(record.Key, rowBytes)
	r.value.copy(record.Value, valueBytes)
}

// share is the part of a selection that lies in one partition.
type share struct {
	placed    bool
	origin    int64 // the offset at which the page begins
	low, high int64 // the offsets [low, high) are left for later pages
	rank      int64 // of the last match

	// A log can only be read forward. A backward selection therefore reads windows [from, high), from the end on.
	from       int64
	startBytes int64 // the cursor's bytes when the window began
	oldest     int64 // the timestamp of the window's first record
	seen       bool  // the window has a record
	matches    []row // a ring with the last matches of the window
	count      int   // all matches of the window
}

// selection is a scanner that finds the pageRows records next to a cut, in the order of their timestamps. From each
// partition it takes an unbroken run of matches, so what it has at any moment is a valid page.
type selection struct {
	*reader
	backward   bool
	valueBytes int
	onBatch    func() error // may be nil

	shares  []share
	rows    []row // the nearest to the cut first
	total   int64 // offsets within the bounds
	moved   bool  // the next page would begin elsewhere than this one
	stopped error // errByteLimit or context.DeadlineExceeded if a limit has ended the selection
}

func newSelection(rd *reader) *selection {
	return &selection{reader: rd, backward: rd.view.backward(), valueBytes: rowBytes, shares: make([]share, len(rd.cursors))}
}

// run fills the selection. Reaching a limit is no error.
func (s *selection) run(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.limits.time)
	defer cancel()
	err := s.scan(ctx, s)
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
		s.beginWindow(c, int64(2*pageRows/len(s.shares)+2))
	} else {
		c.next, c.floor, c.to = sh.low, sh.low, sh.high
	}
	c.done = c.done || sh.low == sh.high
	return nil
}

func (s *selection) beginWindow(c *cursor, offsets int64) {
	sh := &s.shares[c.index]
	c.next, c.floor, c.to = sh.high-min(max(offsets, 1), sh.high-sh.low), sh.low, sh.high
	sh.from, sh.startBytes, sh.seen, sh.matches, sh.count = c.next, c.bytes, false, nil, 0
}

func (s *selection) visit(c *cursor, record *batch.Record, matches bool) error {
	sh := &s.shares[c.index]
	if !s.backward {
		sh.low, s.moved = int64(record.Offset)+1, true
		if matches {
			var r row
			r.set(c, record, s.valueBytes)
			s.add(r)
		} else {
			c.done = s.isBeyondPage(record.Timestamp)
		}
		return nil
	}
	if !sh.seen {
		sh.seen, sh.oldest, sh.from = true, record.Timestamp, min(sh.from, c.next)
	}
	if matches {
		// One more than a page shows that the partition has more.
		if len(sh.matches) <= pageRows {
			sh.matches = append(sh.matches, row{})
		}
		sh.matches[sh.count%(pageRows+1)].set(c, record, s.valueBytes)
		sh.count++
	}
	return nil
}

func (s *selection) advance(c *cursor) error {
	sh := &s.shares[c.index]
	// Windows that are not finished at a limit are read again by the next page, so their sum is kept small.
	windowBytes := int64(min(max(64<<20/len(s.shares), 64<<10), 8<<20))
	switch read := c.bytes - sh.startBytes; {
	case c.done:
	case !s.backward:
		sh.low, s.moved, c.done = c.next, true, c.next == c.to
	case c.next == c.to:
		size := float64(sh.high-sh.from) * min(float64(windowBytes)/float64(max(read, 1)), 4)
		s.endWindow(c)
		s.beginWindow(c, int64(min(size, math.MaxInt64/2)))
	case read > 8*windowBytes && c.to-c.next > 2*(c.next-sh.from): // the records are much larger or denser than in the last window
		s.beginWindow(c, c.next-sh.from)
	}
	if s.totalBytes >= s.limits.bytes && s.moved && (s.has(true) || s.has(false)) {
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
	if r.rank = max(sh.rank, r.timestamp); s.backward {
		r.rank = min(sh.rank, r.timestamp)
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

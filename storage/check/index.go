package check

import (
	"fmt"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
)

// cursor walks through an index while the batches are read. It reports only the first wrong entry,
// because this entry is usually the cause of later problems.
type cursor struct {
	*partition
	name   string
	base   ids.Offset
	b      []byte // whole entries without padding
	width  int
	at     int // position of the next entry
	bad    bool
	padded bool // the file was not trimmed
}

// newCursor reads an index file. The parameter `last` is true for the active segment, whose index may
// be missing or incomplete after a crash.
func newCursor(p *partition, base ids.Offset, suffix string, width int, last bool) cursor {
	c := cursor{partition: p, name: p.dir + "/" + segment.FileName(base, suffix), base: base, width: width}
	b, there := p.read(c.name)
	if !there {
		if !last || p.facts.closed {
			p.repairable(c.name, -1, "missing")
		}
		c.bad = true
		return c
	}
	if tail := len(b) % width; tail != 0 {
		c.fault(len(b)-tail, true, "%d bytes are not a whole entry of %d", tail, width)
	}
	c.b = b[:len(b)/width*width]
	for i := 0; i < len(c.b); i += width {
		if zero(c.b[i : i+width]) {
			if !zero(c.b[i:]) {
				c.fault(i, true, "an entry of zeros, and others behind it")
			}
			c.b, c.padded = c.b[:i], true
			break
		}
	}
	return c
}

func zero(b []byte) bool {
	for _, c := range b {
		if c != 0 {
			return false
		}
	}
	return true
}

// fault reports the entry at byte pos. The parameter `noticed` is true if the entry itself is invalid:
// the next start then detects this and rebuilds the index. It is false if the entry is valid but does
// not match the log, because the next start does not detect this.
func (c *cursor) fault(pos int, noticed bool, format string, args ...any) {
	if c.bad {
		return
	}
	c.bad = true
	problem := fmt.Sprintf(format, args...)
	if noticed || c.inTail() {
		c.repairable(c.name, int64(pos), "%s", problem)
	} else {
		c.find(c.name, int64(pos), "%s; remove the file while no server runs: it is rebuilt from the log", problem)
	}
}

func (c *cursor) more() bool { return !c.bad && c.at < len(c.b) }

// offsetCursor compares batches with the offset index. An entry has the position of a batch and the
// batch's last offset. Kafka before version 4.0 wrote a different offset if several batches were
// appended together: the last offset of all these batches.
type offsetCursor struct {
	cursor
	prev       segment.OffsetPosition
	pending    segment.OffsetPosition // the last entry that was read; hasPending is true until a batch ends at the offset of this entry
	hasPending bool
}

func newOffsetCursor(p *partition, base ids.Offset, last bool) *offsetCursor {
	return &offsetCursor{cursor: newCursor(p, base, segment.IndexSuffix, 8, last), prev: segment.OffsetPosition{Offset: base - 1, Position: -1}}
}

func (c *offsetCursor) batch(h *segment.Header, pos int64) {
	for c.more() {
		e := segment.OffsetIndex(c.b[c.at:]).At(c.base, 0)
		switch {
		case e.Offset <= c.prev.Offset || e.Position <= c.prev.Position:
			c.fault(c.at, true, "the entry (offset %d, byte %d) is not above the one before", e.Offset, e.Position)
			return
		case e.Position > pos:
			c.settle(h)
			return
		case c.hasPending:
			c.fault(c.at-c.width, false, "no batch behind byte %d ends at offset %d", c.pending.Position, c.pending.Offset)
			return
		case e.Position < pos:
			c.fault(c.at, false, "no batch begins at byte %d", e.Position)
			return
		case e.Offset < h.Last:
			c.fault(c.at, false, "offset %d, but the batch at byte %d ends at offset %d", e.Offset, pos, h.Last)
			return
		}
		c.pending, c.hasPending, c.prev = e, true, e
		c.at += c.width
	}
	c.settle(h)
}

// settle checks whether the batch ends at the offset of the pending entry.
func (c *offsetCursor) settle(h *segment.Header) {
	if c.hasPending && h.Last > c.pending.Offset {
		c.fault(c.at-c.width, false, "offset %d, but the batch at byte %d ends elsewhere", c.pending.Offset, c.pending.Position)
	}
	c.hasPending = c.hasPending && h.Last != c.pending.Offset
}

// finish is called after the last batch, with the byte position at which this batch ends. It reports
// index entries that belong to no batch.
func (c *offsetCursor) finish(good int64) {
	if c.more() {
		e := segment.OffsetIndex(c.b[c.at:]).At(c.base, 0)
		c.fault(c.at, e.Position >= good, "offset %d at byte %d, but the batches end at byte %d", e.Offset, e.Position, good)
	} else if c.hasPending {
		c.fault(c.at-c.width, true, "offset %d is beyond the last batch", c.pending.Offset)
	}
}

// timeCursor compares batches with the time index. An entry has the largest timestamp so far, and an
// offset of the batch that contains this timestamp.
type timeCursor struct {
	cursor
	last    bool
	prev    segment.TimestampOffset
	largest int64
}

func newTimeCursor(p *partition, base ids.Offset, last bool) *timeCursor {
	return &timeCursor{cursor: newCursor(p, base, segment.TimeSuffix, 12, last), last: last, prev: segment.TimestampOffset{Timestamp: -1, Offset: base - 1}, largest: -1}
}

func (c *timeCursor) batch(h *segment.Header) {
	for c.more() {
		e := segment.TimeIndex(c.b[c.at:]).At(c.base, 0)
		switch {
		case e.Timestamp <= c.prev.Timestamp || e.Offset < c.prev.Offset:
			c.fault(c.at, true, "the entry (timestamp %d, offset %d) is not above the one before", e.Timestamp, e.Offset)
		case e.Offset > h.Last:
			c.largest = max(c.largest, h.MaxTimestamp)
			return
		case e.Offset < h.Base:
			c.fault(c.at, false, "no batch holds offset %d", e.Offset)
		case e.Timestamp != h.MaxTimestamp:
			c.fault(c.at, false, "timestamp %d, but the largest of the batch with offset %d is %d", e.Timestamp, e.Offset, h.MaxTimestamp)
		case c.largest > e.Timestamp:
			c.fault(c.at, false, "timestamp %d, but there is a larger one, %d, in front of offset %d", e.Timestamp, c.largest, e.Offset)
		}
		c.prev = e
		c.at += c.width
	}
	c.largest = max(c.largest, h.MaxTimestamp)
}

// finish is called after the last batch. It reports index entries that belong to no batch. It also
// reports a sealed segment whose largest timestamp has no entry, because retention and search by time
// need this entry.
func (c *timeCursor) finish(whole bool) {
	switch {
	case c.more():
		e := segment.TimeIndex(c.b[c.at:]).At(c.base, 0)
		c.fault(c.at, whole, "offset %d is beyond the last batch", e.Offset)
	case whole && c.largest > c.prev.Timestamp && (!c.last || c.facts.closed && !(c.raft && c.padded)): // Kafka may leave its metadata log open at a clean stop
		c.fault(len(c.b), false, "the last entry has timestamp %d, the largest of the segment is %d", c.prev.Timestamp, c.largest)
	}
}

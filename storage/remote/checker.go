package remote

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"sort"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/storage/segment"
)

// Positions in a batch.
const (
	lengthAt   = 8
	magicAt    = 16
	crcCoverAt = 21 // the first byte that the checksum covers
)

// place is a boundary between two batches of a segment.
type place struct {
	pos  int64
	next ids.Offset // the batch at pos has no smaller offset
}

// parseHeader decodes the header of the batch at a place, and checks that the batch fits the segment.
func parseHeader(seg *catalog.Segment, at place, b []byte) (segment.Header, error) {
	h, reason := segment.ParseHeader(b)
	switch {
	case reason != "":
	case int64(h.Size) > seg.Size-at.pos:
		reason = fmt.Sprintf("its %d bytes exceed the segment", h.Size)
	case h.Base < at.next || h.Last < h.Base || h.Last > seg.Last:
		reason = fmt.Sprintf("its offsets %d to %d are not within %d to %d", h.Base, h.Last, at.next, seg.Last)
	default:
		return h, nil
	}
	return h, at.invalid(reason)
}

// hasEpochOf reports whether a batch has the leader epoch that a history gives to its offset. The checksum does not
// cover that field.
func hasEpochOf(header batch.View, history []epochs.Entry) bool {
	base := header.BaseOffset()
	i := sort.Search(len(history), func(i int) bool { return history[i].Start > base })
	return i > 0 && history[i-1].Epoch == header.LeaderEpoch()
}

func (at place) invalid(reason string) error {
	return fmt.Errorf("the batch at byte %d is invalid: %s", at.pos, reason)
}

const (
	wrongChecksum = "its checksum does not match"
	endsInHeader  = "the segment ends within its header"
)

// logChecker verifies a log file that arrives in slices of any size, without keeping them.
type logChecker struct {
	seg    *catalog.Segment
	read   int64 // the position of the next byte
	at     place // of the current batch
	after  place // of the next batch, once the header is complete
	header [batch.HeaderSize]byte
	sum    batch.Checksum

	history    []epochs.Entry
	otherEpoch bool // a batch has another leader epoch than the history gives it
}

// newLogChecker returns a checker that starts with the batch at pos.
func newLogChecker(seg *catalog.Segment, history []epochs.Entry, pos int64) *logChecker {
	return &logChecker{seg: seg, history: history, read: pos, at: place{pos, seg.Start}}
}

func (c *logChecker) check(p []byte) error {
	for len(p) > 0 {
		n, err := c.checkWhole(p)
		if n == 0 && err == nil {
			n, err = c.checkPart(p)
		}
		if err != nil {
			return err
		}
		p = p[n:]
	}
	return nil
}

// checkWhole is the fast path for a batch that is completely at the start of p. Otherwise it returns 0.
func (c *logChecker) checkWhole(p []byte) (n int, err error) {
	if c.read != c.at.pos || len(p) < batch.HeaderSize {
		return 0, nil
	}
	v, rest := batch.View(p), c.seg.Size-c.read
	size := int64(binary.BigEndian.Uint32(p[lengthAt:])) + batch.LogOverhead
	base, last := v.BaseOffset(), v.LastOffset()
	if size < batch.HeaderSize || size > min(int64(len(p)), rest) || p[magicAt] != batch.Magic || base < c.at.next || last < base || last > c.seg.Last {
		return 0, nil // checkPart finds the reason
	}
	if crc32.Checksum(p[crcCoverAt:size], castagnoli) != v.CRC() {
		return 0, c.at.invalid(wrongChecksum)
	}
	c.read, c.otherEpoch = c.read+size, c.otherEpoch || !hasEpochOf(v, c.history)
	c.at = place{c.read, last + 1}
	return int(size), nil
}

// checkPart takes bytes of the header or of the records of one batch, and returns their number.
func (c *logChecker) checkPart(p []byte) (n int, err error) {
	if c.after.pos <= c.at.pos {
		if n, err = c.takeHeader(p); err != nil {
			return 0, err
		}
	} else {
		n = int(min(int64(len(p)), c.after.pos-c.read))
		c.sum.Add(p[:n])
	}
	if c.read += int64(n); c.read == c.after.pos {
		if !c.sum.Matches() {
			return 0, c.at.invalid(wrongChecksum)
		}
		c.at = c.after
	}
	return n, nil
}

// takeHeader is checkPart for the bytes of a header. The first ones show how long it is.
func (c *logChecker) takeHeader(p []byte) (n int, err error) {
	seen := int(c.read - c.at.pos)
	have := seen + copy(c.header[seen:], p)
	size := batch.HeaderSize
	if have < batch.MinLegacySize {
		size = batch.MinLegacySize
	} else if batch.IsLegacy(c.header[:]) {
		size = max(int(min(binary.BigEndian.Uint32(c.header[lengthAt:]), batch.HeaderSize-batch.LogOverhead))+batch.LogOverhead, batch.MinLegacySize)
	}
	if c.seg.Size-c.at.pos < int64(size) {
		return 0, c.at.invalid(endsInHeader)
	}
	if have < size {
		return have - seen, nil
	}
	h, err := parseHeader(c.seg, c.at, c.header[:size])
	if err != nil {
		return 0, err
	}
	c.otherEpoch = c.otherEpoch || h.Legacy || !hasEpochOf(c.header[:], c.history)
	c.after, c.sum = place{c.at.pos + int64(h.Size), h.Next()}, batch.NewChecksum(c.header[:size])
	return size - seen, nil
}

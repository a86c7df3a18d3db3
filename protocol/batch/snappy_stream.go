package batch

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/klauspost/compress/s2"

	"github.com/gregorbroker/gregor/internal/spare"
)

// The libraries decode a block of snappy only as a whole, and librdkafka and franz-go write a batch as one block. If
// the node has too little memory for that, this file decodes the block in a ring that is as long as the block's longest
// reference. librdkafka refers at most 64 KiB back. franz-go may refer to the beginning of the block.

var errSnappyElement = errors.New("invalid element")

// snappyElement is a literal, or a copy of the output from `offset` bytes before.
type snappyElement struct {
	length  int
	offset  int // 0 for a literal
	literal []byte
}

// parse reads the element at the beginning of src, which is not empty.
func (e *snappyElement) parse(src []byte) (rest []byte, ok bool) {
	const literal, shortCopy, firstLongLiteral = 0, 1, 60
	kind, upper := src[0]&3, int(src[0]>>2)
	operandBytes := [4]int{max(upper-firstLongLiteral+1, 0), 1, 2, 4}[kind]
	if len(src) <= operandBytes {
		return nil, false
	}
	operand := 0
	for i := operandBytes; i > 0; i-- {
		operand = operand<<8 | int(src[i])
	}
	rest = src[1+operandBytes:]
	e.length, e.offset = upper+1, operand
	switch kind {
	case literal:
		if operandBytes > 0 {
			e.length, e.offset = operand+1, 0
		}
		if e.length > len(rest) {
			return nil, false
		}
		e.literal = rest[:e.length]
		return rest[e.length:], true
	case shortCopy:
		e.length, e.offset = 4+upper&7, upper>>3<<8|operand
	}
	return rest, e.offset > 0 // only S2 has the offset 0
}

// checkSnappyBlock validates a block, and returns its elements and its longest reference in bytes.
func checkSnappyBlock(block []byte) (elements []byte, history int, err error) {
	size, n := binary.Uvarint(block)
	if n <= 0 || n > binary.MaxVarintLen32 {
		return nil, 0, corrupt(Snappy, errSnappy)
	}
	var e snappyElement
	decoded := 0
	for rest := block[n:]; len(rest) > 0; decoded += e.length {
		var ok bool
		if rest, ok = e.parse(rest); !ok || e.offset > decoded {
			return nil, 0, corrupt(Snappy, errSnappyElement)
		}
		history = max(history, e.offset)
	}
	if uint64(decoded) != size {
		return nil, 0, corrupt(Snappy, errLength)
	}
	return block[n:], history, nil
}

// snappySize returns the decoded size that a block announces, or 0 if that is impossible.
func snappySize(block []byte) int {
	size, err := s2.DecodedLen(block)
	if err != nil || size > snappyMaxRatio*len(block) {
		return 0
	}
	return size
}

// snappyHistory is historyBytes for snappy.
func snappyHistory(src []byte, wholeBlock int) (longest int) {
	for blocks := newSnappyBlocks(src); ; {
		block, more, _ := blocks.next()
		if !more {
			return longest
		}
		if size := snappySize(block); size > wholeBlock {
			_, history, _ := checkSnappyBlock(block)
			longest = max(longest, history)
		} else if size > keptScratch {
			longest = max(longest, size)
		}
	}
}

// snappyStream decodes blocks of any size.
type snappyStream struct {
	blocks     snappyBlocks
	wholeBlock int // larger blocks are decoded in a ring

	// The large block that is being decoded.
	elements []byte
	current  snappyElement // the part that is not decoded yet
	ringSize int
}

// next is blockReader.next. The buffer is the ring, so it must still contain the previous result.
func (s *snappyStream) next(buf []byte) (out []byte, more bool, err error) {
	if len(s.elements) > 0 || s.current.length > 0 {
		return s.fill(buf[:s.ringSize]), true, nil
	}
	block, more, err := s.blocks.next()
	if !more {
		return buf, false, err
	}
	if size := snappySize(block); size <= s.wholeBlock {
		if size > max(cap(buf), keptScratch) {
			buf = spare.Get(size)[:0]
		}
		out, err = snappyBlock(buf, block, int64(s.wholeBlock))
		return out, err == nil, err
	}
	var history int
	s.elements, history, err = checkSnappyBlock(block)
	s.ringSize = max(history, streamBuffer)
	return slices.Grow(buf, s.ringSize), err == nil, err
}

// fill decodes until the ring is full or the block ends, and returns the new bytes.
func (s *snappyStream) fill(ring []byte) []byte {
	e, at := &s.current, 0
	for at < len(ring) && (e.length > 0 || len(s.elements) > 0) {
		if e.length == 0 {
			s.elements, _ = e.parse(s.elements)
		}
		to, n := ring[at:min(at+e.length, len(ring))], 0
		switch from := at - e.offset; {
		case e.offset == 0:
			n = copy(to, e.literal)
			e.literal = e.literal[n:]
		case from < 0:
			n = copy(to, ring[len(ring)+from:])
		default:
			for n < len(to) { // a copy that overlaps its source repeats it
				n += copy(to[n:], ring[from:at+n])
			}
		}
		at += n
		e.length -= n
	}
	return ring[:at]
}

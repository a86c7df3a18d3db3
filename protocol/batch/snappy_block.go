package batch

import "encoding/binary"

// A snappy block is a sequence of elements. Each is a literal or a copy, and they alternate in a way that the processor
// cannot predict. The library's decoder branches on each. decodeSnappy does not: the block lies behind the output in the same
// buffer, so that a literal is also a copy within this buffer.
//
// The library also accepts the extensions of the format S2, which Kafka's clients cannot read.

// snappySlack is the number of bytes after the output, and after the block, that decodeSnappy may touch.
const snappySlack = 32

// snappyElement describes the element that begins with a certain tag byte.
type snappyElement struct {
	size       uint8  // bytes in the block
	length     uint8  // bytes of output; 255 if the length follows the tag
	offsetHigh uint16 // the part of the offset that is in the tag
	offsetMask uint32 // for the bytes after the tag; 0 for a literal
}

var snappyElements = func() (all [256]snappyElement) {
	for tag := range all {
		switch n := uint8(tag >> 2); {
		case tag&3 == 1:
			all[tag] = snappyElement{2, n&7 + 4, uint16(tag>>5) << 8, 0xff}
		case tag&3 == 2:
			all[tag] = snappyElement{3, n + 1, 0, 0xffff}
		case tag&3 == 3:
			all[tag] = snappyElement{5, n + 1, 0, 0xffffffff}
		case n < 60:
			all[tag] = snappyElement{n + 2, n + 1, 0, 0}
		default:
			all[tag] = snappyElement{n - 58, 255, 0, 0}
		}
	}
	return all
}()

// decodeSnappy decodes elements into buf[:size], and reports whether they are valid and have exactly this size.
//
//	buf: output | snappySlack | elements | snappySlack
func decodeSnappy(buf []byte, size int) bool {
	w, at, end := 0, size+snappySlack, len(buf)-snappySlack
	for at < end && w <= size {
		word := binary.LittleEndian.Uint64(buf[at : at+8 : at+8])
		e := &snappyElements[byte(word)]
		length, offset := int(e.length), int(uint32(word>>8)&e.offsetMask|uint32(e.offsetHigh))
		literal := int((int64(e.offsetMask) - 1) >> 63) // all bits are set for a literal
		offset |= (w - at - 1) & literal                // negative for a literal, and then below -32
		if from := w - offset; length <= 32 && from >= 0 && offset^literal >= length {
			copy32(buf, w, from)
			w, at = w+length, at+int(e.size)
			continue
		}
		at += int(e.size)
		switch {
		case length == 255:
			n := word>>8&(1<<(8*(e.size-1))-1) + 1
			if int64(n) > int64(min(size-w, end-at)) {
				return false
			}
			length = copy(buf[w:], buf[at:][:n])
			at += length
		case length > size-w || at > end:
			return false
		case literal != 0:
			copy(buf[w:], buf[at-length:at])
		case offset <= 0 || offset > w:
			return false
		default:
			repeatBytes(buf[w-offset:w+length], offset)
		}
		w += length
	}
	return at == end && w == size
}

package batch

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"math/bits"
	"slices"
	"sync"
)

// The library's gzip reader takes its input byte by byte, and copies its output from a window. An inflater has the whole
// input and output in memory, and is much faster. It decodes only what clients usually send: one valid member (RFC 1952)
// without optional fields. The library decodes everything else, so the library alone decides which data is refused.

const (
	gzipHeaderSize  = 10
	gzipTrailerSize = 8
	// deflateMaxRatio is the largest ratio of decompressed to compressed size: two bits can produce 258 bytes.
	deflateMaxRatio = 1032
	// inflateSlack is the number of bytes after the output that one step may overwrite: the longest match, rounded up.
	inflateSlack = 288

	maxCodeBits = 15
	tableBits   = 11 // longer codes are rare, and are not in the table
	tableMask   = 1<<tableBits - 1

	literalSymbols  = 286
	distanceSymbols = 30
	endOfBlock      = 256
)

// plainGzipHeader is the beginning of a member that has no optional fields.
var plainGzipHeader = []byte{0x1f, 0x8b, 8, 0}

// A symbol is a decoded Huffman code. The symbol 0 means that the code is not in the table.
//
//	16 bits value | 4 bits kind | 4 bits length of the code | 8 bits length of the code and its extra bits
type symbol uint32

const (
	isLiteral symbol = 1 << (12 + iota)
	isNumber         // a length or a distance; the extra bits are added to the value
	isEnd
)

// number returns a length or distance. The stream's bits begin with the symbol's code.
func (s symbol) number(stream uint64) int {
	return int(s>>16) + int(stream&(1<<(s&63)-1)>>(s>>8&15))
}

// The alphabets of RFC 1951, without the lengths of their codes. Reserved symbols have no kind.
var literalAlphabet, distanceAlphabet = func() (literals [288]symbol, distances [32]symbol) {
	for i := range symbol(endOfBlock) {
		literals[i] = i<<16 | isLiteral
	}
	literals[endOfBlock], literals[literalSymbols-1] = isEnd, 258<<16|isNumber
	for i, base := 0, symbol(3); i < 28; i++ {
		extra := symbol(max(i/4-1, 0))
		literals[endOfBlock+1+i] = base<<16 | isNumber | extra
		base += 1 << extra
	}
	for i, base := 0, symbol(1); i < distanceSymbols; i++ {
		extra := symbol(max(i/2-1, 0))
		distances[i] = base<<16 | isNumber | extra
		base += 1 << extra
	}
	return literals, distances
}()

// huffman is a canonical Huffman code.
type huffman struct {
	table  [1 << tableBits]symbol // by the next bits of the stream
	counts [maxCodeBits + 1]int   // codes by length
	sorted [288]symbol            // in the order of their codes
}

// build makes the code that has the given lengths. Like zlib, it refuses a code that is not complete, unless it has no
// symbol, or one symbol of one bit.
func (h *huffman) build(lengths []byte, alphabet []symbol) bool {
	clear(h.counts[:])
	for _, n := range lengths {
		h.counts[n]++
	}
	var next [maxCodeBits + 1]int
	used, unused := 0, 1<<maxCodeBits
	for n := 1; n <= maxCodeBits; n++ {
		next[n] = used
		used, unused = used+h.counts[n], unused-h.counts[n]<<(maxCodeBits-n)
	}
	if unused != 0 && (used > 1 || used != h.counts[1]) {
		return false
	}
	for i, n := range lengths {
		if n > 0 {
			h.sorted[next[n]] = alphabet[i] + symbol(n)<<8 + symbol(n)
			next[n]++
		}
	}
	h.table[0] = 0
	rest, code := h.sorted[:], uint16(0)
	for n := 1; n <= tableBits; n++ {
		copy(h.table[1<<(n-1):], h.table[:1<<(n-1)]) // the shorter codes do not depend on the new bit
		for _, s := range rest[:h.counts[n]] {
			h.table[bits.Reverse16(code)>>(16-n)] = s
			code++
		}
		rest, code = rest[h.counts[n]:], code<<1
	}
	return true
}

// search decodes a code of any length, one bit at a time. It returns 0 if no symbol has this code.
func (h *huffman) search(stream uint64) symbol {
	index, code := 0, 0 // code is counted from the first code of the present length
	for _, count := range h.counts[1:] {
		if code = code<<1 | int(stream&1); code < count {
			return h.sorted[index+code]
		}
		index, code, stream = index+count, code-count, stream>>1
	}
	return 0
}

// blockCodes are the codes of one block.
type blockCodes struct{ literals, distances huffman }

var fixedCodes = sync.OnceValue(func() *blockCodes {
	c, run := new(blockCodes), func(length byte, n int) []byte { return bytes.Repeat([]byte{length}, n) }
	c.literals.build(slices.Concat(run(8, 144), run(9, 112), run(7, 24), run(8, 8)), literalAlphabet[:])
	c.distances.build(run(5, 32), distanceAlphabet[:])
	return c
})

// inflater decodes a deflate stream (RFC 1951).
type inflater struct {
	src     []byte // the stream and the trailer; so 8 bytes can be loaded at each position of the stream
	at      int    // position in src, in bits
	out     []byte // has inflateSlack bytes more than the expected output
	written int
	codes   blockCodes
}

var inflaters = sync.Pool{New: func() any { return new(inflater) }}

// inflateMember appends the content of src to dst. It returns false unless src is one valid member without optional
// fields, whose content has at most `limit` bytes and fits into a pooled buffer.
func inflateMember(dst, src []byte, limit int64) ([]byte, bool) {
	if len(src) <= gzipHeaderSize+gzipTrailerSize || !bytes.HasPrefix(src, plainGzipHeader) {
		return dst, false
	}
	trailer := src[len(src)-gzipTrailerSize:]
	claimed := int64(binary.LittleEndian.Uint32(trailer[4:]))
	if claimed > min(limit, keptScratch-inflateSlack, deflateMaxRatio*int64(len(src))) {
		return dst, false
	}
	size := int(claimed)
	dst = slices.Grow(dst, size+inflateSlack)
	f := inflaters.Get().(*inflater)
	f.src, f.at, f.out, f.written = src[gzipHeaderSize:], 0, dst[len(dst):][:size+inflateSlack], 0
	ok := f.blocks() && f.written == size && (f.at+7)/8 == f.end() && crc32.ChecksumIEEE(f.out[:size]) == binary.LittleEndian.Uint32(trailer)
	f.src, f.out = nil, nil // so that the pool does not keep the caller's memory
	inflaters.Put(f)
	if !ok {
		return dst, false
	}
	return dst[:len(dst)+size], true
}

// end returns the size of the stream in bytes.
func (f *inflater) end() int { return len(f.src) - gzipTrailerSize }

// peek returns at least 57 bits. Bits after the end of the stream are arbitrary; inflateMember notices if they were used.
func (f *inflater) peek() uint64 {
	return binary.LittleEndian.Uint64(f.src[min(f.at>>3, f.end()):]) >> (f.at & 7)
}

func (f *inflater) take(n int) int {
	v := f.peek() & (1<<n - 1)
	f.at += n
	return int(v)
}

func (f *inflater) blocks() bool {
	const stored, fixed, dynamic = 0, 1, 2
	for f.at>>3 < f.end() {
		last, ok := f.take(1) == 1, false
		switch f.take(2) {
		case stored:
			ok = f.storedBlock()
		case fixed:
			ok = f.symbols(fixedCodes())
		case dynamic:
			ok = f.readCodes() && f.symbols(&f.codes)
		}
		if last || !ok {
			return ok
		}
	}
	return false
}

func (f *inflater) storedBlock() bool {
	f.at = (f.at + 7) &^ 7
	size := f.take(16)
	if f.take(16) != size^0xffff || size > f.end()-f.at>>3 || size > len(f.out)-f.written {
		return false
	}
	f.written += copy(f.out[f.written:], f.src[f.at>>3:][:size])
	f.at += 8 * size
	return true
}

var codeLengthOrder = [...]byte{16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15}

// readCodes reads the header of a dynamic block. The lengths of its codes are themselves encoded with a code.
func (f *inflater) readCodes() bool {
	literals, distances := f.take(5)+257, f.take(5)+1
	var buf [literalSymbols + distanceSymbols]byte
	for _, i := range codeLengthOrder[:f.take(4)+4] {
		buf[i] = byte(f.take(3))
	}
	h := &f.codes.distances // free until the lengths are read
	if literals > literalSymbols || distances > distanceSymbols || !h.build(buf[:len(codeLengthOrder)], literalAlphabet[:]) || h.table[tableMask] == 0 {
		return false
	}
	lengths := buf[:literals+distances]
	for i := 0; i < len(lengths); {
		s := h.table[f.peek()&tableMask]
		f.at += int(s & 63)
		length, repeat := byte(s>>16), 1
		switch {
		case length < 16:
		case length == 17:
			length, repeat = 0, 3+f.take(3)
		case length == 18:
			length, repeat = 0, 11+f.take(7)
		case i == 0:
			return false
		default:
			length, repeat = lengths[i-1], 3+f.take(2)
		}
		if repeat > len(lengths)-i {
			return false
		}
		for ; repeat > 0; repeat, i = repeat-1, i+1 {
			lengths[i] = length
		}
	}
	return f.codes.literals.build(lengths[:literals], literalAlphabet[:]) && h.build(lengths[literals:], distanceAlphabet[:])
}

// symbols decodes the rest of a block. One load has enough bits for a match (48), or for four literals from the table.
func (f *inflater) symbols(c *blockCodes) bool {
	out, w, at := f.out, f.written, f.at
	for w <= len(out)-inflateSlack && at>>3 <= len(f.src)-8 {
		stream := binary.LittleEndian.Uint64(f.src[at>>3:]) >> (at & 7)
		s := c.literals.table[stream&tableMask]
		if s&isLiteral != 0 {
			for full := at + 57 - tableBits; s&isLiteral != 0; s = c.literals.table[stream&tableMask] {
				out[w] = byte(s >> 16)
				w, at, stream = w+1, at+int(s&63), stream>>(s&63)
				if at > full {
					break
				}
			}
			continue
		}
		if s&isNumber == 0 {
			if s = c.literals.search(stream); s&isLiteral != 0 {
				out[w] = byte(s >> 16)
				w, at = w+1, at+int(s&63)
				continue
			}
			if s&isNumber == 0 {
				f.written, f.at = w, at+int(s&63)
				return s&isEnd != 0
			}
		}
		end := w + s.number(stream)
		at, stream = at+int(s&63), stream>>(s&63)
		if s = c.distances.table[stream&tableMask]; s&isNumber == 0 {
			if s = c.distances.search(stream); s&isNumber == 0 {
				return false
			}
		}
		from := w - s.number(stream)
		at += int(s & 63)
		switch {
		case from < 0:
			return false
		case end-w <= min(w-from, 32):
			copy32(out, w, from)
		default:
			repeatBytes(out[from:end], w-from)
		}
		w = end
	}
	return false
}

package filter

import (
	"encoding/binary"
	"math/bits"
)

// containsFold reports whether data contains a text of lower-case ASCII in any case. It compares the text's first, middle and last
// byte at eight positions at a time, and the rest only where these agree.
func containsFold(data, lower []byte) bool {
	const ones, highs, caseBits = 0x0101010101010101, 0x8080808080808080, 0x2020202020202020
	last, middle := len(lower)-1, len(lower)/2
	repeated := func(b byte) uint64 { return uint64(b)*ones | caseBits }
	wantFirst, wantMiddle, wantLast := repeated(lower[0]), repeated(lower[middle]), repeated(lower[last])
	for ; len(data) >= last+8; data = data[8:] {
		differences := ((binary.LittleEndian.Uint64(data) | caseBits) ^ wantFirst) |
			((binary.LittleEndian.Uint64(data[middle:]) | caseBits) ^ wantMiddle) |
			((binary.LittleEndian.Uint64(data[last:]) | caseBits) ^ wantLast)
		for zeros := (differences - ones) &^ differences & highs; zeros != 0; zeros &= zeros - 1 {
			if hasPrefixFold(data[bits.TrailingZeros64(zeros)/8:], lower) {
				return true
			}
		}
	}
	for ; len(data) > last; data = data[1:] {
		if hasPrefixFold(data, lower) {
			return true
		}
	}
	return false
}

func hasPrefixFold(data, lower []byte) bool {
	for i, want := range lower {
		if b := data[i]; b != want && (b < 'A' || b > 'Z' || b+'a'-'A' != want) {
			return false
		}
	}
	return true
}

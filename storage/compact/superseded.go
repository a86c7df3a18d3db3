package compact

import "github.com/gregorbroker/gregor/protocol/ids"

// maxSupersededSpan is a number of offsets. It limits the bits to 8 MiB.
const maxSupersededSpan = 1 << 26

// superseded marks the offsets whose keys have a newer record. So the second pass over the dirty segments needs no
// hashes, and does not decompress a batch that loses all records.
type superseded struct {
	first ids.Offset
	span  ids.Offset // other offsets than [first, first+span) need the key map
	bits  []uint64
}

func (s *superseded) covers(off ids.Offset) bool { return off >= s.first && off-s.first < s.span }

func (s *superseded) add(off ids.Offset) {
	if !s.covers(off) {
		return
	}
	i := int(off - s.first)
	for i>>6 >= len(s.bits) {
		s.bits = append(s.bits, 0)
	}
	s.bits[i>>6] |= 1 << (i & 63)
}

func (s *superseded) has(off ids.Offset) bool {
	i := int(off - s.first)
	return s.covers(off) && i>>6 < len(s.bits) && s.bits[i>>6]&(1<<(i&63)) != 0
}

// hasAll reports whether the offsets [first, last] are all marked.
func (s *superseded) hasAll(first, last ids.Offset) bool {
	for first < last && s.has(first) {
		first++
	}
	return first == last && s.has(last)
}

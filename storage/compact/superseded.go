package compact

import (
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// maxSupersededSpan is a number of offsets. It limits the bits to 8 MiB.
const maxSupersededSpan = 1 << 26

// superseded marks the offsets whose keys have a newer record. So the second pass over the dirty segments needs no
// hashes, and does not decompress a batch that loses all records.
type superseded struct {
	first ids.Offset
	span  ids.Offset // offsets outside [first, first+span) need the key map
	bits  batch.Selection
}

func (s *superseded) covers(off ids.Offset) bool { return off >= s.first && off-s.first < s.span }

func (s *superseded) add(off ids.Offset) {
	if s.covers(off) {
		s.bits.Add(int32(off - s.first))
	}
}

func (s *superseded) has(off ids.Offset) bool { return s.covers(off) && s.bits.Has(int32(off-s.first)) }

// hasAll reports whether the offsets [first, last] are all marked.
func (s *superseded) hasAll(first, last ids.Offset) bool {
	for first < last && s.has(first) {
		first++
	}
	return first == last && s.has(last)
}

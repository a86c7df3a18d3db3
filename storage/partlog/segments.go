package partlog

import (
	"sort"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
)

// segments are those of a log, ordered by base offset. The last one is active. There are none until the first append.
type segments []*segment.Segment

// active returns nil if there is no segment.
func (all segments) active() *segment.Segment {
	if len(all) == 0 {
		return nil
	}
	return all[len(all)-1]
}

// floor returns the index of the segment that may contain the given offset. It returns -1 if all
// segments begin after this offset.
func (all segments) floor(off ids.Offset) int {
	return sort.Search(len(all), func(i int) bool { return all[i].Base > off }) - 1
}

func (all segments) contains(s *segment.Segment) bool {
	i := all.floor(s.Base)
	return i >= 0 && all[i] == s
}

// sizeOf returns the size of a segment that is active or was read before, which cannot fail.
func sizeOf(s *segment.Segment) int64 {
	n, _ := s.Size()
	return n
}

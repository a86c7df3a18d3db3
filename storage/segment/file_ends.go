package segment

import (
	"math"
	"os"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// endEntries is the number of entries that are read from the end of an index. Many batches may share a timestamp, so
// the last time entry may be older than the last offset entry.
const endEntries = 256

// readMaxFromEnds finds the largest timestamp in the usual case, in which it is near the end of the segment. It makes
// the checks of a TailScan and of VerifyNewest, but does not load the indexes, which have up to 5 MiB per GiB of records.
//
// After any error or mismatch the timestamp stays unknown. The TailScan then meets the same problem, and handles it.
func (s *Segment) readMaxFromEnds() {
	size, err := s.Size()
	if err != nil {
		return
	}
	times := TimeIndex(s.dir.readIndexEnd(s.Base, TimeSuffix, timeEntry))
	last, some := times.Last(s.Base)
	if !some || times.valid(s.Base, math.MaxInt64) != len(times) {
		return
	}
	index := OffsetIndex(s.dir.readIndexEnd(s.Base, IndexSuffix, offsetEntry))
	from, found := index.ByOffset(s.Base, last.Offset)
	if !found || index.valid(s.Base, size, math.MaxInt64) != len(index) || size-from.Position > shortRead {
		return
	}
	f, err := s.Log()
	if err != nil || !last.isNewest(f, from.Position, size) {
		return
	}
	batches := Extent{File: f, Base: s.Base, Next: math.MaxInt64, Size: size}
	if batches.VerifyFrom(from.Position, size) == nil {
		s.max, s.newestVerified = last, true
	}
}

// readIndexEnd returns the last entries of an index file. It returns nil if the file is unreadable or ends within an entry.
func (d *Dir) readIndexEnd(base ids.Offset, suffix string, entryBytes int64) []byte {
	f, err := d.FS.OpenFile(d.name(base, suffix), os.O_RDONLY)
	if err != nil {
		return nil
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil || size%entryBytes != 0 {
		return nil
	}
	end := make([]byte, min(size, endEntries*entryBytes))
	if _, err := f.ReadAt(end, size-int64(len(end))); err != nil {
		return nil
	}
	return end
}

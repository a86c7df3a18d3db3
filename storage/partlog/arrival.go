package partlog

import (
	"cmp"
	"math"
	"time"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
)

// The arrival of a segment is the time, in ms, by which the partition had all its records. Producers choose the timestamps,
// so a record may be older than the retention when it arrives.
//
// The modification time of the log file is the arrival. A copy of the directory may reset that time, so the list of segments
// stores it too, when the segment is sealed or its log is saved. The earlier of the two counts. Code that copies or rewrites
// old records passes their arrival on, so that they are not kept for another retention time. If that fails, the arrival is too
// late, which deletes nothing.

// unknownArrival lets a segment expire by its timestamps.
const unknownArrival = 0

// arrivalOf returns the arrival of a segment. Callers hold mu, which may be released.
func (l *Log) arrivalOf(s *segment.Segment, cfg *Config, now int64) (int64, error) {
	if ageless, err := l.hasNoAge(s, cfg); ageless || err != nil {
		return unknownArrival, err
	}
	written, err := s.Arrival()
	if written-now > cfg.RetentionMs { // one wrong clock would keep all later segments too
		return unknownArrival, err
	}
	return written, err
}

// SegmentArrival returns the arrival of the segment with a base offset. The error is ErrChanged if the log no longer has
// the segment.
func (l *Log) SegmentArrival(base ids.Offset) (int64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := l.segs.floor(base)
	if i < 0 || l.segs[i].Base != base {
		return 0, ErrChanged
	}
	return l.arrivalOf(l.segs[i], l.config.Load(), l.env.Clock())
}

// ArrivalAt returns the arrival of the segment that contains an offset, or math.MaxInt64 if it cannot be read.
func (l *Log) ArrivalAt(offset ids.Offset) int64 {
	l.mu.Lock()
	path, stored := "", int64(math.MaxInt64)
	if i := l.segs.floor(offset); i >= 0 {
		path = l.segs[i].Path()
		stored = cmp.Or(l.segs[i].StoredArrival(), stored)
	}
	l.mu.Unlock()
	if path == "" {
		return math.MaxInt64
	}
	file, err := l.dir.FS.Stat(path)
	if err != nil {
		return math.MaxInt64
	}
	return min(file.ModTime.UnixMilli(), stored)
}

// SetArrival records that the records from an offset on, which were just copied from another log, have arrived at an
// earlier time. The caller must prevent appends meanwhile.
func (l *Log) SetArrival(from ids.Offset, arrival int64) {
	if arrival <= unknownArrival || arrival >= l.env.Clock() {
		return
	}
	var paths []string
	l.mu.Lock()
	first := max(l.segs.floor(from), 0)
	for _, s := range l.segs[first:] {
		paths = append(paths, s.Path())
		s.StoreArrival(arrival)
	}
	l.appendToList(first, len(l.segs)-1)
	l.mu.Unlock()
	for _, path := range paths {
		_ = l.dir.FS.SetModTime(path, time.UnixMilli(arrival)) // only the owner of a file may do this
	}
}

// storeArrival prepares the entry of a segment in the list. Callers hold mu.
func storeArrival(s *segment.Segment) {
	if s.StoredArrival() != 0 {
		return
	}
	if ms, err := s.ModTime(); err == nil {
		s.StoreArrival(ms)
	}
}

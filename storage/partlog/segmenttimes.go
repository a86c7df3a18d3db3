package partlog

import (
	"errors"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
)

// segmentVisitor is called with mu, a segment, its largest timestamp and its end offset. If it releases mu, it may return
// ErrChanged, and is then called again for the same offsets.
type segmentVisitor func(s *segment.Segment, largest segment.TimestampOffset, end ids.Offset) (done bool, err error)

// eachSegment calls f for the segments that have records at or after the log's start, in order, until
// f returns true. The first search in a log reads an index of every segment, and there may be
// thousands of segments. So eachSegment releases the log's lock after each of those reads, and appends do not
// have to wait long. If segments are replaced in the meantime, f may see some records twice.
func (l *Log) eachSegment(f segmentVisitor) error {
	from := ids.Offset(0)
	for {
		next, done, err := l.visitSegments(from, f)
		if errors.Is(err, ErrChanged) {
			done, err = false, nil
		}
		if done || err != nil {
			return err
		}
		from = next
	}
}

// visitSegments calls f for the segment that contains the given offset, and for the next ones while their largest timestamps
// are known. It returns the offset at which to continue, or done=true if f has returned true or has seen the last segment.
func (l *Log) visitSegments(from ids.Offset, f segmentVisitor) (next ids.Offset, done bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return from, true, ErrClosed
	}
	if len(l.segs) == 0 {
		return from, true, nil
	}
	l.markUsed()
	i := max(l.segs.floor(max(from, l.start)), 0)
	if s := l.segs[i]; !s.KnowsMaxTimestamp() {
		if _, err := l.maxTimestampOf(s); err != nil {
			return from, true, err
		}
		i = l.segs.floor(s.Base)
	}
	for {
		s, end, isLast := l.segs[i], l.end, i+1 == len(l.segs)
		if !isLast {
			end = l.segs[i+1].Base
		}
		if done, err := f(s, s.KnownMaxTimestamp(), end); done || err != nil || isLast {
			return from, true, err
		}
		from = end
		i++
		mayContinue := i < len(l.segs) && l.segs[i].Base == end && l.segs[i].KnowsMaxTimestamp()
		if !mayContinue {
			return from, false, nil
		}
	}
}

// maxTimestampOf returns the largest timestamp of a segment. Callers hold mu, which is released if that needs the disk.
// If the segment has left the log meanwhile, the error is ErrChanged or ErrClosed.
func (l *Log) maxTimestampOf(s *segment.Segment) (largest segment.TimestampOffset, err error) {
	interval := l.config.Load().IndexIntervalBytes
	if !s.KnowsMaxTimestamp() && !s.FilesToLoad(segment.IndexSuffix, segment.TimeSuffix).Cached() {
		if err := l.unlockedFor(s, s.Prefetcher(interval).MaxTimestamp); err != nil {
			return largest, err
		}
	}
	wasLoaded := s.Loaded()
	scan, err := s.BeginTailScan(interval)
	isLong := scan != nil && scan.IsLong()
	if isLong {
		l.unloadAgain(s, wasLoaded)
		if err := l.unlockedFor(s, scan.Run); err != nil {
			return largest, err
		}
		wasLoaded = s.Loaded()
	} else if scan != nil {
		scan.Run()
	}
	defer l.unloadAgain(s, wasLoaded)
	if scan != nil {
		err = s.EndTailScan(scan)
	}
	if err != nil {
		return largest, err
	}
	if _, distant := s.DistantMax(); isLong && distant {
		i := l.segs.floor(s.Base)
		l.appendToList(i, i+1)
	}
	return s.MaxTimestamp(interval)
}

// unlockedFor releases mu during a read of a segment. It returns ErrClosed or ErrChanged if the segment has left the log meanwhile.
func (l *Log) unlockedFor(s *segment.Segment, read func()) error {
	l.mu.Unlock()
	read()
	l.mu.Lock()
	if l.closed {
		return ErrClosed
	}
	if !l.segs.contains(s) {
		return ErrChanged
	}
	return nil
}

// unloadAgain unloads a segment that was loaded only to read its timestamps. Without this, a search
// would leave a file open for every segment, and in an idle log nothing would close these files.
// Callers hold mu.
func (l *Log) unloadAgain(s *segment.Segment, wasLoaded bool) {
	switch {
	case wasLoaded:
	case s.HasUnsavedIndexes():
		l.markUsed() // so that a later Tick saves the rebuilt index and unloads the segment
	default:
		s.Unload()
	}
}

package partlog

import (
	"errors"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
)

// ScrubPoint is a position in a log at which Scrub continues. The zero value is the
// beginning.
type ScrubPoint struct {
	base ids.Offset
	pos  int64
}

// Scrub verifies about budget bytes of one sealed segment, also batches that were verified before.
// Damaged batches are reported, and later reads of them fail.
//
// Scrub returns the point at which to continue and the number of bytes that it has read. It returns
// more=false at the end of the sealed segments. The error is an I/O error, which has stopped the log.
// Scrub keeps no file open and no index in memory.
func (l *Log) Scrub(at ScrubPoint, budget int64) (next ScrubPoint, read int64, more bool, err error) {
	s, x, err := l.segmentToScrub(&at)
	if s == nil || err != nil {
		return at, 0, false, err
	}
	defer x.File.Release()
	x.File = l.dir.sequential(x.File, x.Size)
	end, err := x.VerifyUpTo(at.pos, min(at.pos+budget, x.Size))
	read = end - at.pos
	if l.rebuildEpochs(err) {
		return at, read, true, nil
	}
	if err != nil {
		if end, err = l.reportScrubbed(s, err); err != nil {
			return at, read, false, err
		}
	}
	if end >= x.Size {
		n, err := l.scrubTxns(s)
		if read += n; err != nil {
			return at, read, false, err
		}
		return ScrubPoint{x.Next, 0}, read, true, nil
	}
	return ScrubPoint{at.base, end}, read, true, nil
}

// segmentToScrub returns the sealed segment at or after the point, or nil.
func (l *Log) segmentToScrub(at *ScrubPoint) (*segment.Segment, segment.Extent, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || l.failed != nil {
		return nil, segment.Extent{}, nil
	}
	for i := 0; i+1 < len(l.segs); i++ {
		s := l.segs[i]
		if s.Base < at.base {
			continue
		}
		if s.Base > at.base {
			*at = ScrubPoint{base: s.Base}
		}
		x, err := s.Extent(l.segs[i+1].Base)
		if err != nil {
			err = l.diskErr("scrub", err)
		}
		x.Epochs = *l.epochs
		return s, x, err
	}
	return nil, segment.Extent{}, nil
}

// reportScrubbed reports a damaged batch and returns the position at which to continue. This is the
// position of the next index entry, because the size of the damaged batch may be wrong.
func (l *Log) reportScrubbed(s *segment.Segment, err error) (pos int64, _ error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	d := new(segment.CorruptError)
	if !errors.As(err, &d) {
		return 0, l.diskErr("scrub", err)
	}
	if l.closed || l.failed != nil {
		return 0, l.failed
	}
	l.defects.addDamage(s, d)
	cold := !s.Loaded()
	x, err := s.Index(l.config.Load().IndexIntervalBytes)
	if cold {
		defer s.Unload()
	}
	if err != nil {
		return 0, l.diskErr("scrub", err)
	}
	return x.NextPosition(s.Base, d.Pos, sizeOf(s)), nil
}

// scrubTxns compares the transaction index of a segment with its batches. It does nothing if the log
// has no producer state at the end of the segment.
func (l *Log) scrubTxns(s *segment.Segment) (read int64, err error) {
	l.mu.Lock()
	cold := !s.Loaded()
	st, err := l.producers.stateBefore(l.nextBase(s))
	l.mu.Unlock()
	if err != nil || st.Empty() {
		return 0, err
	}
	if read, err = l.checkTxnIndex(s); err != nil {
		err = l.readFailed("scrub", err)
	}
	if cold {
		l.mu.Lock()
		defer l.mu.Unlock()
		s.Unload()
	}
	return read, err
}

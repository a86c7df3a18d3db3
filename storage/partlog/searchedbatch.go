package partlog

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
)

// searchTurns lets one search by time run in each log, because a search holds a batch while it waits for a slot.
var searchTurns = fair.NewPerKey[*Log](func() *fair.Turns { return fair.NewTurns(1) })

// timeSearch is the search by time that has the turn of its log.
type timeSearch struct {
	log   *Log
	turns *fair.Turns
}

// beginTimeSearch waits for the other searches in the log. Callers hold no lock, and must call end.
func beginTimeSearch(l *Log) timeSearch {
	q := timeSearch{l, searchTurns.Join(l)}
	q.turns.Take(context.Background(), nil)
	return q
}

func (q timeSearch) end() {
	q.turns.Release()
	searchTurns.Leave(q.log)
}

// batchFinder is a method of segment.Search with its arguments.
type batchFinder func(*segment.Search) (segment.Match, bool, error)

// searchSegment returns the batch that `find` selects, or nil. Callers hold mu, which is released during the reads. The error
// is ErrChanged if the segment was removed or truncated meanwhile.
func (q timeSearch) searchSegment(s *segment.Segment, find batchFinder) (*searchedBatch, error) {
	b, err := q.trySearch(s, find, s.HasSmallIndexes())
	if err == segment.ErrNeedsIndexes {
		b, err = q.trySearch(s, find, true)
	}
	if indexMayBeWrong(err) && q.log.reindexLocked(s) {
		b, err = q.trySearch(s, find, true)
	}
	return b, err
}

func (q timeSearch) trySearch(s *segment.Segment, find batchFinder, loadsIndexes bool) (b *searchedBatch, err error) {
	l := q.log
	if err := l.loadForSearch(s, loadsIndexes); err != nil {
		return nil, err
	}
	search, err := s.BeginSearch(l.nextBase(s), *l.epochs)
	if err != nil {
		return nil, err
	}
	defer search.Close()
	start, truncations := l.start, l.truncations
	var doubt error
	left := l.unlockedFor(s, func() {
		m, ok, findErr := find(search)
		if err = findErr; ok {
			doubt = search.Verify(&m)
			b, err = readSearchedBatch(search.File(), &m.Header, m.Pos, start)
		}
	})
	switch {
	case left != nil:
		return nil, left
	case l.truncations != truncations:
		return nil, ErrChanged
	case err == nil && doubt != nil: // the cause may be a neighbour of the batch, or the leader-epoch history
		err = l.verifyLocked(s, b.pos, b.pos+int64(b.header.Size))
	}
	if err != nil {
		return nil, err
	}
	return b, nil
}

// loadForSearch opens a segment until a Tick finds it unused, as a read does. Callers hold mu, see searchSegment.
func (l *Log) loadForSearch(s *segment.Segment, loadsIndexes bool) error {
	files := s.FilesToLoad()
	if loadsIndexes {
		files = s.FilesToLoad(segment.IndexSuffix, segment.TimeSuffix)
	}
	if !files.Cached() {
		if err := l.unlockedFor(s, files.Prefetch); err != nil {
			return err
		}
	}
	s.UsedSinceTick = true
	l.markUsed()
	if loadsIndexes {
		return s.LoadIndexes(l.config.Load().IndexIntervalBytes)
	}
	return nil
}

// searchedBatch is the copy of a stored batch, which a search by time decompresses without the log's lock.
type searchedBatch struct {
	header segment.Header
	stored *[]byte // from searchBuffers
	path   string
	pos    int64
	start  ids.Offset // of the log
}

var searchBuffers = sync.Pool{New: func() any { return new([]byte) }}

func readSearchedBatch(f *segment.File, h *segment.Header, pos int64, start ids.Offset) (*searchedBatch, error) {
	b := &searchedBatch{header: *h, stored: searchBuffers.Get().(*[]byte), path: f.Name(), pos: pos, start: start}
	*b.stored = slices.Grow((*b.stored)[:0], h.Size)[:h.Size]
	if _, err := f.ReadAt(*b.stored, pos); err != nil {
		return nil, err
	}
	return b, nil
}

// search returns the first record whose timestamp is at least ts.
func (b *searchedBatch) search(slots *batch.Slots, ts int64) (found TimestampOffset, ok bool, err error) {
	err = b.each(slots, func(r *batch.Record) bool {
		if ok = r.Timestamp >= ts; ok {
			found = TimestampOffset{Timestamp: r.Timestamp, Offset: r.Offset, LeaderEpoch: b.header.Epoch}
		}
		return !ok
	})
	return found, ok, err
}

// each calls a function for the records from the log's start on, until it returns false. Large records are cut.
// It releases the batch's bytes, so it can be called only once.
func (b *searchedBatch) each(slots *batch.Slots, visit func(*batch.Record) bool) error {
	defer searchBuffers.Put(b.stored)
	it := slots.Scanner(nil)
	defer it.Release()
	_, v, err := new(segment.Decoder).Next(*b.stored)
	if err == nil {
		err = it.Reset(v)
	}
	if err == nil {
		for r := new(batch.Record); it.Next(r) && (r.Offset < b.start || visit(r)); {
		}
		err = it.Err()
	}
	if err == nil || errors.Is(err, batch.ErrTooLarge) { // a lack of memory is no damage
		return err
	}
	return &segment.CorruptError{Path: b.path, Pos: b.pos, Reason: err.Error()}
}

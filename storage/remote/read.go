package remote

import (
	"bytes"
	"slices"
	"sort"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

// remoteLog is the part of a replica's log that only remote storage has.
type remoteLog struct {
	pieces []catalog.Piece
	end    ids.Offset // the start of the local log
}

// locate returns the index of the first piece with offsets at or after `offset`, and the first of these offsets.
func (l remoteLog) locate(offset ids.Offset) (i int, first ids.Offset, ok bool) {
	return l.locateFrom(sort.Search(len(l.pieces), func(i int) bool { return l.pieces[i].To > offset }), offset)
}

// after is locate for the end of piece i.
func (l remoteLog) after(i int) (next int, first ids.Offset, ok bool) {
	return l.locateFrom(i+1, l.pieces[i].To)
}

func (l remoteLog) locateFrom(i int, offset ids.Offset) (_ int, first ids.Offset, ok bool) {
	for ; i < len(l.pieces); i++ {
		p := l.pieces[i]
		if first = max(offset, p.From, p.Start); first >= l.end {
			break
		}
		if p.Size > 0 && first < p.To {
			return i, first, true
		}
	}
	return 0, l.end, false
}

// limit returns the offset at which reading from piece i ends.
func (l remoteLog) limit(i int) ids.Offset { return min(l.pieces[i].To, l.end) }

// gapAfter reports whether neither tier has the offset after piece i.
func (l remoteLog) gapAfter(i int) bool {
	return l.pieces[i].To < l.end && (i+1 == len(l.pieces) || l.pieces[i+1].From > l.pieces[i].To)
}

// Read returns batches of a replica's remote log, whose pieces are ordered, do not overlap, and must not be changed. It
// never waits for the store. If the first batch exceeds MaxBytes and MinOneBatch is false, Bytes is empty and End is From.
// Damage in the store is an error that wraps partlog.ErrCorrupt.
func (s *Storage) Read(pieces []catalog.Piece, o ReadOptions) (Batches, error) {
	if o.MaxBytes <= 0 && !o.MinOneBatch {
		return Batches{End: o.From}, nil
	}
	s.mu.Lock()
	b, owner, err := s.read(remoteLog{pieces, o.LocalStart}, o)
	lent := owner != nil && s.lend(owner)
	s.mu.Unlock()
	switch {
	case lent:
		b.Release = func() { s.takeBack(owner) }
	case owner != nil:
		b.Bytes = bytes.Clone(b.Bytes)
		s.release(owner)
	}
	return b, err
}

// lend lets a response use a pinned entry. A response pins a whole block until a client has received it. So responses
// get copies once they hold half of the cache; otherwise slow clients would stop all other readers.
func (s *Storage) lend(e *entry) bool {
	c := &s.cache
	if e.loans == 0 {
		if c.lent+e.size > c.eighths(4) {
			return false
		}
		c.lent += e.size
	}
	e.loans++
	return true
}

func (s *Storage) takeBack(e *entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e.loans--; e.loans == 0 {
		s.cache.lent -= e.size
	}
	s.unpin(e)
}

// read also returns the pinned entry that has the bytes. Callers hold mu.
func (s *Storage) read(log remoteLog, o ReadOptions) (Batches, *entry, error) {
	if s.closed {
		return Batches{}, nil, ErrClosed
	}
	var gaps []gap
	for offset := o.From; ; {
		i, first, ok := log.locate(offset)
		if !ok {
			return Batches{End: log.end}, nil, nil
		}
		p := log.pieces[i]
		g := gap{p.ID, first, log.limit(i)}
		if r := s.cache.findRun(p.ID, first); r != nil {
			if at := r.find(first); r.hasBatch(at, g.to) {
				return s.serve(log, i, r, at, o)
			}
		} else if !slices.ContainsFunc(s.streams[p.Partition], g.knownTo) {
			b, err := s.streamMissing(p.Partition, log, o.From, first).awaitRun(o, gaps)
			return b, nil, err
		}
		gaps, offset = append(gaps, g), p.To
	}
}

// gap is the end of a piece that has no batch. A stream remembers the gaps before the run that it waits for, because
// the cache may have no room for both that run and the runs that show the gaps.
type gap struct {
	segment  ids.UUID
	from, to ids.Offset
}

func (g gap) knownTo(st *stream) bool { return slices.Contains(st.gaps, g) }

// serve returns the batches from a position in a run of piece i.
func (s *Storage) serve(log remoteLog, i int, r *run, at int, o ReadOptions) (b Batches, owner *entry, err error) {
	maxBytes := o.MaxBytes
	if o.MinOneBatch {
		maxBytes = max(maxBytes, len(r.batchAt(at)))
	}
	s.cache.pin(r.owner) // the stream's work may displace entries
	st := s.streamReading(log.pieces[i].Partition, log, o.From)
	if b.Bytes, b.End = r.take(at, log.limit(i), maxBytes); len(b.Bytes) == 0 {
		s.unpin(r.owner)
		return Batches{End: o.From}, nil, nil
	}
	// Without transactional batches, a consumer has no use for aborted transactions.
	if st.wantsAborts = o.Committed && r.transactional; st.wantsAborts {
		a := st.abortsOf(i)
		if a == nil {
			b, err = st.await(o)
			s.unpin(r.owner)
			return b, nil, err
		}
		if b.End > a.unknownFrom {
			if b.Bytes, b.End = r.take(at, a.unknownFrom, maxBytes); len(b.Bytes) == 0 {
				s.unpin(r.owner)
				return Batches{}, nil, ErrEndsInGap
			}
		}
		b.Aborted, b.NeedsLocalAborts = a.overlapping(o.From, b.End, log.end)
	}
	s.hits++
	// The only reader of a partition downloads into the buffers that it has passed, because new memory costs page faults.
	// A reader that goes back gets another stream, so blocks that are wanted twice are kept from then on.
	if p := log.pieces[i]; len(s.streams[p.Partition]) == 1 {
		s.cache.removePassed(p.ID, o.From)
	}
	st.served(o.From, b.End, int64(len(b.Bytes)))
	return b, r.owner, nil
}

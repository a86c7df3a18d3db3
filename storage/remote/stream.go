package remote

import (
	"context"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
)

const (
	// maxStreams bounds the streams of a partition, and maxWakers the fetches that wait for one stream.
	maxStreams = 256
	maxWakers  = 1024
	// retryPause is how long an error is repeated before the store is asked again.
	retryPause = 200 * time.Millisecond
)

// stream follows a reader, which it recognizes by its offset. Storage.mu guards all fields.
type stream struct {
	s   *Storage
	log remoteLog // as of the latest Read

	from, end   ids.Offset // of the latest Read
	lastRead    time.Time
	consumed    int64 // the bytes of all reads that continued the previous one
	progress    int64 // `consumed` before the latest read
	sequential  bool  // the stream counts in Storage.sequential
	wantsAborts bool
	gaps        []gap

	next     ids.Offset // where the cursor continues
	nextPos  int64      // the position of `next` in the segment nextIn
	nextIn   ids.UUID   // zero if the position is unknown
	runs     []queuedRun
	ahead    map[key]*entry // pinned; see readAhead
	aborts   *entry         // pinned; of the piece that is read
	unit     int64          // the size of the blocks that the stream reads
	heldFrom time.Time      // when runs[0] became the first
	grace    time.Duration  // see sweep

	cancel context.CancelFunc // nil if the cursor's goroutine does not run
	kick   chan struct{}
	// missing means that a reader waits for the run at `next`. paused means that reading ahead has failed there.
	missing, paused bool
	wakers          []func()
	err             error
	retryAt         time.Time
	reported        bool // a Read has returned err
}

// queuedRun is a pinned run that the reader has not passed yet.
type queuedRun struct {
	*run
	to ids.Offset // where it ends in its piece
}

// streamMissing returns the stream that will make the run for the offset `first`, which a Read from `from` has reached.
func (s *Storage) streamMissing(p catalog.Partition, log remoteLog, from, first ids.Offset) *stream {
	st := s.findStream(p, log, from, func(st *stream) bool {
		_, next, _ := log.locate(st.next)
		return next == first
	})
	if st.next != first {
		st.next, st.nextIn = first, ids.UUID{}
	}
	st.from = min(st.from, from)
	return st
}

// streamReading returns the stream of a reader that has found its batches in the cache.
func (s *Storage) streamReading(p catalog.Partition, log remoteLog, from ids.Offset) *stream {
	return s.findStream(p, log, from, func(st *stream) bool { return st.from <= from && from <= st.next })
}

// findStream prefers the stream that expects the offset, because a reader may follow another one closely.
func (s *Storage) findStream(p catalog.Partition, log remoteLog, from ids.Offset, matches func(*stream) bool) (found *stream) {
	streams := s.streams[p]
	for _, st := range streams {
		if (found == nil || st.end == from && found.end != from) && matches(st) {
			found = st
		}
	}
	if found == nil {
		if len(streams) >= maxStreams {
			oldest := slices.MinFunc(streams, func(a, b *stream) int { return a.lastRead.Compare(b.lastRead) })
			oldest.stop()
			streams = slices.DeleteFunc(streams, func(st *stream) bool { return st == oldest })
		}
		found = &stream{s: s, from: from, end: from, next: from, grace: minGrace, unit: s.blockBytes}
		s.streams[p] = append(streams, found)
		s.scheduleSweep()
	}
	found.log, found.lastRead = log, time.Now()
	return found
}

// awaitRun asks for the run at `next`.
func (st *stream) awaitRun(o ReadOptions, gaps []gap) (Batches, error) {
	st.gaps = gaps
	st.dropRuns(len(st.runs))
	b, err := st.await(o)
	if err == nil {
		st.missing, st.paused = true, false
		st.drive()
		if o.From == st.end { // the reader has come back for more, so later blocks need not wait for this one
			st.continued()
			st.readAhead()
		}
	}
	return b, err
}

// await registers a reader that waits, or returns the failure of the previous attempt.
func (st *stream) await(o ReadOptions) (Batches, error) {
	if st.failed() {
		st.reported = true
		return Batches{}, st.err
	}
	if len(st.wakers) >= maxWakers {
		st.wake()
	}
	if o.Wake != nil {
		st.wakers = append(st.wakers, o.Wake)
	}
	st.s.misses++
	return Batches{End: o.From, Pending: true}, nil
}

// failed reports whether readers get st.err instead of a new attempt.
func (st *stream) failed() bool {
	if st.err != nil && st.reported && !time.Now().Before(st.retryAt) {
		st.err = nil
	}
	return st.err != nil
}

// finish wakes the readers that wait. If err is not nil, they get it.
func (st *stream) finish(err error) {
	if err != nil {
		st.err, st.retryAt, st.reported = err, time.Now().Add(retryPause), false
	}
	st.wake()
}

func (st *stream) wake() {
	if wakers := st.wakers; len(wakers) > 0 {
		st.wakers = nil
		go func() {
			for _, wake := range wakers {
				wake()
			}
		}()
	}
}

// continued records that the reader goes on after all that it has taken.
func (st *stream) continued() {
	if st.progress = st.consumed; st.progress > 0 && !st.sequential {
		st.sequential = true
		st.s.sequential++
	}
}

// served records that the reader has taken the offsets [from, end).
func (st *stream) served(from, end ids.Offset, bytes int64) {
	if from >= st.end {
		st.continued()
		st.consumed += bytes
	}
	if st.progress > 0 && !st.sequential {
		st.sequential = true
		st.s.sequential++
	}
	st.from, st.end = from, max(st.end, end)
	if end > st.next {
		// Another stream has made the run, so a reader that waits for it can go on.
		st.next, st.nextIn, st.missing, st.paused, st.err = end, ids.UUID{}, false, false, nil
		st.wake()
	}
	for len(st.runs) > 0 && st.runs[0].passedAt(end) {
		st.dropRuns(1)
	}
	st.drive()
	st.readAhead()
}

// dropRuns unpins the first n runs.
func (st *stream) dropRuns(n int) {
	for _, q := range st.runs[:n] {
		st.s.unpin(q.owner)
	}
	st.runs, st.heldFrom = slices.Delete(st.runs, 0, n), time.Now()
}

// passedAt reports whether the run has no batch for a reader at the offset.
func (q queuedRun) passedAt(offset ids.Offset) bool {
	return offset >= q.to || !q.hasBatch(q.find(offset), q.to)
}

// unread returns the bytes of the runs that the reader has not taken.
func (st *stream) unread() (bytes int64) {
	for _, q := range st.runs {
		bytes += int64(len(q.bytes))
	}
	if len(st.runs) > 0 {
		bytes -= int64(st.runs[0].find(st.end))
	}
	return bytes
}

// wantsRun reports whether the cursor should make another run.
func (st *stream) wantsRun() bool {
	if _, _, ok := st.log.locate(st.next); !ok || st.paused {
		return false
	}
	return st.missing || st.sequential && (len(st.runs) == 0 || st.unread() < min(st.window(), st.unit))
}

// drive starts the cursor's goroutine, or tells it that the stream has changed.
func (st *stream) drive() {
	if st.cancel == nil {
		if !st.wantsRun() {
			return
		}
		ctx, cancel := context.WithCancel(st.s.ctx)
		kick := make(chan struct{}, 1)
		st.cancel, st.kick = cancel, kick
		st.s.goroutines.Go(func() { st.makeRuns(ctx, kick) })
	}
	select {
	case st.kick <- struct{}{}:
	default:
	}
}

func (st *stream) makeRuns(ctx context.Context, kick <-chan struct{}) {
	s := st.s
	c := cursor{s: s}
	defer c.close()
	for ctx.Err() == nil {
		s.mu.Lock()
		log, next, wanted, drained := st.log, st.next, st.wantsRun(), len(st.runs) == 0
		if !wanted && st.missing { // the remote log has become shorter
			st.missing = false
			st.wake()
		}
		s.mu.Unlock()
		if !wanted {
			if drained {
				c.detach()
			}
			_ = s.wait(ctx, kick) // an error ends the loop
			continue
		}
		i, first, _ := log.locate(next)
		r, err := c.read(ctx, log.pieces[i].Segment, first)
		s.mu.Lock()
		// The reader may have moved on meanwhile.
		if _, now, _ := log.locate(st.next); ctx.Err() == nil && now == first {
			st.deliver(r, log.limit(i), c.m, err)
		} else if r != nil {
			s.unpin(r.owner)
		}
		s.mu.Unlock()
	}
}

// deliver takes the result of the cursor, for a piece that ends at `limit`. m may be nil.
func (st *stream) deliver(r *run, limit ids.Offset, m *manifest, err error) {
	if err != nil && !st.missing {
		st.paused = true // the reader will try again when it gets there
		return
	}
	st.missing, st.paused = false, err != nil
	st.finish(err)
	if err != nil {
		return
	}
	if m != nil {
		st.unit = max(st.s.blockBytes, m.blockAt(0, st.s.blockBytes).size())
	}
	if len(st.runs) == 0 {
		st.heldFrom = time.Now()
	}
	st.next, st.nextPos, st.nextIn = min(r.end.next, limit), r.end.pos, r.owner.key.segment
	st.runs = append(st.runs, queuedRun{r, st.next})
	st.readAhead()
}

// unpinBlocks gives up the stream's runs and the entries that it has read ahead. They remain in the cache until it needs the room.
func (st *stream) unpinBlocks() {
	st.dropRuns(len(st.runs))
	var entries []*entry
	for _, e := range st.ahead {
		entries = append(entries, e)
	}
	st.ahead = nil
	st.s.unpin(entries...)
}

// stop ends the stream's work until its next Read.
func (st *stream) stop() {
	if st.cancel != nil {
		st.cancel()
		st.cancel = nil
	}
	if st.sequential {
		st.sequential = false
		st.s.sequential--
	}
	st.next, st.nextIn, st.missing, st.paused, st.err = st.end, ids.UUID{}, false, false, nil
	st.unpinBlocks()
	if st.aborts != nil {
		st.s.unpin(st.aborts)
		st.aborts = nil
	}
	st.wake()
}

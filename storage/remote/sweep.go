package remote

import (
	"slices"
	"time"
)

const (
	sweepInterval = 250 * time.Millisecond
	// While others wait for memory, a stream keeps its entries for a grace period after its latest Read, and keeps one
	// run for at most maxGracePeriods.
	minGrace        = time.Second
	maxGrace        = 32 * time.Second
	maxGracePeriods = 5
	// A stream without reads stops after stopAfter. Streams and entries without use are removed after expireAfter.
	stopAfter   = 10 * time.Second
	expireAfter = 2 * time.Minute
)

// scheduleSweep makes sure that sweep will run. Callers hold mu.
func (s *Storage) scheduleSweep() {
	if s.sweeper == nil {
		s.sweeper = time.AfterFunc(sweepInterval, s.sweep)
	}
}

// sweep takes the memory of readers that have left or are slow.
func (s *Storage) sweep() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	now := time.Now()
	for p, streams := range s.streams {
		if s.streams[p] = slices.DeleteFunc(streams, func(st *stream) bool { return st.sweep(now) }); len(s.streams[p]) == 0 {
			delete(s.streams, p)
		}
	}
	s.cache.expire(now.Add(-expireAfter))
	if len(s.streams) == 0 && s.cache.pinned+s.cache.unpinned == 0 {
		s.sweeper = nil
	} else {
		s.sweeper.Reset(sweepInterval)
	}
}

// sweep reports whether the stream can be removed.
func (st *stream) sweep(now time.Time) (remove bool) {
	idle, held := now.Sub(st.lastRead), time.Duration(0)
	if len(st.runs) > 0 {
		held = now.Sub(st.heldFrom)
		idle = min(idle, held)
	}
	contended := len(st.s.cache.blockQueue) > 0 && (len(st.runs) > 0 || len(st.ahead) > 0 || st.aborts != nil)
	overdue := contended && (idle > st.grace || held > maxGracePeriods*st.grace)
	switch {
	case st.aborts != nil && !st.aborts.done:
		if aborts, wakers := st.aborts, st.wakers; overdue && len(st.runs)+len(st.ahead) > 0 { // a lost index is rebuilt from blocks, which need this memory
			st.aborts, st.wakers = nil, nil
			st.stop()
			st.aborts, st.wakers = aborts, wakers
		}
	case st.missing:
		// The stream keeps its aborts, which never hold back a block (see fits). Collecting them again could cost the reader
		// the run for which it waits now, so it might never have both.
		if overdue {
			st.unpinBlocks()
		}
	case overdue:
		if len(st.runs) > 0 && st.lastRead.Before(st.heldFrom) {
			// The reader has not seen the run. With the same period, a slow reader might never get one.
			st.grace = min(2*st.grace, maxGrace)
		}
		st.stop()
	case idle > max(stopAfter, st.grace) && (st.err == nil || now.Sub(st.retryAt) > stopAfter):
		st.stop()
		return idle > expireAfter
	}
	return false
}

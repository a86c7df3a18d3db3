package follower

import (
	"sync/atomic"
	"time"
)

// loadPeriod is the least time that the load of a fetcher covers, once it has run for that long.
const loadPeriod = 30 * time.Second

// fetcherLoad measures the share of its time in which a fetcher builds requests, and receives and stores responses.
// It lacks the leader's time before the first byte, which a follower cannot tell from a wait for records.
type fetcherLoad struct {
	busy         atomic.Int64 // ns since the start
	older, newer loadSample   // guarded by Manager.mu
}

type loadSample struct {
	at   time.Time
	busy int64
}

func (l *fetcherLoad) begin(now time.Time) { l.older.at, l.newer.at = now, now }

func (l *fetcherLoad) add(busy time.Duration) { l.busy.Add(int64(busy)) }

// share returns a value from 0 to 1.
func (l *fetcherLoad) share(now time.Time) float64 {
	busy := l.busy.Load()
	if now.Sub(l.newer.at) >= loadPeriod {
		l.older, l.newer = l.newer, loadSample{now, busy}
	}
	return min(float64(busy-l.older.busy)/float64(max(now.Sub(l.older.at), time.Second)), 1)
}

// workedSince counts the time since `began` as busy.
func (l *fetchLoop) workedSince(began time.Time) { l.load.add(l.m.Tasks.Now().Sub(began)) }

// Busiest implements replica.Fetchers. Fetchers that catch up do not count, because they never wait for records.
func (s *Manager) Busiest() (share float64) {
	now := s.Tasks.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, l := range s.loops {
		if !id.catchUp {
			share = max(share, l.load.share(now))
		}
	}
	return share
}

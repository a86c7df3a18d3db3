package disks

import (
	"slices"
	"sync"
	"time"
)

// Bypass is the reason for which a log syncs its own files instead of sharing a commit of the journal.
type Bypass uint8

// The reasons.
const (
	LargeAppend Bypass = iota
	NewFiles           // the log was created, opened, rolled or truncated
	FlushMessages
	NoJournalRoom
	numBypasses
)

func (b Bypass) String() string {
	return [numBypasses]string{"large_append", "new_files", "flush_messages", "no_room"}[b]
}

// SyncStats counts how the appends of a disk have become durable since the start.
type SyncStats struct {
	Commits     int64
	CommitBytes int64
	CommitTime  time.Duration
	Bypasses    [numBypasses]int64
	// RecentCommit is the median time of the last recentCommits commits. It is 0 if there are fewer, or none within staleAfter.
	RecentCommit time.Duration
}

const (
	recentCommits = 64
	staleAfter    = time.Minute
)

type syncMeter struct {
	mu         sync.Mutex // no other lock is acquired while mu is held
	totals     SyncStats
	recent     [recentCommits]time.Duration
	lastCommit time.Time
}

func (m *syncMeter) countCommit(bytes int, began, ended time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.recent[m.totals.Commits%recentCommits] = ended.Sub(began)
	m.lastCommit = ended
	m.totals.Commits++
	m.totals.CommitBytes += int64(bytes)
	m.totals.CommitTime += ended.Sub(began)
}

func (m *syncMeter) countBypass(why Bypass) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.totals.Bypasses[why]++
}

func (m *syncMeter) stats(now time.Time) SyncStats {
	m.mu.Lock()
	defer m.mu.Unlock()
	s, sorted := m.totals, m.recent
	if s.Commits >= recentCommits && now.Sub(m.lastCommit) < staleAfter {
		slices.Sort(sorted[:])
		s.RecentCommit = sorted[recentCommits/2]
	}
	return s
}

// SyncStats does no I/O.
func (d *Disk) SyncStats() SyncStats { return d.meter.stats(time.Now()) }

package compact

import (
	"slices"
	"time"

	"github.com/gregorbroker/gregor/storage/logdir"
)

// Status describes the work of a Cleaner. Reading it waits for no disk.
type Status struct {
	Search
	// Last describes the last cleaning that has succeeded, and LastTime is its duration.
	Last     Stats
	LastTime time.Duration
}

// Search is what the cleaner has found when it last looked for a log to compact.
type Search struct {
	At          int64   // ms since 1970; 0 before the first search
	DirtyRatio  float64 // of the dirtiest log that waits
	DelayMs     int64   // the longest time by which a waiting log exceeds max.compaction.lag.ms
	Uncleanable map[*logdir.Dir]Uncleanable
}

// Uncleanable sums up the logs that the cleaner has given up, or that wait for a repair.
type Uncleanable struct {
	Logs       int
	DirtyBytes int64
}

// Status returns the present state. The caller must not change its map.
func (c *Cleaner) Status() Status {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.status
}

// recordSearch completes a search with the logs that it has skipped because they have failed.
func (c *Cleaner) recordSearch(s Search, waiting []candidate) {
	c.mu.Lock()
	failed, earlier := slices.Concat(c.damaged, c.abandoned), c.status.Uncleanable
	c.mu.Unlock()
	s.Uncleanable = map[*logdir.Dir]Uncleanable{}
	for _, f := range failed {
		log, dir, _ := c.Set.Partition(f.tp)
		if log != f.log || dir.Err() != nil {
			continue
		}
		if dir.Stalled() {
			s.Uncleanable[dir] = earlier[dir]
			continue
		}
		if log.Config().Compact {
			sum := s.Uncleanable[dir]
			s.Uncleanable[dir] = Uncleanable{sum.Logs + 1, sum.DirtyBytes + dirtyBytes(f)}
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.status.Search, c.waiting = s, waiting
}

// dirtyBytes returns the size of the sealed segments that are not compacted, or that of the log if it cannot list them.
func dirtyBytes(f candidate) (bytes int64) {
	sealed, err := f.log.Sealed()
	if err != nil {
		return f.log.Size()
	}
	for _, s := range sealed.Segments {
		if s.Next > f.first {
			bytes += s.Size
		}
	}
	return bytes
}

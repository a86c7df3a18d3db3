package oldrecords

import (
	"slices"
	"sync"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
)

const (
	// maxLoads is the number of loads that a partition remembers, including those that have not ended.
	maxLoads = 8
	// keptMs is the time for which an ended load is remembered. It is the default of max.poll.interval.ms.
	keptMs = 300_000
	// maxAttempts is the number of loads at one offset after which a read waits for the disk itself. Otherwise a slow
	// reader would never get records that are evicted between its fetches.
	maxAttempts = 3
)

// load brings the records from one offset on into the page cache.
type load struct {
	from     ids.Offset
	attempts int // since a reader last got records at `from`
	outcome
}

// outcome is zero until a load has ended.
type outcome struct {
	ended    bool
	end      ids.Offset // of the loaded records; 0 if there are none
	wereCold bool
	// stayCold means that the records seemed cold after two tries, as on a file system with a cache of its own.
	stayCold bool
	endedAt  int64 // ms
	// pages is released when a reader has reached `end`, or the load is removed. It expires if the reader has left.
	pages *vfs.Reservation
}

// isFutileAt reports whether another load would not help a reader that has found the records at an offset cold.
func (l load) isFutileAt(off ids.Offset) bool {
	return l.ended && (l.stayCold || l.from == off && l.attempts >= maxAttempts)
}

// table holds the loads of one partition.
type table struct {
	mu      sync.Mutex // locked before the mutex of vfs.OldPages
	loads   []load     // oldest first
	skipped ids.Offset // an offset that was found cold and has had no load since, or NoOffset
}

// find returns the load that begins at an offset, or else the newest one that has loaded the offset. Its end includes the
// loads that have continued it. find also reports whether a read there is known to be cold. The receiver may be nil.
func (t *table) find(off ids.Offset, host Host) (l load, knownCold bool) {
	if t == nil {
		return load{}, false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	i := t.indexLocked(off)
	if i < 0 && t.skipped == off {
		return load{}, true
	}
	for j := len(t.loads) - 1; i < 0 && j >= 0; j-- {
		if t.loads[j].from < off && off < t.loads[j].end {
			i = j
		}
	}
	switch {
	case i < 0:
		return load{}, false
	case !t.loads[i].ended:
		return t.loads[i], true
	case host.Now()-t.loads[i].endedAt > keptMs:
		t.loads = slices.Delete(t.loads, i, i+1)
		return load{}, false
	}
	l = t.loads[i]
	for next := t.indexLocked(l.end); l.end > off && next >= 0 && t.loads[next].end > l.end; next = t.indexLocked(l.end) {
		l.end, l.wereCold = t.loads[next].end, t.loads[next].wereCold
	}
	return l, false
}

func (t *table) indexLocked(from ids.Offset) int {
	return slices.IndexFunc(t.loads, func(l load) bool { return l.from == from })
}

// begin reports whether the caller must run a load. If not, the end of another load wakes the reader.
func (t *table) begin(from ids.Offset) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.skipped == from {
		t.skipped = ids.NoOffset
	}
	if i := t.indexLocked(from); i >= 0 {
		earlier := t.loads[i]
		if earlier.ended {
			earlier.pages.Release()
			t.loads[i] = load{from: from, attempts: earlier.attempts + 1}
		}
		return earlier.ended
	}
	if len(t.loads) == maxLoads {
		oldest := slices.IndexFunc(t.loads, func(l load) bool { return l.ended })
		if oldest < 0 {
			return false
		}
		t.loads[oldest].pages.Release()
		t.loads = slices.Delete(t.loads, oldest, oldest+1)
	}
	t.loads = append(t.loads, load{from: from, attempts: 1})
	return true
}

func (t *table) end(from ids.Offset, o outcome) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.loads[t.indexLocked(from)].outcome = o
}

// served records that a reader has got the records [first, end) of the ended load at `from`. A later reader has all its attempts.
func (t *table) served(from, first, end ids.Offset) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := t.indexLocked(from); i >= 0 && t.loads[i].ended {
		t.loads[i].attempts = 0
	}
	for i := range t.loads {
		if l := &t.loads[i]; first < l.end && l.end <= end {
			l.pages.Release()
		}
	}
}

// forget removes the ended loads.
func (t *table) forget() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range t.loads {
		l.pages.Release()
	}
	t.loads = slices.DeleteFunc(t.loads, func(l load) bool { return l.ended })
}

func (t *table) skip(off ids.Offset) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.skipped = off
}

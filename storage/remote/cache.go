package remote

import (
	"container/list"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// kind says what an entry of the cache holds. The first kinds are the files beside a log, in the order of Aiven's plugin.
type kind int

const (
	offsetIndex kind = iota
	timeIndex
	producerSnapshot
	epochCheckpoint
	txnIndex
	manifestKind
	abortsKind // the aborted transactions that overlap a piece
	blockKind
	spanKind // a batch that was copied together from several blocks

	indexKinds = manifestKind
)

func (k kind) String() string {
	return [...]string{"offset index", "time index", "producer snapshot", "leader epoch checkpoint", "transaction index",
		"manifest", "aborted transactions", "block", "span"}[k]
}

type key struct {
	segment  ids.UUID
	kind     kind
	from, to int64 // the positions of a block, or the offsets of a piece
}

// entry is an item of the cache. buf, value and err are immutable once `loaded` is closed.
type entry struct {
	key    key
	loaded chan struct{}
	buf    []byte // of a block or a span; it is reused after the entry's removal
	value  any    // of the other kinds; it remains valid after the entry's removal
	err    error

	size     int64
	pins     int
	loans    int // the pins of responses
	done     bool
	listed   bool          // the entry is in cache.entries
	idle     *list.Element // in cache.idle, while it has no pins
	lastUsed time.Time
	whenDone []func() // called with Storage.mu held
}

// entryOverhead estimates the memory of an entry without its content.
const entryOverhead = 464

// cache accounts for the memory of all readers. Entries without pins are removed when the budget is exceeded.
type cache struct {
	budget           int64
	pinned, unpinned int64
	lent             int64 // the part of `pinned` that responses use
	carried          int64 // the part of `pinned` that is incomplete batches of cursors
	aborts           int64 // the part of `pinned` that is lists of aborted transactions

	entries map[key]*entry
	runs    map[ids.UUID][]*run // by segment
	idle    list.List           // the least recently used entry first

	blockQueue, indexQueue []*request
	downloads              int // the entries that are being downloaded
	indexDownloads         int // those that are not blocks
}

func newCache(budget int64) cache {
	return cache{budget: budget, entries: map[key]*entry{}, runs: map[ids.UUID][]*run{}}
}

// eighths returns a part of the budget.
func (c *cache) eighths(n int64) int64 { return c.budget / 8 * n }

// add returns a new entry with one pin.
func (c *cache) add(k key, size int64) *entry {
	e := &entry{key: k, loaded: make(chan struct{}), pins: 1, listed: k.kind != spanKind}
	if e.listed {
		c.entries[k] = e
	}
	c.resize(e, size)
	return e
}

// resize changes the size of a pinned entry.
func (c *cache) resize(e *entry, size int64) {
	c.addPinned(e, size-e.size)
	e.size = size
	c.trim()
}

func (c *cache) addPinned(e *entry, bytes int64) {
	if c.pinned += bytes; e.key.kind == abortsKind {
		c.aborts += bytes
	}
}

func (c *cache) pin(e *entry) *entry {
	if e.pins++; e.pins == 1 {
		c.idle.Remove(e.idle)
		e.idle = nil
		c.addPinned(e, e.size)
		c.unpinned -= e.size
	}
	return e
}

func (c *cache) unpin(e *entry) {
	if e.pins--; e.pins > 0 {
		return
	}
	c.addPinned(e, -e.size)
	c.unpinned += e.size
	e.idle, e.lastUsed = c.idle.PushBack(e), time.Now()
	if !e.listed && (e.key.kind != spanKind || !slices.ContainsFunc(c.runs[e.key.segment], e.owns)) {
		c.remove(e)
	}
	c.trim()
}

func (e *entry) owns(r *run) bool { return r.owner == e }

func (c *cache) trim() {
	for c.pinned+c.unpinned > c.budget && c.idle.Len() > 0 {
		c.remove(c.idle.Front().Value.(*entry))
	}
}

// expire removes the entries that were last used before the given time.
func (c *cache) expire(before time.Time) {
	for c.idle.Len() > 0 && c.idle.Front().Value.(*entry).lastUsed.Before(before) {
		c.remove(c.idle.Front().Value.(*entry))
	}
}

// remove frees an entry without pins.
func (c *cache) remove(e *entry) {
	c.unlist(e)
	c.idle.Remove(e.idle)
	c.unpinned -= e.size
	if e.buf == nil {
		return
	}
	id := e.key.segment
	if c.runs[id] = slices.DeleteFunc(c.runs[id], e.owns); len(c.runs[id]) == 0 {
		delete(c.runs, id)
	}
	putBuffer(e.buf)
}

func (c *cache) unlist(e *entry) {
	if e.listed {
		e.listed = false
		delete(c.entries, e.key)
	}
}

// forget makes the next reader of a key download it again.
func (c *cache) forget(k key) {
	if e := c.entries[k]; e != nil && e.pins == 0 {
		c.remove(e)
	} else if e != nil {
		c.unlist(e)
	}
}

// removePassed removes the entries of a segment whose runs end at or before an offset, unless they are pinned.
func (c *cache) removePassed(segment ids.UUID, offset ids.Offset) {
	passed := func(r *run) bool { return r.end.next <= offset && r.owner.pins == 0 }
	for {
		i := slices.IndexFunc(c.runs[segment], passed)
		if i < 0 {
			return
		}
		c.remove(c.runs[segment][i].owner)
	}
}

// addRun makes a run of a pinned entry available, in place of the entry's runs that it contains.
func (c *cache) addRun(r *run) {
	id := r.owner.key.segment
	c.runs[id] = append(slices.DeleteFunc(c.runs[id], func(old *run) bool {
		return old.owner == r.owner && r.from <= old.from && old.end.next <= r.end.next
	}), r)
}

// findRun returns the run that covers an offset and reaches furthest, or nil.
func (c *cache) findRun(segment ids.UUID, offset ids.Offset) (found *run) {
	for _, r := range c.runs[segment] {
		if r.covers(offset) && (found == nil || r.end.next > found.end.next) {
			found = r
		}
	}
	return found
}

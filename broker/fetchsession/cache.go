// Package fetchsession implements fetch sessions (KIP-227). The broker remembers the partitions
// that a client fetches. A request then names only the partitions whose position has changed,
// and a response contains only the partitions with a change.
//
//	epoch 0            full fetch; the response may create a session
//	epoch n > 0        incremental fetch: the session's partitions, with the request's changes
//	epoch -1           full fetch without a session; closes the session that the request names
//
// Cache.Open applies a request and returns a Fetch with the partitions to read, in order. After
// the read, Fetch.Reply selects the partitions for the response and updates the session.
//
// Invariants:
//   - A session contains either topic names or topic ids. This depends on the version of the
//     request that created it: ids from version 13 on.
//   - A session advances to the next epoch when a request with its current epoch arrives. If
//     Reply finds a later epoch, the client has repeated the request in the meantime.
//   - The cache holds at most as many sessions as it has slots. If it is full, a new session can
//     replace a session that has been unused for staleAfter, or a smaller session that was created
//     more than staleAfter ago. Only a follower may replace a follower's session that is in use.
//   - An application with more than half of a full cache loses sessions to the consumers of other applications.
//   - A follower's fetch reads only the partitions that have changed (wait.Watch), because a
//     follower may fetch thousands of partitions without new records. So does a consumer's with more than fewPartitions.
//   - All sessions together contain at most maxPartitions partitions, to limit the memory. A
//     client that would exceed the limit gets no session. A follower first replaces sessions of consumers.
package fetchsession

import (
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/gregorbroker/gregor/internal/distinct"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// Errors of Open and Reply.
var (
	ErrNotFound = errors.New("fetch session id not found")
	ErrEpoch    = errors.New("invalid fetch session epoch")
	ErrTopicID  = errors.New("fetch session and request disagree about topic ids")
)

// Special epochs of a fetch request.
const (
	initialEpoch int32 = 0
	finalEpoch   int32 = -1
)

// maxPartitions is the maximum number of partitions in all sessions: enough for 1000
// clients with 1000 partitions each, in about 400 MiB.
const maxPartitions = 1 << 20

// Cache holds all fetch sessions of a broker.
type Cache struct {
	slots int
	clock func() int64

	// mu guards the fields below and all sessions. A request that changes only the content of one session needs only the read
	// lock, and then the session's mutex.
	mu       sync.RWMutex
	sessions map[int32]*session
	// partitions is the number of partitions in all sessions, at most partitionLimit.
	partitions, partitionLimit int
	held                       map[fair.Owner]holding // by the consumers of each application
	// If an application has more than half of the slots or of partitionLimit, it is mostSessions or mostPartitions.
	mostSessions, mostPartitions fair.Owner
	bounds                       bounds
	evicted, scans               int64
}

// New returns a cache with max.incremental.fetch.session.cache.slots slots. The function clock()
// returns the time in ms since 1970.
func New(slots int, clock func() int64) *Cache {
	return &Cache{slots: slots, clock: clock, sessions: map[int32]*session{}, held: map[fair.Owner]holding{}, partitionLimit: maxPartitions}
}

// partitionBytes is about the memory that a session needs for one partition.
const partitionBytes = 400

// FitInto lowers the number of partitions in all sessions, so that they need at most the given number of bytes. It must be
// called before the cache is used.
func (c *Cache) FitInto(bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.partitionLimit = int(min(bytes/partitionBytes, maxPartitions))
}

// Len returns the number of sessions, and of their partitions.
func (c *Cache) Len() (sessions, partitions int) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return len(c.sessions), c.partitions
}

// Evictions returns the number of sessions that had to make space for others since the start.
func (c *Cache) Evictions() int64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.evicted
}

// Request is the part of a fetch request that concerns sessions.
type Request struct {
	ID, Epoch  int32
	UsesIDs    bool // version 13 and above
	Privileged bool // the client is a follower
	Owner      fair.Owner
	Partitions []Partition
	Forgotten  []Key
	Flow       *extensions.Flow // nil unless a follower asks for a stream
	// Allocate returns the memory for Fetch.Partitions, and may overwrite its last result. nil = make.
	Allocate func(n int) []Partition
}

// Open applies a request to its session and returns the partitions to read. The error is
// ErrNotFound, ErrEpoch or ErrTopicID.
func (c *Cache) Open(r *Request) (*Fetch, error) {
	if r.Epoch == initialEpoch || r.Epoch == finalEpoch {
		return c.openFull(r), nil
	}
	c.mu.RLock()
	if s := c.sessions[r.ID]; s != nil {
		if s.mu.Lock(); s.keepsSize(r) {
			defer c.unlock(s)
			return c.openIncremental(r)
		}
		s.mu.Unlock()
	}
	c.mu.RUnlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.openIncremental(r)
}

// lock locks one session for a change that keeps its size. The requests of other sessions continue.
func (c *Cache) lock(s *session) {
	c.mu.RLock()
	s.mu.Lock()
}

func (c *Cache) unlock(s *session) {
	s.mu.Unlock()
	c.mu.RUnlock()
}

// openIncremental changes the fields of the cache only if the size of the session changes.
func (c *Cache) openIncremental(r *Request) (*Fetch, error) {
	s := c.sessions[r.ID]
	switch {
	case s == nil:
		return nil, ErrNotFound
	case s.epoch != r.Epoch:
		return nil, ErrEpoch
	case s.usesIDs != r.UsesIDs:
		return nil, ErrTopicID
	}
	was := len(s.order)
	s.update(r)
	s.window.open(r.Flow)
	if len(s.order) != was {
		c.count(s, 0, len(s.order)-was)
	}
	switch {
	case len(s.order) == 0:
		c.remove(s)
		return &Fetch{cache: c, req: r, Partitions: dedupe(r.Partitions)}, nil
	case c.partitions > c.partitionLimit:
		c.remove(s)
		return nil, ErrNotFound // the client then sends a full fetch, and gets no session
	}
	s.lastUsed = c.clock()
	s.epoch = nextEpoch(s.epoch)
	if s.watch == nil && len(s.order) > fewPartitions {
		s.startWatch(s.lastUsed)
	}
	f := &Fetch{cache: c, req: r, s: s, epoch: s.epoch, watch: s.watch}
	if s.watch == nil {
		f.setPartitions(slices.Clone(s.order))
		return f, nil
	}
	if since := s.lastUsed - s.allRead; since > readAllAfter || since < 0 || !s.privileged && since >= consumerReadsAllAfter {
		s.allRead, f.ReadsAll = s.lastUsed, s.privileged
		for _, p := range s.order {
			p.watched.Mark()
		}
	}
	f.setChanged()
	return f, nil
}

// openFull starts a full fetch. It closes the session that the request names, if any.
func (c *Cache) openFull(r *Request) *Fetch {
	if r.ID != 0 {
		c.mu.Lock()
		if s := c.sessions[r.ID]; s != nil {
			c.remove(s)
		}
		c.mu.Unlock()
	}
	return &Fetch{cache: c, req: r, full: r.Epoch == initialEpoch, Partitions: dedupe(r.Partitions)}
}

// dedupe keeps one entry per partition. If a partition has several entries, dedupe keeps the last
// entry, at the position of the first entry.
func dedupe(in []Partition) []Partition {
	return distinct.LastByKey(in, func(p *Partition) Key { return p.Key })
}

// create creates a session for a full fetch and returns its id, or 0 if there is no space
// for it.
func (c *Cache) create(f *Fetch, results []Result) int32 {
	if !c.makeSpace(f.req, len(f.Partitions)) {
		return 0
	}
	now := c.clock()
	s := &session{
		id: c.newID(), usesIDs: f.req.UsesIDs, privileged: f.req.Privileged, created: now, lastUsed: now,
		owner: f.req.Owner, epoch: nextEpoch(initialEpoch), byKey: make(map[Key]*entry, len(f.Partitions)),
	}
	if s.privileged {
		s.startWatch(now)
	}
	for i := range f.Partitions {
		e := &entry{Partition: f.Partitions[i]}
		e.sent(&results[i])
		s.add(e)
	}
	c.sessions[s.id] = s
	c.count(s, 1, len(s.order))
	return s.id
}

func (c *Cache) remove(s *session) {
	if s.watch != nil {
		for _, p := range s.order {
			p.watched.Remove()
		}
		s.watch.Interrupt()
	}
	delete(c.sessions, s.id)
	c.count(s, -1, -len(s.order))
}

// holding is the part of the cache that an application has.
type holding struct{ sessions, partitions int }

// count records that a session was added, removed or resized.
func (c *Cache) count(s *session, sessions, partitions int) {
	c.partitions += partitions
	if s.privileged {
		return
	}
	h := c.held[s.owner]
	h = holding{h.sessions + sessions, h.partitions + partitions}
	c.held[s.owner] = h
	if h.sessions == 0 {
		delete(c.held, s.owner)
	}
	if h.sessions > c.slots/2 {
		c.mostSessions = s.owner
	}
	// A second application can have half only for a moment: openIncremental then removes its session.
	if half := c.partitionLimit / 2; h.partitions > half && c.held[c.mostPartitions].partitions <= half {
		c.mostPartitions = s.owner
	}
	if sessions == 0 && partitions < 0 {
		c.bounds.smallest = min(c.bounds.smallest, len(s.order))
	}
}

// newID returns an unused positive id. The id is random, so that a client cannot guess the id of
// another client's session.
func (c *Cache) newID() int32 {
	for {
		if id := rand.Int32N(math.MaxInt32-1) + 1; c.sessions[id] == nil {
			return id
		}
	}
}

package fair

import (
	"errors"
	"sync"
	"sync/atomic"
)

// ErrFull means that a Table has refused new entries.
var ErrFull = errors.New("this application has created too many producers, transactional ids, groups or members for the " +
	"broker's memory: use the existing ones again; gregor doctor has the details")

// Admission asks a table whether the client of a request may add entries of the given size. It returns nil or ErrFull.
type Admission func(t *Table, bytes int64) error

// Check calls the admission. A nil Admission allows everything.
func (a Admission) Check(t *Table, bytes int64) error {
	if a == nil || t == nil || bytes == 0 {
		return nil
	}
	return a(t, bytes)
}

// Tables are the kinds of state that clients create on a broker.
type Tables struct{ Producers, TransactionalIDs, Groups, Members *Table }

// The names of the tables in metrics and reports.
const (
	Producers        = "producers"
	TransactionalIDs = "transactional-ids"
	Groups           = "groups"
	Members          = "members"
)

// NewTables returns empty tables without limits.
func NewTables() Tables {
	return Tables{&Table{name: Producers}, &Table{name: TransactionalIDs}, &Table{name: Groups}, &Table{name: Members}}
}

// All lists the tables.
func (t Tables) All() []*Table { return []*Table{t.Producers, t.TransactionalIDs, t.Groups, t.Members} }

// Table counts one kind of state, and decides who may add to it. It is safe for concurrent use.
//
// Counting and deciding are separate. A Part counts what exists, and never fails, so that replication and recovery
// always succeed. Only the requests of clients call Admit. The reserve is a quarter of the limit, on top of whatever
// exists, so it also serves in a table that was loaded with far too many entries.
//
// Entries do not store their owners, because Kafka's files have no place for them. When entries are removed, the
// table assumes that all owners have lost the same fraction, unless creditRemovals applies.
type Table struct {
	name           string
	entries, bytes atomic.Int64
	removed        atomic.Int64 // bytes that the reserve and the creators still include

	mu          sync.Mutex
	limit       int64 // 0 or less = none
	reserve     Reserve
	creators    map[scope]int64 // admitted bytes, for the largest maxCreators
	refusals    int64
	lastRefused *Owner
}

const maxCreators = 64

// Part is what one log or coordinator has in a table. It is not safe for concurrent use.
type Part struct{ entries, bytes int64 }

// Set records the present size of the part. The table may be nil.
func (p *Part) Set(t *Table, entries, bytes int) {
	now := Part{int64(entries), int64(bytes)}
	if t == nil || now == *p {
		return
	}
	t.entries.Add(now.entries - p.entries)
	t.bytes.Add(now.bytes - p.bytes)
	t.removed.Add(max(p.bytes-now.bytes, 0))
	*p = now
}

// Name returns the name of the table.
func (t *Table) Name() string { return t.name }

// SetLimit sets the limit in bytes; 0 or less = none. It removes no entry.
func (t *Table) SetLimit(bytes int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.limit, t.reserve.Size = bytes, bytes/4
}

// Admit reports whether the owner may add entries of the given size.
func (t *Table) Admit(o *Owner, bytes int64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.applyRemovals()
	isFull := t.limit > 0 && t.bytes.Load() >= t.limit
	if isFull {
		t.creditRemovals(*o)
	}
	if isFull && !t.reserve.Take(*o, min(bytes, t.reserve.largest())) {
		t.refusals++
		t.lastRefused = o
		return false
	}
	scopes := scopesOf(*o)
	for _, s := range scopes[:ofAll] {
		t.addCreator(s, bytes)
	}
	return true
}

// creditRemovals lets an owner that is within its share replace removed entries. They are probably its own, as when a
// consumer leaves and joins again.
func (t *Table) creditRemovals(o Owner) {
	credit := min(t.removed.Load(), t.reserve.held[scope{ofOwner, o}])
	if credit > 0 && !t.reserve.HasItsShare(o) {
		t.removed.Add(-credit)
		t.reserve.Add(o, -credit)
	}
}

// applyRemovals does nothing until a sixteenth of the table was removed, because it visits all owners.
func (t *Table) applyRemovals() {
	left := t.bytes.Load()
	if t.removed.Load() <= left/16 {
		return
	}
	fraction := float64(left) / float64(left+t.removed.Swap(0))
	for _, held := range []map[scope]int64{t.reserve.held, t.creators} {
		for s, n := range held {
			held[s] = int64(float64(n) * fraction)
			if held[s] == 0 {
				delete(held, s)
			}
		}
	}
}

// addCreator keeps the frequent creators as in the summary of Misra and Gries, which never overestimates one.
func (t *Table) addCreator(s scope, bytes int64) {
	if s.Owner == (Owner{}) {
		return
	}
	if t.creators == nil {
		t.creators = map[scope]int64{}
	}
	t.creators[s] += bytes
	if len(t.creators) <= maxCreators {
		return
	}
	least := bytes
	for _, n := range t.creators {
		least = min(least, n)
	}
	for other := range t.creators {
		t.creators[other] -= least
		if t.creators[other] == 0 {
			delete(t.creators, other)
		}
	}
}

// TableStats describes a Table. Nodes send it as JSON.
type TableStats struct {
	Table    string `json:"table"`
	Entries  int64  `json:"entries"`
	Bytes    int64  `json:"bytes"`
	Limit    int64  `json:"limit,omitempty"` // bytes; 0 = none
	Refusals int64  `json:"refusals,omitempty"`
	// Creator has added the most since the start. It is nil unless that explains an eighth of the table.
	Creator     *Owner `json:"creator,omitempty"`
	LastRefused *Owner `json:"lastRefused,omitempty"`
}

// Stats describes the table.
func (t *Table) Stats() TableStats {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.applyRemovals()
	out := TableStats{Table: t.name, Entries: t.entries.Load(), Bytes: t.bytes.Load(), Limit: max(t.limit, 0),
		Refusals: t.refusals, LastRefused: t.lastRefused}
	best := int64(0)
	for s, n := range t.creators {
		score := n * int64(levels-s.level) // a wider scope must have much more, because it says less
		if n > out.Bytes/8 && score > best {
			best, out.Creator = score, &s.Owner
		}
	}
	return out
}

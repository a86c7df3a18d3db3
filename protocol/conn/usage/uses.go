package usage

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/internal/fair"
)

// Other names a sum of what exceeds a limit.
const Other = "other"

// The limits of the uses between two calls of TakeUses. Beyond the first, a client id is replaced by its family, so
// that thousands of numbered pods do not take the name of a short job.
const (
	maxExactUses = 1 << 14
	maxUses      = 1 << 16
)

// TopicUse says when a client has last written and read a topic. A time is zero if it has not. A fetch that gets no
// records is a read, and a follower's fetch is none.
type TopicUse struct {
	Topic, User, ClientID string
	Written, Read         time.Time
}

type useKey struct{ topic, user, clientID string }

// topicUses has at most maxUses entries, and one more for each topic.
type topicUses map[useKey]TopicUse

// add returns false if the use needs a new entry, and there are `limit` entries already.
func (u topicUses) add(use TopicUse, limit int) bool {
	key := useKey{use.Topic, use.User, use.ClientID}
	before, exists := u[key]
	if !exists && len(u) >= limit {
		return false
	}
	u[key] = TopicUse{key.topic, key.user, key.clientID, later(before.Written, use.Written), later(before.Read, use.Read)}
	return true
}

// keepUseLocked adds a use under the most exact name that has room. The caller holds both locks.
func (m *Meter) keepUseLocked(use TopicUse) {
	if m.table.uses.add(use, maxExactUses) {
		return
	}
	if m.family == "" {
		m.family = fair.Family(use.ClientID)
	}
	use.ClientID = m.family
	if !m.table.uses.add(use, maxUses) {
		use.User, use.ClientID = Other, Other
		m.table.uses.add(use, math.MaxInt)
	}
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// TakeUses returns and forgets the uses since the last call, in no order. `open` are the meters of the open
// connections. No used topic is missing: beyond a limit, the user and the client id are Other.
func (t *Table) TakeUses(open []*Meter) []TopicUse {
	keepAll(open)
	t.mu.Lock()
	taken := t.uses
	t.uses = topicUses{}
	t.mu.Unlock()
	return slices.Collect(maps.Values(taken))
}

package usage

import (
	"maps"
	"slices"
	"time"
)

// Other names a sum of what exceeds a limit.
const Other = "other"

// maxUses limits the uses that have the names of their clients, between two calls of TakeUses.
const maxUses = 1 << 14

// TopicUse says when a client has last written and read a topic. A time is zero if it has not. A fetch that gets no
// records is a read, and a follower's fetch is none.
type TopicUse struct {
	Topic, User, ClientID string
	Written, Read         time.Time
}

type useKey struct{ topic, user, clientID string }

// topicUses has at most maxUses entries, and one more for each topic.
type topicUses map[useKey]TopicUse

func (u topicUses) add(use TopicUse) {
	key := useKey{use.Topic, use.User, use.ClientID}
	before, exists := u[key]
	if !exists && len(u) >= maxUses {
		key = useKey{use.Topic, Other, Other}
		before = u[key]
	}
	u[key] = TopicUse{key.topic, key.user, key.clientID, later(before.Written, use.Written), later(before.Read, use.Read)}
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

package sharegroup

import (
	"hash/maphash"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// stripeCount makes it unlikely that two busy groups share a lock.
const stripeCount = 128

var stripeSeed = maphash.MakeSeed()

// stripe holds the state of the groups whose names have the same hash (lock striping). The lock is not part of a group,
// because turns, counters and handovers can exist without one.
type stripe struct {
	// mu is the lock of these groups. It guards the fields below, the groups and their sessions. It must not be locked
	// while a Partition or another stripe is locked.
	mu        bubble.Mutex
	groups    map[string]*group
	counters  map[deliverystate.Key]*counters
	turns     map[extensions.Member]*turn
	handovers map[deliverystate.Key]knownHandover

	streaks failureStreaks // has its own lock
}

func (st *stripe) init() {
	st.groups = map[string]*group{}
	st.counters = map[deliverystate.Key]*counters{}
	st.turns = map[extensions.Member]*turn{}
	st.handovers = map[deliverystate.Key]knownHandover{}
	st.streaks.byGroup = map[string]failureStreak{}
}

func (s *Service) stripeOf(group string) *stripe {
	return &s.stripes[maphash.String(stripeSeed, group)%stripeCount]
}

// eachStripe calls f for one stripe after the other, with its lock.
func (s *Service) eachStripe(f func(*stripe)) {
	for i := range s.stripes {
		st := &s.stripes[i]
		st.mu.Lock()
		f(st)
		st.mu.Unlock()
	}
}

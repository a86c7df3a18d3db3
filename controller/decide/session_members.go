package decide

import (
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// member is a session with what follows from the registrations and the reports. Each heartbeat compares the times of
// all members with the clock, so that needs no lookup and no allocation.
type member struct {
	*session
	id             ids.NodeID
	registration   *image.Broker // may be nil
	fenced, active bool
	rack           string
	timeoutMs      int64
	rank           int // see Sessions.rank

	// present is false for a broker that is or was absent. That explains its links, and reports about it may be outdated.
	present         bool
	broken, pending reportedLinks
	blame           *extensions.Impairment // the broken links that this broker explains, or nil
	unreachable     bool                   // a broker that is not impaired cannot connect to this one
	// lastAwaited is the index of the member that was last found not to have connected to this one.
	lastAwaited int
}

// updateMembers rebuilds l.members if a registration or the set of sessions has changed.
func (l *Sessions) updateMembers(img *image.Image) {
	if l.membersOf == img.Cluster {
		return
	}
	l.membersOf, l.members, l.links = img.Cluster, make([]*member, len(l.brokers)), linkFindings{}
	for i, id := range slices.Sorted(maps.Keys(l.brokers)) {
		b := img.Cluster.Broker(id)
		m := &member{session: l.brokers[id], id: id, registration: b, fenced: true, rank: l.rank(id)}
		if b != nil {
			m.fenced, m.active, m.timeoutMs = b.Fenced, b.Active(), l.timeout(b)
		}
		if b != nil && b.Rack != nil {
			m.rack = *b.Rack
		}
		m.index, l.members[i] = i, m
	}
}

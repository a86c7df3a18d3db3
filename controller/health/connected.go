package health

import (
	"math"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// connections shows whether the other brokers have connected to a broker since it was unfenced. Its DNS name may still
// lead to its former address, so it gets no leaderships back before that.
type connections struct {
	// unfencedAt is the offset of the decision that has unfenced the broker: 0 if another controller has made it, and MaxInt64 before it.
	unfencedAt int64
	reached    bool
	// lastAwaited is the index of the member that was last found not to have connected.
	lastAwaited int
}

// Unfenced records that a broker is unfenced at a metadata offset, or has been since an earlier one.
func (c *Cluster) Unfenced(id ids.NodeID, at ids.Offset) {
	if m := c.byID[id]; m != nil {
		m.unfencedAt = min(m.unfencedAt, int64(at))
	}
}

// Awaited returns the brokers that have not connected to the given one since it was unfenced.
func (c *Cluster) Awaited(id ids.NodeID) (awaited []ids.NodeID) {
	if m := c.byID[id]; m != nil && m.report.Checked > 0 && !m.reached {
		for _, other := range c.members {
			if m.awaits(other) {
				awaited = append(awaited, other.id)
			}
		}
	}
	return awaited
}

func (c *Cluster) checkConnections(m *member) {
	if m.fenced {
		m.connections = connections{unfencedAt: math.MaxInt64}
	} else if !m.reached {
		m.reached = c.allHaveConnected(m)
	}
}

// allHaveConnected reports whether m awaits no broker. It begins with the one that m has awaited last.
func (c *Cluster) allHaveConnected(m *member) bool {
	for range c.members {
		m.lastAwaited %= len(c.members)
		if m.awaits(c.members[m.lastAwaited]) {
			return false
		}
		m.lastAwaited++
	}
	return true
}

// awaits reports whether another broker has yet to connect to m since m was unfenced. An impaired broker may never do
// that, and Apache Kafka does not try.
func (m *member) awaits(o *member) bool {
	if o == m || !o.active || o.state == impaired {
		return false
	}
	_, pending := o.report.Pending[m.id]
	_, unreachable := o.report.Unreachable[m.id]
	unaware := o.beatAt == 0 || o.report.Checked > 0 && o.report.Checked < m.unfencedAt
	return pending || unreachable || unaware
}

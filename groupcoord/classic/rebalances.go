package classic

import (
	"fmt"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

// maxListedMembers is the largest number of members that waitedFor lists by name.
const maxListedMembers = 10

// Rebalances returns the last rebalances of the group, the newest last.
func (g *Group) Rebalances() []extensions.Rebalance {
	return g.history.Rebalances(g.waitedFor())
}

// waitedFor describes the members that have not joined, or the leader that has not sent
// the assignment.
func (g *Group) waitedFor() []string {
	switch g.state {
	case CompletingRebalance:
		if m := g.members.byID[g.leader]; m != nil {
			return []string{m.name() + " leads and has not sent the assignment"}
		}
		return nil
	case PreparingRebalance:
	default:
		return nil
	}
	var out []string
	left := 0
	for m := g.members.first; m != nil; m = m.next {
		switch {
		case m.heldJoin != 0:
		case len(out) == maxListedMembers:
			left++
		default:
			out = append(out, m.name()+" has not joined again")
		}
	}
	if left > 0 {
		out = append(out, fmt.Sprintf("and %d more", left))
	}
	return out
}

// name identifies the member for an administrator.
func (m *Member) name() string {
	out := m.ID
	if m.InstanceID != nil {
		out += " instance " + *m.InstanceID
	}
	return out + " (client " + m.ClientID + " at " + m.Host + ")"
}

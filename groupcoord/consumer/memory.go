package consumer

import "github.com/gregorbroker/gregor/groupcoord/modern"

// About the memory of each entry, in bytes.
const (
	nameBytes      = 50  // in Group.names
	partitionBytes = 100 // in Group.partitions, and in the lists of its member
	topicBytes     = 60  // in a member's target, assignment or revocation
)

// recount must be called after each record of the group.
func (g *Group) recount() {
	if g.IsEmpty() {
		g.targets, g.partitions = modern.Shrunk(g.targets), modern.Shrunk(g.partitions)
		g.sets, g.names = modern.Shrunk(g.sets), modern.Shrunk(g.names)
	}
	bytes := g.setBytes + len(g.names)*nameBytes + len(g.partitions)*partitionBytes
	for _, r := range g.resolved {
		bytes += r.topics.Bytes()
	}
	g.SetBytes(0, bytes)
}

// recountMember must be called after each record of a member.
func (g *Group) recountMember(id string) {
	m := g.Member(id)
	if m == nil {
		return
	}
	bytes := len(m.ClientID) + len(m.regex()) + (len(g.targets[id].assignment)+len(m.Assigned)+len(m.Revoking))*topicBytes
	if m.Classic != nil {
		for _, p := range m.Classic.SupportedProtocols {
			bytes += len(p.Metadata)
		}
	}
	m.SetBytes(bytes)
}

package sharemembers

import (
	"github.com/gregorbroker/gregor/groupcoord/assignor"
	"github.com/gregorbroker/gregor/groupcoord/modern"
)

// About the memory of each entry, in bytes.
const (
	nameBytes      = 200 // in Group.names, and in a set
	topicBytes     = 50  // in a member's target or assignment
	partitionBytes = 4   // in the same
)

// recount must be called after each record of the group. Its partition states are counted by their number.
func (g *Group) recount() {
	if g.IsEmpty() {
		g.targets, g.names = modern.Shrunk(g.targets), modern.Shrunk(g.names)
	}
	g.SetBytes(0, len(g.names)*nameBytes)
}

// recountMember must be called after each record of a member.
func (g *Group) recountMember(id string) {
	if m := g.Member(id); m != nil {
		m.SetBytes(len(m.ClientID) + sizeOf(g.targets[id]) + sizeOf(m.Assigned))
	}
}

func sizeOf(a assignor.Assignment) (bytes int) {
	for _, t := range a {
		bytes += topicBytes + len(t.Partitions)*partitionBytes
	}
	return bytes
}

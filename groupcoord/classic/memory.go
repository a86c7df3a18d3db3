package classic

import "github.com/twmb/franz-go/pkg/kmsg"

// About the memory of an element of a list, in bytes, without its content.
const (
	protocolBytes = 64
	topicBytes    = 24
)

// totals are sums over all groups of a shard. The bytes are those that depend on what clients send.
type totals struct{ members, memberBytes, groupBytes int }

// add counts a member n times; n is -1 for its removal.
func (t *totals) add(m *Member, n int) {
	bytes := len(m.ID) + len(m.ClientID) + len(m.Host) + len(m.Assignment) + MetadataBytes(m.Protocols) + len(m.Protocols)*protocolBytes
	if m.InstanceID != nil {
		bytes += len(*m.InstanceID)
	}
	t.members += n
	t.memberBytes += n * bytes
}

// setAssignment replaces a member's assignment.
func (g *Group) setAssignment(m *Member, assignment []byte) {
	g.totals.memberBytes += len(assignment) - len(m.Assignment)
	m.Assignment = assignment
}

// setTopics replaces the subscribed topics. They count for the members, with whom they disappear.
func (g *Group) setTopics(topics []string) {
	g.totals.memberBytes += sizeOfTopics(topics) - sizeOfTopics(g.topics)
	g.topics = topics
}

func sizeOfTopics(topics []string) (n int) {
	for _, name := range topics {
		n += topicBytes + len(name)
	}
	return n
}

// recount must be called when a group is added, and when a rebalance has ended.
func (g *Group) recount() {
	bytes := len(g.ID) + g.history.Bytes()
	g.totals.groupBytes += bytes - g.countedBytes
	g.countedBytes = bytes
}

// Members returns the number of members in all groups, including the ids that were assigned and have not joined yet.
func (gs *Groups) Members() int { return gs.totals.members }

// Bytes returns the sizes of the groups' ids and histories, and of the members' ids, subscriptions and assignments.
func (gs *Groups) Bytes() (ofGroups, ofMembers int) {
	return gs.totals.groupBytes, gs.totals.memberBytes
}

// MetadataBytes returns the size of a member's subscriptions.
func MetadataBytes(protocols []kmsg.JoinGroupRequestProtocol) (n int) {
	for i := range protocols {
		n += len(protocols[i].Metadata)
	}
	return n
}

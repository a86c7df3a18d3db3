package classic

import "github.com/twmb/franz-go/pkg/kmsg"

// totals are sums over the members of all groups of a shard.
type totals struct{ members, metadataBytes int }

// add counts a member n times; n is -1 for its removal.
func (t *totals) add(m *Member, n int) {
	t.members += n
	t.metadataBytes += n * MetadataBytes(m.Protocols)
}

// Members returns the number of members in all groups, including the ids that were assigned and have not joined yet.
func (gs *Groups) Members() int { return gs.totals.members }

// MetadataBytes returns the size of the subscriptions of all members.
func (gs *Groups) MetadataBytes() int { return gs.totals.metadataBytes }

// MetadataBytes returns the size of a member's subscriptions.
func MetadataBytes(protocols []kmsg.JoinGroupRequestProtocol) (n int) {
	for i := range protocols {
		n += len(protocols[i].Metadata)
	}
	return n
}

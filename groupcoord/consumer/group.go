package consumer

import (
	"github.com/gregorbroker/gregor/groupcoord/assignor"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// ProtocolType is the protocol type of consumer groups in ListGroups.
const ProtocolType = "consumer"

// Group is one consumer group.
type Group struct {
	modern.Group[*Member]
	groups *Groups

	targets    map[string]target
	partitions map[ids.TopicIDPartition]partitionState
	sets       map[*modern.Set]int // number of members by subscribed topic names
	setBytes   int                 // of these sets
	names      map[string]int      // number of sets that contain the topic
	regexes    map[string]int      // number of members by regular expression
	resolved   map[string]ResolvedRegex
	assignors  map[string]int // number of members by requested assignor
	classic    int            // number of members that use the classic protocol
	protocols  map[string]int // number of classic members by supported protocol
	reconciled int
	unreleased int // number of members that wait for the partitions of others

	// legacy says that the log has a record of subscription metadata, which Kafka wrote before 4.1. This
	// record is deleted when the hash is written.
	legacy bool

	// needsOwnAssignment is set only in a result of Upgrade, if the classic group has no assignment, or one that the
	// assignor would change.
	needsOwnAssignment bool

	// hashEpoch is the group epoch for which the hash of the topics was last computed. If hashEpoch is 0,
	// the hash must be computed again. This also applies if the group epoch is lower than hashEpoch: the
	// record with the new epoch and hash was not appended.
	hashEpoch int32
	// matchedAt is when regular expressions were last matched, 0 never.
	matchedAt int64
	// matcher is the TopicMatcher that is running for this group, or nil.
	matcher *TopicMatcher
	// describes is the permission of the client that sent the latest heartbeat of a member with a regular
	// expression (HeartbeatRequest.Describes). It is not stored in the log. After the group was loaded,
	// describesKnown is false until the first such heartbeat.
	describes      func(topic string) bool
	describesKnown bool

	matchTimer modern.Timer
}

// partitionState contains the owner of a partition, and the member that has the partition in its
// target assignment.
type partitionState struct {
	owner  *Member
	target string // id of the member whose target assignment contains the partition; "" if there is none
}

// target is the target assignment of a member.
type target struct {
	assignment assignor.Assignment
}

// State is the state of a consumer group.
type State uint8

// The states of a group.
const (
	Empty State = iota
	Assigning
	Reconciling
	Stable
)

var stateNames = [...]string{"Empty", "Assigning", "Reconciling", "Stable"}

func (s State) String() string { return stateNames[s] }

// State returns the group's state.
func (g *Group) State() State {
	switch {
	case len(g.List) == 0:
		return Empty
	case g.Epoch > g.AssignmentEpoch:
		return Assigning
	case g.reconciled < len(g.List):
		return Reconciling
	default:
		return Stable
	}
}

// Subscribed reports whether a member subscribes to the topic.
func (g *Group) Subscribed(topic string) bool {
	if g.names[topic] > 0 {
		return true
	}
	for _, r := range g.resolved {
		if r.topics.Has(topic) {
			return true
		}
	}
	return false
}

// owner returns the member that owns a partition, even if this member already has to revoke it. The
// result is nil if the partition has no owner.
func (g *Group) owner(topic ids.TopicID, partition int32) *Member {
	return g.partitions[ids.TopicIDPartition{Topic: topic, Partition: partition}].owner
}

// setPartition stores the state of a partition, or removes it if it is empty.
func (g *Group) setPartition(tp ids.TopicIDPartition, p partitionState) {
	if p == (partitionState{}) {
		delete(g.partitions, tp)
		return
	}
	g.partitions[tp] = p
}

// count adds n to an entry of a map, and deletes entries that become 0.
func count[K comparable](m map[K]int, k K, n int) int {
	v := m[k] + n
	if v == 0 {
		delete(m, k)
	} else {
		m[k] = v
	}
	return v
}

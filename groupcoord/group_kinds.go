package groupcoord

import (
	"iter"

	"github.com/gregorbroker/gregor/groupcoord/classic"
	"github.com/gregorbroker/gregor/groupcoord/offsets"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/groupcoord/starts"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// group is a group of any kind.
type group interface {
	Listed() kmsg.ListGroupsResponseGroup
	Members() int
	IsEmpty() bool
	Subscribed(topic string) bool
	// SubscribedTopics returns the topics that the members are known to subscribe to, in order.
	SubscribedTopics() []string
	// Subscribers yields the members. It is nil if they do not subscribe to topics.
	Subscribers() iter.Seq[starts.Member]
	CheckCommit(offsets.Committer) *kerr.Error
	CheckFetch(memberID string, epoch int32) *kerr.Error
	CheckOffsetDelete() *kerr.Error
	CheckDelete() *kerr.Error
	// Retention returns the rule by which the group's offsets expire.
	Retention() offsets.Retention
	Tombstones() []runtime.Record
}

// kindTable has the kinds of groups. Each row creates the kind's groups in a shard, and selects the
// fields of Stats that count them.
var kindTable = []struct {
	create func(*shard) groupKind
	stats  func(*Stats) (states *map[string]int, rebalances *uint64)
}{
	{newClassicGroups, func(s *Stats) (*map[string]int, *uint64) { return &s.Classic, &s.ClassicRebalances }},
	{newConsumerGroups, func(s *Stats) (*map[string]int, *uint64) { return &s.Consumer, &s.ConsumerRebalances }},
	{newShareGroups, func(s *Stats) (*map[string]int, *uint64) { return &s.Share, &s.ShareRebalances }},
	{newStreamsGroups, func(s *Stats) (*map[string]int, *uint64) { return &s.Streams, &s.StreamsRebalances }},
}

// groupKind holds the groups of one kind. A group id belongs to one kind at a time. Members of the
// classic protocol may send requests to groups of every kind, so each kind handles their requests.
type groupKind interface {
	Name() string // the type in ListGroups
	IDs() []string
	Len() int
	Members() int // of all groups
	// Bytes returns the memory that depends on what clients send.
	Bytes() (ofGroups, ofMembers int)
	Rebalances() uint64
	find(id string) group // nil if there is none

	joinGroup(j classic.JoinRequest, answer func(*kmsg.JoinGroupResponse), now int64) runtime.Outcome
	syncGroup(req *kmsg.SyncGroupRequest, answer func(*kmsg.SyncGroupResponse), now int64) runtime.Outcome
	leaveGroup(req *leaveRequest, now int64) runtime.Outcome
	heartbeat(req *kmsg.HeartbeatRequest, now int64) *kerr.Error
	// memberCommitted reports that a member of the group has committed offsets.
	memberCommitted(group, member string, now int64)

	deadline() (int64, bool)
	expire(now int64) runtime.Outcome
	Shift(ms int64)
}

// find returns the group with this id, or nil, and its kind. A group that does not
// exist is classic: JoinGroup and offset commits create classic groups.
func (sh *shard) find(id string) (groupKind, group) {
	for _, k := range sh.kinds {
		if g := k.find(id); g != nil {
			return k, g
		}
	}
	return sh.classic, nil
}

// kindOf returns the kind that handles requests of classic members to the group.
func (sh *shard) kindOf(id string) groupKind {
	k, _ := sh.find(id)
	return k
}

// groupIDs returns the ids of all groups.
func (sh *shard) groupIDs() []string {
	var out []string
	for _, k := range sh.kinds {
		out = append(out, k.IDs()...)
	}
	return out
}

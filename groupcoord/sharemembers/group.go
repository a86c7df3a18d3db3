package sharemembers

import (
	"iter"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/assignor"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/starts"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Group is one share group.
type Group struct {
	modern.Group[*Member]
	groups *Groups

	targets map[string]assignor.Assignment
	names   map[string]int // for each subscribed topic: the number of members that subscribe to it
	states  partitionStates
	overlap assignor.Overlap // of the targets. It is not stored; see restoreOverlap

	absentAt int64 // ms; from then on, members without a heartbeat since the load count as absent
}

// Metadata is what a member sends about itself.
type Metadata struct {
	Rack     *string
	ClientID string
	Host     string
	Topics   *modern.Set // never nil
}

func (a *Metadata) equal(o *Metadata) bool {
	return a.ClientID == o.ClientID && a.Host == o.Host && a.Topics.Equal(o.Topics) && modern.Same(a.Rack, o.Rack)
}

// MemberState holds a member's epochs and assigned partitions.
type MemberState struct {
	Epoch, Previous int32
	Assigned        assignor.Assignment
}

// Member is one member of a group.
type Member struct {
	modern.Member
	Metadata
	MemberState
	joinedAt ids.Offset // the version of the metadata image when the member joined; 0: unknown
	unheard  bool       // the member has sent no heartbeat since the group was loaded
	absent   bool       // assignments leave the member out, and it keeps its last one; see absent.go

	lent       []ids.TopicIDPartition // in addition to Assigned, the oldest first; see lend.go
	lentUnsent bool
}

// State returns the group's state, as ListGroups names it.
func (g *Group) State() string {
	if len(g.List) == 0 {
		return "Empty"
	}
	return "Stable"
}

// Subscribed reports whether a member subscribes to the topic.
func (g *Group) Subscribed(topic string) bool { return g.names[topic] > 0 }

// SubscribedTopics returns the topics that the members subscribe to, in order.
func (g *Group) SubscribedTopics() []string { return slices.Sorted(maps.Keys(g.names)) }

// Subscribers yields the members.
func (g *Group) Subscribers() iter.Seq[starts.Member] {
	return func(yield func(starts.Member) bool) {
		for _, m := range g.List {
			if !yield(starts.Member{JoinedAt: m.joinedAt, Topics: m.Topics.Names}) {
				return
			}
		}
	}
}

// MemberWritten must be called after this coordinator has written and replayed a member's metadata. `at` is the version of
// the current metadata image. A member without an epoch has just joined.
func (gs *Groups) MemberWritten(group, member string, at ids.Offset) {
	if m := gs.Get(group).Member(member); m.Epoch == modern.EpochJoin {
		m.joinedAt = at
	}
}

func (g *Group) wantedOverlap() assignor.Overlap {
	return assignor.Overlap(g.Settings().HasQueueOptions)
}

// assignmentDiffers compares the partitions in the target assignments with the initialized partitions of
// the subscribed topics. It returns true if they differ, or if the group needs another overlap.
func (g *Group) assignmentDiffers(subscribed []modern.Topic) bool {
	if len(g.List) == 0 || len(g.states.initialized) == 0 {
		return false
	}
	if g.overlap != g.wantedOverlap() {
		return true
	}
	assigned := map[ids.TopicID]map[int32]struct{}{}
	for id, target := range g.targets {
		if m := g.Member(id); m != nil && m.absent {
			continue
		}
		for _, t := range target {
			if assigned[t.Topic] == nil {
				assigned[t.Topic] = map[int32]struct{}{}
			}
			for _, p := range t.Partitions {
				assigned[t.Topic][p] = struct{}{}
			}
		}
	}
	return slices.ContainsFunc(subscribed, func(t modern.Topic) bool {
		ready := g.states.assignable(t)
		return len(ready) != len(assigned[t.ID]) || slices.ContainsFunc(ready, func(p int32) bool {
			_, ok := assigned[t.ID][p]
			return !ok
		})
	})
}

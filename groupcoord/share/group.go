package share

import (
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/groupcoord/assignor"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/timer"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// firstEpoch is the epoch of a new group and of its assignment.
const firstEpoch = 1

// noAssignment is the assignment epoch after the record of the assignment was deleted.
const noAssignment = -1

// Special member epochs.
const (
	epochLeave = -1
	epochJoin  = 0
)

// Group is one share group.
type Group struct {
	ID     string
	groups *Groups

	epoch           int32
	hash            int64 // hash of the metadata of the subscribed topics
	assignmentEpoch int32
	assignedAt      int64 // time in ms when the target assignment was computed; 0 = unknown

	members map[string]*Member
	list    []*Member // all members, ordered by id
	targets map[string]assignor.Assignment
	names   map[string]int // for each subscribed topic: the number of members that subscribe to it
	states  partitionStates

	// wakeTimer fires when the group has to compute an assignment or to request the state of partitions.
	// These tasks must not depend on the next heartbeat.
	wakeTimer timer.Timer[timerTarget]
	absentAt  int64 // ms; from then on, members without a heartbeat since the load count as absent

	settings        modern.Settings
	settingsVersion uint64 // value of Groups.settingsVersion when the group read its settings
}

// Metadata is what a member sends about itself.
type Metadata struct {
	Rack     *string
	ClientID string
	Host     string
	Topics   *modern.Set // never nil
}

func (a *Metadata) equal(o *Metadata) bool {
	return a.ClientID == o.ClientID && a.Host == o.Host && a.Topics.Equal(o.Topics) && sameText(a.Rack, o.Rack)
}

func sameText(a, b *string) bool { return a == b || a != nil && b != nil && *a == *b }

// MemberState holds a member's epochs and assigned partitions.
type MemberState struct {
	Epoch, Previous int32
	Assigned        assignor.Assignment
}

// Member is one member of a group.
type Member struct {
	ID string
	Metadata
	MemberState
	group   *Group
	session timer.Timer[timerTarget]
	unheard bool // the member has sent no heartbeat since the group was loaded
	absent  bool // assignments leave the member out, and it keeps its last one; see absent.go
}

// State returns the group's state, as ListGroups names it.
func (g *Group) State() string {
	if len(g.list) == 0 {
		return "Empty"
	}
	return "Stable"
}

// Members returns the number of members.
func (g *Group) Members() int { return len(g.list) }

// IsEmpty reports whether the group has no members.
func (g *Group) IsEmpty() bool { return len(g.list) == 0 }

// Subscribed reports whether a member subscribes to the topic.
func (g *Group) Subscribed(topic string) bool { return g.names[topic] > 0 }

// indexOf returns the index in g.list of the member with this id. If there is no such member, it
// returns false and the index where the member would be inserted.
func (g *Group) indexOf(id string) (int, bool) {
	return slices.BinarySearchFunc(g.list, id, func(m *Member, id string) int { return strings.Compare(m.ID, id) })
}

// currentSettings returns the group's settings.
func (g *Group) currentSettings() *modern.Settings {
	if g.settingsVersion != g.groups.settingsVersion {
		g.settings, g.settingsVersion = g.groups.cfg.Settings(g.ID), g.groups.settingsVersion
	}
	return &g.settings
}

// assignmentDiffers compares the partitions in the target assignments with the initialized partitions of
// the subscribed topics. It returns true if they differ.
func (g *Group) assignmentDiffers(subscribed []modern.Topic) bool {
	if len(g.list) == 0 || len(g.states.initialized) == 0 {
		return false
	}
	assigned := map[ids.TopicID]map[int32]struct{}{}
	for id, target := range g.targets {
		if m := g.members[id]; m != nil && m.absent {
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

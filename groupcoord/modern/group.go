package modern

import (
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/groupcoord/rebalance"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// FirstEpoch is the epoch of a new group and of its assignment.
const FirstEpoch = 1

// NoAssignment is the assignment epoch after the record of the assignment was deleted.
const NoAssignment = -1

// Group is the part of a group that all kinds have: its epochs, members and settings.
type Group[M anyMember] struct {
	groupState
	List    []M // all members, ordered by id; changed only by AddMember and RemoveMember
	byID    map[string]M
	statics map[string]M
}

// groupState is the part of a Group that does not depend on the type of its members.
type groupState struct {
	ID              string
	Epoch           int32
	Hash            int64 // of the metadata of the group's topics, see Subscriptions.Hash
	AssignmentEpoch int32
	AssignedAt      int64 // ms, when the target assignment was computed; 0: unknown
	// ChangedAt is the timestamp, in ms, of the last record of a consumer group or a streams group. A member that leaves
	// begins a new epoch, so compaction keeps a record with the time at which the group became empty.
	ChangedAt int64
	History   rebalance.History

	table           *tableState
	counted         countedBytes
	stored          bool // the group is in its table
	hasJob          bool
	wakeTimer       Timer
	fenceLimit      int // members that one decision may fence
	settings        Settings
	settingsVersion uint64 // value of tableState.settingsVersion when the group last read its settings
}

func (g *Group[M]) group() *Group[M] { return g }

// Stored reports whether the group is in its table: it has records, and was not deleted.
func (g *groupState) Stored() bool { return g.stored }

// Members returns the number of members.
func (g *Group[M]) Members() int { return len(g.List) }

// IsEmpty reports whether the group has no members.
func (g *Group[M]) IsEmpty() bool { return len(g.List) == 0 }

// Member returns the member with this id, or nil.
func (g *Group[M]) Member(id string) M { return g.byID[id] }

// Static returns the member with this instance id, or nil.
func (g *Group[M]) Static(instance string) M { return g.statics[instance] }

// IndexOf returns the member's index in g.List. If no member has this id, it returns false and the
// index at which the member would be inserted.
func (g *Group[M]) IndexOf(id string) (int, bool) {
	return slices.BinarySearchFunc(g.List, id, func(m M, id string) int { return strings.Compare(m.member().ID, id) })
}

// AddMember adds a member, when its first record is replayed. Its session begins with the first call
// of RestartSession.
func (g *Group[M]) AddMember(id string, m M) {
	*m.member() = Member{ID: id, in: &g.groupState}
	if g.byID == nil {
		g.byID = map[string]M{}
	}
	g.byID[id] = m
	at, _ := g.IndexOf(id)
	g.List = slices.Insert(g.List, at, m)
	g.table.members++
	g.table.withMembers[g.ID] = struct{}{}
}

// RemoveMember removes a member, and stops its timers.
func (g *Group[M]) RemoveMember(m M) {
	base := m.member()
	base.stopTimers()
	g.SetInstance(m, nil)
	at, _ := g.IndexOf(base.ID)
	g.List = slices.Delete(g.List, at, at+1)
	g.table.members--
	if delete(g.byID, base.ID); len(g.List) == 0 {
		delete(g.table.withMembers, g.ID)
		g.List, g.byID, g.statics = nil, nil, nil // they would keep their memory
	}
	base.addBytes(-base.bytes)
	base.removed = true
}

// SetInstance makes a member static, or dynamic if the instance id is nil.
func (g *Group[M]) SetInstance(m M, instance *string) {
	base := m.member()
	if old := base.instance; old != nil && g.statics[*old] == m {
		delete(g.statics, *old)
	}
	if base.instance = instance; instance != nil {
		if g.statics == nil {
			g.statics = map[string]M{}
		}
		g.statics[*instance] = m
	}
}

// CheckDelete returns an error if the group may not be deleted.
func (g *Group[M]) CheckDelete() *kerr.Error {
	if len(g.List) > 0 {
		return kerr.NonEmptyGroup
	}
	return nil
}

// Settings returns the group's current settings.
func (g *groupState) Settings() *Settings {
	if g.settingsVersion != g.table.settingsVersion {
		g.settings, g.settingsVersion = g.table.rules.Settings(g.ID), g.table.settingsVersion
	}
	return &g.settings
}

// EarliestAssignment returns when the next target assignment may be computed.
func (g *Group[M]) EarliestAssignment(now int64) int64 {
	return g.Settings().EarliestAssignment(g.AssignedAt, now, len(g.List))
}

// beatsPerSecond bounds the heartbeats per second of one group during a rebalance.
const beatsPerSecond = 5000

// waitInterval is the heartbeat interval, in ms, of a member that waits for partitions. Nobody reads them meanwhile.
const waitInterval = 100

// veryLargeGroup is the number of members above which a group is very large.
const veryLargeGroup = 1000

// IsVeryLarge reports whether the members whose partitions stay are in no hurry to reach a new epoch.
func (g *Group[M]) IsVeryLarge() bool { return len(g.List) > veryLargeGroup }

// RebalanceInterval returns the heartbeat interval during a rebalance, in ms.
func (g *Group[M]) RebalanceInterval() int32 {
	return g.shortInterval(g.table.rules.RebalanceInterval, len(g.List))
}

// WaitInterval returns the heartbeat interval, in ms, of each of this many members that wait for partitions.
func (g *groupState) WaitInterval(members int) int32 {
	return g.shortInterval(min(g.table.rules.RebalanceInterval, waitInterval), members)
}

// shortInterval returns the wanted interval, or the shortest that this many members may use at the same time.
func (g *groupState) shortInterval(wanted int32, members int) int32 {
	own := g.Settings().HeartbeatInterval
	if wanted <= 0 {
		return own
	}
	return min(own, max(wanted, int32(members*1000/beatsPerSecond)))
}

// Interval returns the heartbeat interval in ms. The interval is short during a rebalance and for some
// time after the rebalance, because changes often follow each other.
func (g *Group[M]) Interval(stable bool, now int64) int32 {
	own := g.Settings().HeartbeatInterval
	if !stable || now >= g.AssignedAt && now < g.AssignedAt+2*int64(own) {
		return g.RebalanceInterval()
	}
	return own
}

// EndRebalance is called when the group is stable or empty. It ends the running rebalance, unless the
// record of its epoch is not replayed yet.
func (g *groupState) EndRebalance(now int64) {
	if g.History.Running() && g.Epoch >= g.History.To() {
		done := g.History.End(now)
		g.countHistory()
		g.table.events = append(g.table.events, LogEvent{Group: g.ID, Epoch: g.Epoch, Text: "rebalanced", Rebalance: &done})
	}
}

// waitersShown is the largest number of members that a running rebalance lists by name.
const waitersShown = 20

// ListRebalances returns the last rebalances of the group, the newest last. pending() names a member and
// what it still has to do, or returns "" if the member has its target assignment.
func (g *Group[M]) ListRebalances(pending func(M) string) []extensions.Rebalance {
	if !g.History.Running() {
		return g.History.Rebalances(nil)
	}
	var waiting []string
	more := 0
	for _, m := range g.List {
		switch text := pending(m); {
		case text == "":
		case len(waiting) == waitersShown:
			more++
		default:
			waiting = append(waiting, text)
		}
	}
	if more > 0 {
		waiting = append(waiting, "and "+strconv.Itoa(more)+" more")
	}
	return g.History.Rebalances(waiting)
}

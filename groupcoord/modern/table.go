package modern

import (
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/timer"
)

// Rules are the broker's configuration of one kind of group.
type Rules struct {
	Name    string // the kind, as in ListGroups
	MaxSize int    // members of one group
	// RebalanceInterval is the heartbeat interval, in ms, of members while their group rebalances; 0:
	// the group's own interval.
	RebalanceInterval int32
	// Settings returns the current settings of a group.
	Settings func(group string) Settings
}

// anyMember is a pointer to a struct that embeds Member.
type anyMember interface {
	comparable
	member() *Member
}

// anyGroup is a pointer to a struct that embeds Group.
type anyGroup[M anyMember] interface {
	comparable
	group() *Group[M]
}

// Table holds the groups of one kind in one shard.
type Table[G anyGroup[M], M anyMember] struct {
	tableState
	Subscriptions *Subscriptions
	byID          map[string]G
}

// tableState is the part of a Table that its groups and members change.
type tableState struct {
	// InlineSize is the sum of members and partitions from which a group assigns in a Job.
	InlineSize int

	rules                   Rules
	withMembers             map[string]struct{} // changes of topics and settings concern only these groups
	timers                  timer.Queue[deadline]
	events                  []LogEvent // caused by replayed records
	rebalances              uint64
	members                 int
	groupBytes, memberBytes int // see Bytes
	// settingsVersion grows when settings change. A group with an older version reads its
	// settings again.
	settingsVersion uint64
}

// NewTable returns a table without groups. It must not be copied after its first use.
func NewTable[G anyGroup[M], M anyMember](rules Rules) Table[G, M] {
	return Table[G, M]{
		tableState:    tableState{InlineSize: inlineSize, rules: rules, withMembers: map[string]struct{}{}, settingsVersion: 1},
		Subscriptions: NewSubscriptions(), byID: map[string]G{},
	}
}

// Name returns the kind of the groups, as in ListGroups.
func (t *tableState) Name() string { return t.rules.Name }

// Get returns the group with this id, or nil.
func (t *Table[G, M]) Get(id string) G { return t.byID[id] }

// Has reports whether a group with this id exists.
func (t *Table[G, M]) Has(id []byte) bool {
	_, ok := t.byID[string(id)]
	return ok
}

// Len returns the number of groups.
func (t *Table[G, M]) Len() int { return len(t.byID) }

// IDs returns the ids of all groups in order.
func (t *Table[G, M]) IDs() []string {
	out := slices.AppendSeq(make([]string, 0, len(t.byID)), maps.Keys(t.byID))
	slices.Sort(out)
	return out
}

// NewGroup returns the value that a new group embeds. The group is not in the table until Add is
// called, because a decision may need a group whose records are never written.
func (t *Table[G, M]) NewGroup(id string) Group[M] {
	return Group[M]{groupState: groupState{
		ID: id, Epoch: FirstEpoch, AssignmentEpoch: FirstEpoch, table: &t.tableState, fenceLimit: maxFenced,
	}}
}

// Add adds a group, when its first record is replayed.
func (t *Table[G, M]) Add(g G) {
	g.group().stored = true
	t.byID[g.group().ID] = g
}

// Remove deletes a group and its timers.
func (t *Table[G, M]) Remove(g G) {
	base := g.group()
	for _, m := range base.List {
		m.member().stopTimers()
	}
	t.timers.Cancel(&base.wakeTimer)
	base.stored = false
	base.uncount()
	t.members -= len(base.List)
	delete(t.byID, base.ID)
	delete(t.withMembers, base.ID)
}

// Select returns the groups with members for which wanted() is true, in the order of their ids.
func (t *Table[G, M]) Select(wanted func(G) bool) []G {
	var names []string
	for id := range t.withMembers {
		if wanted(t.byID[id]) {
			names = append(names, id)
		}
	}
	slices.Sort(names)
	out := make([]G, len(names))
	for i, id := range names {
		out[i] = t.byID[id]
	}
	return out
}

// ForgetSettings makes all groups read their settings again.
func (t *tableState) ForgetSettings() { t.settingsVersion++ }

// SettingsVersion returns a number above 0, which grows with each call of ForgetSettings.
func (t *tableState) SettingsVersion() uint64 { return t.settingsVersion }

// Members returns the number of members in all groups.
func (t *tableState) Members() int { return t.members }

// Rebalances returns how many times the epoch of any group has grown.
func (t *tableState) Rebalances() uint64 { return t.rebalances }

// CountRebalance must be called for each decision that begins a new group epoch.
func (t *tableState) CountRebalance() { t.rebalances++ }

// TakeEvents returns and clears the events that replayed records have caused.
func (t *tableState) TakeEvents() []LogEvent {
	out := t.events
	t.events = nil
	return out
}

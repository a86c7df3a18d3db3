package share

import (
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/assignor"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/groupcoord/timer"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Config is the broker's configuration of share groups.
type Config struct {
	MaxSize   int  // largest number of members in a group (group.share.max.size)
	RackAware bool // the assignor is "rack", not "simple" (group.share.assignors)
	// RebalanceInterval is the heartbeat interval, in ms, of members that wait for a new assignment. If it
	// is 0, these members use the normal heartbeat interval of the group.
	RebalanceInterval int32
	// Settings returns the current settings of a group.
	Settings func(group string) modern.Settings
}

// Decision is the result of a call. The caller appends the records and logs the events. After the
// records are committed, the caller creates the share states that are listed in the field Initialize,
// and reports the result with StatesInitialized. If the append fails, the caller must call Failed.
type Decision struct {
	Records    []runtime.Record
	Initialize *Initialization
	Events     []LogEvent
	// Regrouped says that the decision changes more than the state of one member.
	Regrouped bool
	group     *Group
	// requested is the same as Initialize. It remains if the caller creates the states itself and clears
	// Initialize.
	requested *Initialization
	left      *Member                     // the member whose request to leave caused this decision
	expired   []*timer.Timer[timerTarget] // the timers whose firing caused this decision
}

// Initialization lists the partitions of a group whose share state has to be created.
type Initialization struct {
	Group      string
	Epoch      int32 // the group epoch, which becomes the state epoch
	Partitions []ids.TopicIDPartition
	// Offsets are the start offsets of the partitions. For ids.NoOffset, share.auto.offset.reset
	// determines the start offset.
	Offsets []ids.Offset
}

// LogEvent is an event for the broker's log.
type LogEvent struct {
	Group string
	Epoch int32 // the group epoch after the decision
	Text  string
}

// Groups holds the share groups of one shard.
type Groups struct {
	cfg           Config
	byID          map[string]*Group
	withMembers   map[string]*Group              // changes of topics and settings concern only these groups
	withStates    modern.GroupIndex[ids.TopicID] // groups whose partitionStates name the topic
	subscriptions *modern.Subscriptions
	timers        timer.Queue[timerTarget]
	notifications []string // groups that have changed, so that heartbeats of their members may get new answers
	rebalances    uint64
	// settingsVersion grows when settings change. A group with an older version reads its
	// settings again.
	settingsVersion uint64
}

// New returns an empty Groups.
func New(cfg Config) *Groups {
	subscriptions := modern.NewSubscriptions()
	subscriptions.HashRackOrder = cfg.RackAware
	return &Groups{cfg: cfg, byID: map[string]*Group{}, withMembers: map[string]*Group{}, subscriptions: subscriptions, settingsVersion: 1}
}

// Get returns the group with this id, or nil.
func (gs *Groups) Get(id string) *Group { return gs.byID[id] }

// Len returns the number of groups.
func (gs *Groups) Len() int { return len(gs.byID) }

// IDs returns the ids of all groups in order.
func (gs *Groups) IDs() []string {
	out := make([]string, 0, len(gs.byID))
	for id := range gs.byID {
		out = append(out, id)
	}
	slices.Sort(out)
	return out
}

// Deadline returns the time at which Expire has something to do.
func (gs *Groups) Deadline() (int64, bool) { return gs.timers.Next() }

// Shift moves all deadlines by the given number of milliseconds, after a change of the wall clock.
func (gs *Groups) Shift(ms int64) {
	gs.timers.Shift(ms)
	for _, g := range gs.withMembers {
		g.absentAt += ms
	}
}

// SettingsChanged makes all groups read their settings again. A group that waits for its next assignment
// is examined at once, because the assignment interval may be shorter now.
func (gs *Groups) SettingsChanged(now int64) {
	gs.settingsVersion++
	for _, g := range modern.Select(gs.withMembers, func(g *Group) bool { return g.epoch > g.assignmentEpoch }) {
		gs.wake(g, now)
	}
}

// Rebalances returns how many times a group epoch has grown.
func (gs *Groups) Rebalances() uint64 { return gs.rebalances }

// TopicsChanged must be called after topics were created, changed or deleted. The groups that
// subscribe to these topics are examined at once.
func (gs *Groups) TopicsChanged(names []string, now int64) {
	gs.subscriptions.TopicsChanged(names)
	for _, g := range modern.Select(gs.withMembers, func(g *Group) bool { return slices.ContainsFunc(names, g.Subscribed) }) {
		gs.wake(g, now)
	}
}

// HasNotifications reports whether a group has changed since the last call of TakeNotifications.
func (gs *Groups) HasNotifications() bool { return len(gs.notifications) > 0 }

// TakeNotifications calls f for each group that has changed since the last call, so that heartbeats of
// its members may get new answers.
func (gs *Groups) TakeNotifications(f func(group string)) {
	list := gs.notifications
	gs.notifications = nil
	for _, id := range list {
		f(id)
	}
}

func (gs *Groups) notify(g *Group) {
	if n := len(gs.notifications); n == 0 || gs.notifications[n-1] != g.ID {
		gs.notifications = append(gs.notifications, g.ID)
	}
}

// newGroup returns an empty group that is not yet in byID.
func (gs *Groups) newGroup(id string) *Group {
	return &Group{
		ID: id, groups: gs, epoch: firstEpoch, assignmentEpoch: firstEpoch,
		members: map[string]*Member{}, targets: map[string]assignor.Assignment{}, names: map[string]int{},
		states: partitionStates{initializing: topics{}, initialized: topics{}, deleting: map[ids.TopicID]string{}},
	}
}

// remove deletes a group and its timers.
func (gs *Groups) remove(g *Group) {
	for _, m := range g.list {
		gs.timers.Cancel(&m.session)
		gs.subscriptions.Release(m.Topics)
	}
	gs.timers.Cancel(&g.wakeTimer)
	g.states.eachTopic(func(id ids.TopicID) { gs.withStates.Remove(id, g.ID) })
	delete(gs.byID, g.ID)
	delete(gs.withMembers, g.ID)
	gs.notify(g)
}

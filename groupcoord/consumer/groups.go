package consumer

import (
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/rebalance"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/groupcoord/timer"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Config is the broker's configuration of consumer groups. Times are in ms.
type Config struct {
	MaxSize        int      // members of one group, group.consumer.max.size
	ClassicMaxSize int      // group.max.size, the limit for groups that are converted to the classic protocol
	Assignors      []string // available server-side assignors, the default first
	Upgrade        bool     // group.consumer.migration.policy
	Downgrade      bool
	RegexRefresh   int64 // interval after which regular expressions are matched again
	// RebalanceInterval is the heartbeat interval of members while their group rebalances; 0:
	// the group's own interval.
	RebalanceInterval int32
	// Settings returns the current settings of a group.
	Settings func(group string) modern.Settings
}

// Decision is the result of a call. The caller must append its Records and log its Events. If the
// append fails, the caller must call Failed.
type Decision struct {
	Records []runtime.Record
	// Split allows the records to be appended in several batches. The group is valid after each batch. If
	// a batch fails, the next heartbeat writes the missing records.
	Split  bool
	Events []LogEvent
	// Downgraded is set if the records of this decision convert the group to the classic protocol.
	Downgraded *Downgrade
	// Match is nil or a matcher that the caller must run on another goroutine. When the matcher has
	// finished, the caller passes it to MatchingDone.
	Match   *TopicMatcher
	group   *Group
	left    *Member                     // the member whose request to leave has caused this decision
	expired []*timer.Timer[timerTarget] // timers that have caused this decision
}

// LogEvent is an event for the broker's log.
type LogEvent struct {
	Group     string
	Epoch     int32 // the group epoch after the decision
	Text      string
	Rebalance *rebalance.Rebalance // the rebalance that ended with the event, or nil
}

func newRefusal(code *kerr.Error, message string) *modern.Refusal {
	return &modern.Refusal{Error: code, Message: message}
}

// Groups holds the consumer groups of one shard.
type Groups struct {
	cfg           Config
	byID          map[string]*Group
	withMembers   map[string]*Group // changes of topics and settings concern only these groups
	timers        timer.Queue[timerTarget]
	subscriptions *modern.Subscriptions
	notifications []notification
	unwritten     map[string]*Group // groups that are being created, until their first record is replayed
	// newTopics is the version of the image in which topics were last created. Regular
	// expressions that were matched against an older image are matched again.
	newTopics int64
	// settingsVersion grows when settings change. A group with an older version reads its
	// settings again.
	settingsVersion uint64
	events          []LogEvent // caused by replayed records
	rebalances      uint64
}

// New returns the Groups of one shard, which contain no group yet.
func New(cfg Config) *Groups {
	return &Groups{cfg: cfg, byID: map[string]*Group{}, withMembers: map[string]*Group{}, subscriptions: modern.NewSubscriptions(), unwritten: map[string]*Group{}, newTopics: -1, settingsVersion: 1}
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

// Deadline returns the time at which Expire must be called next; false if no timer is set.
func (gs *Groups) Deadline() (int64, bool) { return gs.timers.Next() }

// Shift moves all deadlines by the given number of milliseconds, because the clock was set.
func (gs *Groups) Shift(ms int64) { gs.timers.Shift(ms) }

// SettingsChanged makes all groups read their settings again. If a group waits for its next assignment,
// its timer is set again, because the assignment interval may be shorter now.
func (gs *Groups) SettingsChanged(now int64) {
	gs.settingsVersion++
	for _, g := range modern.Select(gs.withMembers, (*Group).needsAssignment) {
		gs.scheduleAssignment(g, now)
	}
}

// Rebalances counts how many times the epoch of any group has grown.
func (gs *Groups) Rebalances() uint64 { return gs.rebalances }

// ensure returns the group with this id. If the group does not exist, ensure creates it, because one
// of its records is being replayed.
func (gs *Groups) ensure(id string) *Group {
	g := gs.byID[id]
	if g == nil {
		g = gs.newGroup(id)
		gs.byID[id] = g
		if d := gs.unwritten[id]; d != nil {
			g.history, g.hashEpoch, g.describes, g.describesKnown = d.history, d.hashEpoch, d.describes, d.describesKnown
			delete(gs.unwritten, id)
		}
	}
	return g
}

// newGroup returns an empty group that is not yet in byID.
func (gs *Groups) newGroup(id string) *Group {
	return &Group{
		ID: id, groups: gs, epoch: firstEpoch, assignmentEpoch: firstEpoch,
		members: map[string]*Member{}, statics: map[string]*Member{}, targets: map[string]target{},
		partitions: map[ids.TopicIDPartition]partitionState{}, sets: map[*modern.Set]int{}, names: map[string]int{},
		assignors: map[string]int{}, fenceLimit: maxFenced,
	}
}

// remove deletes a group and its timers.
func (gs *Groups) remove(g *Group) {
	for _, m := range g.list {
		gs.stopTimers(m)
	}
	for s := range g.sets {
		gs.subscriptions.Release(s)
	}
	gs.timers.Cancel(&g.assignTimer)
	gs.timers.Cancel(&g.matchTimer)
	delete(gs.byID, g.ID)
	delete(gs.withMembers, g.ID)
}

// TakeEvents returns and clears the events that replayed records have caused.
func (gs *Groups) TakeEvents() []LogEvent {
	out := gs.events
	gs.events = nil
	return out
}

// TopicsChanged must be called when topics were created, changed or deleted. The groups that subscribe
// to these topics examine them at once. The parameter `created` must be true if at least one of the
// topics is new.
func (gs *Groups) TopicsChanged(names []string, created bool, ctx modern.DecisionContext) {
	gs.subscriptions.TopicsChanged(names)
	if created {
		gs.newTopics = ctx.Image.Version()
	}
	concerned := func(g *Group) bool { return len(g.regexes) > 0 || slices.ContainsFunc(names, g.Subscribed) }
	for _, g := range modern.Select(gs.withMembers, concerned) {
		if slices.ContainsFunc(names, g.Subscribed) {
			g.forgetHash()
			gs.scheduleAssignment(g, ctx.Now)
		}
		if created && len(g.regexes) > 0 {
			gs.scheduleMatching(g, ctx.Now)
		}
	}
}

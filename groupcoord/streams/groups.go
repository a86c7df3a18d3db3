package streams

import (
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/modern"
)

// Config is the broker's configuration of streams groups.
type Config struct {
	MaxSize int // members of one group, group.streams.max.size
	// Descriptions makes the groups ask their members for a description of the topology (KIP-1331).
	Descriptions bool
	// RebalanceInterval is the heartbeat interval, in ms, of members while their group rebalances; 0:
	// the group's own interval.
	RebalanceInterval int32
	// Settings returns the current settings of a group.
	Settings func(group string) Settings
}

// Settings are the settings that a group may override.
type Settings struct {
	modern.Settings
	InitialDelay       int32 // ms for which an empty group waits for more members
	TaskOffsetInterval int32 // ms between two reports of a member's task offsets
	Standbys           int32 // of each stateful task
	Warmups            int32 // of the whole group at one time
	AcceptableLag      int64 // records that a task's state may lack when the task moves
	RackTags           []string
}

// Decision is the result of a call, see modern.Decision.
type Decision struct {
	modern.Decision
	// Measure is nil or has partitions whose ends the caller must look up, and pass to Measured.
	Measure *Measurement
}

// Groups holds the streams groups of one shard.
type Groups struct {
	modern.Table[*Group, *Member]
	cfg     Config
	joining map[string]joiner // by group id
}

// joiner has what a join has brought besides its records, until these are replayed. A group has at most
// one, because its records are appended before its next request is decided.
type joiner struct {
	group  *Group // may not be in the table yet
	member string
	memberMemory
	delays bool // the member begins the initial delay
}

// New returns the Groups of one shard, which contain no group yet.
func New(cfg Config) *Groups {
	rules := modern.Rules{
		Name: "streams", MaxSize: cfg.MaxSize, RebalanceInterval: cfg.RebalanceInterval,
		Settings: func(group string) modern.Settings { return cfg.Settings(group).Settings },
	}
	return &Groups{Table: modern.NewTable[*Group](rules), cfg: cfg, joining: map[string]joiner{}}
}

// SettingsChanged makes all groups read their settings again, and act on them.
func (gs *Groups) SettingsChanged(now int64) {
	gs.ForgetSettings()
	for _, g := range gs.Select(func(*Group) bool { return true }) {
		g.Wake(now)
	}
}

// TopicsChanged must be called when topics were created, changed or deleted. The groups whose topologies
// name these topics examine them at once.
func (gs *Groups) TopicsChanged(names []string, _ bool, ctx modern.DecisionContext) {
	gs.Subscriptions.TopicsChanged(names)
	for _, g := range gs.Select(func(g *Group) bool { return slices.ContainsFunc(names, g.topology.topics.Has) }) {
		g.layout = nil
		g.Wake(ctx.Now)
	}
}

// Warmups returns the number of tasks that warm up now.
func (gs *Groups) Warmups() int {
	n := 0
	for _, g := range gs.Select(func(g *Group) bool { return g.warmups > 0 }) {
		n += g.warmups
	}
	return n
}

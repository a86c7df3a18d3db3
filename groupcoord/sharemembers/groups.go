package sharemembers

import (
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/assignor"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/groupcoord/starts"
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
	// NewIn returns the partitions of a topic that are new to a group, in order. It may be nil.
	NewIn func(group string, t modern.Topic, image modern.Image) []int32
	// Starts has the names of the topics of queues.
	Starts *starts.Table
	// IsQueue reports whether a group is a queue. If it is nil, none is.
	IsQueue func(group string) bool
	// IsClosed reports whether a mirror or a restore still writes a topic and its offsets. Queues need it, NewIn and Starts.
	IsClosed func(topic string) bool
}

// Decision is the result of a call, see modern.Decision. After the records are committed, the caller
// creates the share states that are listed in the field Initialize, and reports the result with
// StatesInitialized.
type Decision struct {
	modern.Decision
	Initialize *Initialization
	// Regrouped says that the decision changes more than the state of one member.
	Regrouped bool
	// requested is the same as Initialize. It remains if the caller creates the states itself and clears
	// Initialize.
	requested *Initialization
}

// write returns a decision that only appends a record.
func (g *Group) write(r runtime.Record) Decision {
	return Decision{Decision: modern.Decision{Group: g.ID, Records: []runtime.Record{r}}}
}

// Initialization lists the partitions of a group whose share state has to be created.
type Initialization struct {
	Group      string
	Epoch      int32 // the group epoch, which becomes the state epoch
	Partitions []ids.TopicIDPartition
	// Offsets are the start offsets of the partitions. For ids.NoOffset, share.auto.offset.reset
	// determines the start offset.
	Offsets []ids.Offset
	copied  map[int]deliverystate.State // by index, for the partitions that get more than a start offset
}

// State returns the argument of deliverystate.Persister.Initialize for Partitions[i].
func (init *Initialization) State(i int) deliverystate.State {
	s := init.copied[i]
	s.StateEpoch, s.StartOffset = init.Epoch, init.Offsets[i]
	return s
}

// Groups holds the share groups of one shard.
type Groups struct {
	modern.Table[*Group, *Member]
	cfg        Config
	withStates modern.GroupIndex[ids.TopicID] // groups whose partitionStates name the topic
	states     int                            // the sum of partitionStates.count
	retired    retiredEpochs
	queues     map[string]*Group // by id; see indexQueue
}

// New returns an empty Groups.
func New(cfg Config) *Groups {
	rules := modern.Rules{Name: "share", MaxSize: cfg.MaxSize, RebalanceInterval: cfg.RebalanceInterval, Settings: cfg.Settings}
	gs := &Groups{Table: modern.NewTable[*Group](rules), cfg: cfg, queues: map[string]*Group{}}
	gs.Subscriptions.HashRackOrder = cfg.RackAware
	return gs
}

// Shift moves all deadlines by the given number of milliseconds, after a change of the wall clock.
func (gs *Groups) Shift(ms int64) {
	gs.Table.Shift(ms)
	for _, g := range gs.Select(func(*Group) bool { return true }) {
		g.absentAt += ms
	}
}

// SettingsChanged makes all groups read their settings again. A group that waits for its next assignment
// is examined at once, because the assignment interval may be shorter now. So is one that has got or lost its options.
func (gs *Groups) SettingsChanged(now int64) {
	gs.ForgetSettings()
	for _, g := range gs.Select(func(g *Group) bool { return g.Epoch > g.AssignmentEpoch || g.overlap != g.wantedOverlap() }) {
		g.Wake(now)
	}
}

// TopicsChanged must be called after topics were created, changed or deleted. The groups that
// subscribe to these topics are examined at once.
func (gs *Groups) TopicsChanged(names []string, _ bool, ctx modern.DecisionContext) {
	gs.Subscriptions.TopicsChanged(names)
	for _, g := range gs.Select(func(g *Group) bool { return slices.ContainsFunc(names, g.Subscribed) }) {
		g.Wake(ctx.Now)
	}
	gs.wakeQueues(names, ctx)
}

// States returns the number of share partitions of all groups.
func (gs *Groups) States() int { return gs.states }

// NewStates returns the number of share partitions that a subscription adds to a group, which need not exist.
func (gs *Groups) NewStates(group string, topics []string, image modern.Image) (count int) {
	var known partitionStates
	if g := gs.Get(group); g != nil {
		known = g.states
	}
	for _, name := range topics {
		if t, exists := image.Topic(name); exists {
			count += max(int(t.Partitions)-known.countOf(t.ID), 0)
		}
	}
	return count
}

// newGroup returns an empty group that is not yet in the table.
func (gs *Groups) newGroup(id string) *Group {
	return &Group{
		Group: gs.NewGroup(id), groups: gs, targets: map[string]assignor.Assignment{}, names: map[string]int{},
		states: partitionStates{initializing: topics{}, initialized: topics{}, deleting: map[ids.TopicID]string{}},
	}
}

// remove deletes a group and its timers.
func (gs *Groups) remove(g *Group) {
	for _, m := range g.List {
		gs.Subscriptions.Release(m.Topics)
	}
	g.states.eachTopic(func(id ids.TopicID) { gs.withStates.Remove(id, g.ID) })
	gs.states -= g.states.count()
	delete(gs.queues, g.ID)
	gs.Remove(g)
}

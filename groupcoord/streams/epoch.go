package streams

import (
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
)

// change collects the records and log events of one decision about a group.
type change struct {
	gs       *Groups
	g        *Group
	ctx      modern.DecisionContext
	out      []runtime.Record
	events   []modern.LogEvent
	reasons  []string // for a new group epoch
	job      *modern.Job
	together int // see modern.Decision.Together

	// These fields are nil unless a heartbeat has caused the decision.
	draft    *Member // the sender, with the changes of the decision
	old      *Member // what the draft is a copy of; nil for a new member
	replaced *Member // equals old if a static member returns

	// These fields have the group's values after the decision.
	topology               *storedTopology
	layout                 *layout
	epoch, assignmentEpoch int32
	delayed                bool                // the initial delay is running
	targets                map[string]holdings // nil unless the decision has computed them
	members                []*Member           // to which these targets were assigned
	// awaitsReport says that a revocation waits for a newer report of the member.
	awaitsReport bool
}

func (c *change) addReason(why string) { c.reasons = append(c.reasons, why) }

func (c *change) log(text string) {
	c.events = append(c.events, modern.LogEvent{Group: c.g.ID, Epoch: c.epoch, Text: text})
}

func (c *change) decision() Decision {
	d := modern.Decision{Group: c.g.ID, Records: c.out, Events: c.events, Split: true, Together: c.together, Job: c.job}
	return Decision{Decision: d}
}

// currentLayout returns the layout of the topology that the group has after the decision.
func (c *change) currentLayout() *layout {
	switch {
	case c.layout != nil:
	case c.topology == c.g.topology:
		c.layout = c.g.currentLayout(c.ctx.Image)
	default:
		c.layout = c.gs.layoutOf(c.topology, c.ctx.Image)
	}
	return c.layout
}

// The keys of the assignment's settings in records.
const (
	standbysKey = "num.standby.replicas"
	rackTagsKey = "rack.aware.assignment.tags"
)

// assignmentConfigs returns the settings that an assignment depends on, as Kafka stores them.
func (s *Settings) assignmentConfigs() []records.LastAssignmentConfig {
	out := []records.LastAssignmentConfig{{Key: standbysKey, Value: strconv.Itoa(int(s.Standbys))}}
	if len(s.RackTags) > 0 {
		out = append(out, records.LastAssignmentConfig{Key: rackTagsKey, Value: strings.Join(s.RackTags, ",")})
	}
	return out
}

// advance begins a new group epoch if the members, the topics or the settings have changed. It computes a
// new target assignment if the group needs one and may have it now.
func (c *change) advance() {
	g, l := c.g, c.currentLayout()
	c.epoch, c.assignmentEpoch = g.Epoch, g.AssignmentEpoch
	configs := g.ownSettings().assignmentConfigs()
	switch {
	case len(c.reasons) > 0:
	case l.hash != g.Hash || l.validated != g.metadata.ValidatedTopologyEpoch:
		c.addReason("the metadata of a topic changed")
	case !slices.Equal(configs, g.metadata.LastAssignmentConfigs):
		c.addReason("the settings changed")
	}
	if len(c.reasons) > 0 {
		v := g.metadata
		v.MetadataHash, v.ValidatedTopologyEpoch, v.LastAssignmentConfigs = l.hash, l.validated, configs
		if c.topology != g.topology {
			forgetStoredDescription(&v)
		}
		c.beginEpoch(v)
	}
	switch at := g.EarliestAssignment(c.ctx.Now); {
	case c.epoch <= g.AssignmentEpoch || c.delayed || g.HasJob():
	case c.ctx.Now < at:
		g.Wake(at)
	case c.assignsInline():
		c.assign()
	case c.draft == nil && len(c.out) == 0: // otherwise the replay of the epoch wakes the group
		c.job = c.startJob()
	}
}

// beginEpoch writes the group's metadata with the next epoch.
func (c *change) beginEpoch(v records.StreamsGroupMetadataValue) {
	c.epoch = c.g.Epoch + 1
	v.Epoch = c.epoch
	c.out = append(c.out, modern.Put(&records.StreamsGroupMetadataKey{GroupID: c.g.ID}, &v))
	c.together = len(c.out)
}

// recordRebalance counts a new epoch and records its reasons, when the decision can no longer be refused.
func (c *change) recordRebalance() {
	g := c.g
	if c.epoch == g.Epoch {
		return
	}
	c.gs.CountRebalance()
	for _, why := range c.reasons {
		g.History.AddReason(why)
	}
	g.History.Begin(g.AssignmentEpoch, c.epoch, "", c.ctx.Now)
}

// fence removes members. An empty group needs no assignment, so its assignment epoch follows at once.
func (c *change) fence(gone []*Member) Decision {
	g := c.g
	for _, m := range gone {
		c.out = memberTombstones(c.out, g.ID, m.ID)
	}
	c.beginEpoch(g.metadata)
	if len(gone) == len(g.List) {
		c.out = append(c.out, assignmentRecord(g.ID, c.epoch, 0))
	}
	c.recordRebalance()
	d := c.decision()
	d.Split = false // without the new epoch, the tasks of these members would stay unassigned
	return d
}

package streams

import (
	"fmt"
	"strings"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/streams/topology"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Reply is the answer to a heartbeat.
type Reply struct {
	modern.Reply
	// Create has the internal topics that the broker must create. It must not be changed.
	Create []kmsg.CreateTopicsRequestTopic
	// Idle says that the answer contains nothing new and that no change is pending.
	Idle     bool
	assigned holdings
	statuses []status
}

type status = kmsg.StreamsGroupHeartbeatResponseStatus

// The status codes that do not concern topics.
const (
	staleTopology       = 0
	shutdownApplication = 4
	assignmentDelayed   = 5
	missingClientTags   = 6
)

// warmupReportInterval is the time between two reports of a member with warm-ups, in ms.
const warmupReportInterval = 100

// reply returns the answer to a heartbeat. `was` has the member's tasks before the decision.
func (c *change) reply(b *HeartbeatRequest, was holdings) Reply {
	r, g, d := b.Req, c.g, c.draft
	out := Reply{Create: c.currentLayout().Create, assigned: d.assigned, statuses: c.statuses(r.Version)}
	out.MemberID, out.Epoch = d.ID, d.epoch
	// A member that reports other tasks than its own may have lost an answer. Kafka does not repeat the
	// tasks then, and such a member misses them until its assignment changes again.
	out.Assignment = r.MemberEpoch == modern.EpochJoin || !d.assigned.sameRoles(was) || reportedBy(r).differsFrom(d.assigned)
	// A report may also equal the assignment because the lost answer took back tasks that the member has yet to start.
	out.Assignment = out.Assignment || !d.confirmed && r.ActiveTasks != nil && r.MemberEpoch != d.epoch
	told := d.statuses
	d.statuses = 0
	for _, s := range out.statuses {
		d.statuses |= 1 << s.StatusCode
	}
	// A member with warm-ups reports its progress with each heartbeat.
	warms := g.warmups > 0 && d.assigned.count(warmup) > 0
	busy := d.status == unrevoked || c.awaitsReport || warms
	out.Idle = len(c.out) == 0 && !out.Assignment && !busy && r.MemberEpoch == d.epoch && told == d.statuses && !g.needsEndpoints(d, r, c.ctx.Now)
	justBegun := c.ctx.Now < g.AssignedAt+int64(g.Settings().HeartbeatInterval) // later, the creation of topics has probably failed
	waits := d.statuses&(1<<assignmentDelayed) != 0 || d.statuses&(1<<topology.MissingInternalTopics) != 0 && justBegun
	out.Interval = g.Interval(g.atRest() && len(c.out) == 0 && !busy && !waits, c.ctx.Now)
	if d.status == unreleased && d.statuses == 0 {
		out.Interval = g.WaitInterval(len(g.List) - g.reconciled)
	}
	// A task that its owner has released does not run until the next heartbeat of the member with its warm-up.
	if warms && d.statuses == 0 && out.Interval < g.Settings().HeartbeatInterval {
		out.Interval = min(out.Interval, warmupReportInterval)
	}
	// The Java client logs each answer that has a status. It gives up on a missing source topic after two intervals.
	if d.statuses&(1<<topology.MissingSourceTopics) != 0 || d.statuses != 0 && out.Idle && !waits && g.atRest() {
		out.Interval, out.FixedInterval = g.Settings().HeartbeatInterval, true
	}
	return out
}

// statuses returns the member's statuses in Kafka's order.
func (c *change) statuses(version int16) (out []status) {
	g, d := c.g, c.draft
	add := func(code int8, detail string) { out = append(out, status{StatusCode: code, StatusDetail: detail}) }
	if d.metadata.TopologyEpoch < c.topology.Epoch {
		add(staleTopology, fmt.Sprintf("The member's topology epoch %d is behind the group's topology epoch %d.", d.metadata.TopologyEpoch, c.topology.Epoch))
	}
	switch {
	case c.delayed:
		add(assignmentDelayed, "Assignment delayed due to the configured initial rebalance delay.")
	case c.epoch > c.assignmentEpoch && len(d.assigned) == 0 && g.Settings().AssignmentInterval > 0:
		// Kafka sends this status to all members. The Java client then stops processing the tasks that it has.
		add(assignmentDelayed, "Assignment delayed due to the configured assignment interval.")
	}
	if s := c.currentLayout().Status; s != nil {
		add(s.Code, s.Detail)
	}
	if g.shutdownBy != "" {
		add(shutdownApplication, "Streams group member "+g.shutdownBy+" encountered a fatal error and requested a shutdown for the entire application.")
	}
	var missing []string
	for _, key := range g.ownSettings().RackTags {
		if _, ok := d.tag(key); !ok && version >= 1 {
			missing = append(missing, key)
		}
	}
	if missing != nil {
		add(missingClientTags, "Missing required client tags for rack-aware standby assignment: ["+strings.Join(missing, ", ")+
			"]. Configure them via 'client.tag.<tagKey>' in your Streams config.")
	}
	return out
}

// Response returns the response to a heartbeat. It must be called after the records of the decision were
// replayed, because the endpoints include the member's own changes.
func (gs *Groups) Response(req *kmsg.StreamsGroupHeartbeatRequest, a *Reply, ctx modern.DecisionContext) *kmsg.StreamsGroupHeartbeatResponse {
	r := kmsg.NewPtrStreamsGroupHeartbeatResponse()
	r.Version, r.MemberID, r.MemberEpoch, r.HeartbeatIntervalMillis = req.Version, a.MemberID, a.Epoch, a.Interval
	r.Status = append([]status{}, a.statuses...) // the client keeps its last statuses if the list is null
	if a.Assignment {
		r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = a.assigned.onWire(active), a.assigned.onWire(standby), a.assigned.onWire(warmup)
	}
	g := gs.Get(req.Group)
	if g == nil || a.Epoch < 0 {
		return r
	}
	settings := g.ownSettings()
	r.TaskOffsetIntervalMillis, r.AcceptableRecoveryLag, r.EndpointInformationEpoch = settings.TaskOffsetInterval, settings.AcceptableLag, req.EndpointInformationEpoch
	m := g.Member(a.MemberID)
	if m == nil {
		return r
	}
	if g.warmups > 0 && a.assigned.count(warmup) > 0 {
		r.TaskOffsetIntervalMillis = min(r.TaskOffsetIntervalMillis, warmupReportInterval)
	}
	if g.needsEndpoints(m, req, ctx.Now) {
		m.endpointsAt = ctx.Now
		r.EndpointInformationEpoch, r.PartitionsByUserEndpoint = g.endpoints.epoch, g.listEndpoints(ctx.Image)
	}
	r.TopologyDescriptionRequired = req.Version >= 1 && g.asksForDescription(m, ctx.Now)
	return r
}

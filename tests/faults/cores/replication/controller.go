package replication

import (
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/gregorbroker/gregor/controller/active"
	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var (
	errTimeout      = errors.New("request timed out")
	errDisconnected = errors.New("disconnected")
)

// step contains the records of one decision in the metadata log, and the image that includes them.
type step struct {
	delta *image.Delta
	image *image.Image
	cause cause
	reply func() // runs when the records are committed
}

// controller is the active controller and the metadata log. Records are committed some ms after they
// are appended. A failover loses the records that are not committed. It replaces controller/active and the quorum:
// the decisions are the real ones, but two controllers never overlap, none shares a node with a broker, and none resigns.
// Plans with combined nodes have all that (combined_nodes.go).
type controller struct {
	s         *simulation
	node      decide.Node
	rnd       *rand.Rand
	steps     []step
	committed int  // number of committed steps
	balances  bool // preferred elections wait for their leaders
	next      ids.Offset
	sessions  *decide.Sessions
	term      int   // counts failovers
	down      bool  // no controller is active
	cause     cause // of the running decision
	// causes has the cause of each batch that a combined node has appended, by its first offset.
	causes map[ids.OffsetAndEpoch]cause
}

func newController(s *simulation, settings map[string]string) *controller {
	values := resolve(settings, map[string]string{"node.id": "100", "process.roles": "controller", "controller.listener.names": "C", "listeners": "C://:9093", "controller.quorum.voters": "100@c:9093"})
	c := &controller{s: s, rnd: rand.New(rand.NewPCG(s.cfg.Seed, 100)), next: 1,
		causes: map[ids.OffsetAndEpoch]cause{},
		node:   decide.Node{ID: controllerID, Incarnation: ids.UUID{100}, ClusterID: "sim", Config: values}}
	c.steps = []step{{image: image.Empty()}}
	c.committed = 1
	c.sessions = decide.NewSessions(image.Empty(), s.plan.session, 0)
	return c
}

func resolve(settings, more map[string]string) *configs.Values {
	all := map[string]string{}
	for _, m := range []map[string]string{settings, more} {
		for k, v := range m {
			all[k] = v
		}
	}
	v, err := configs.Resolve(all)
	if err != nil {
		fail("configuration: %v", err)
	}
	return v
}

// latest returns the metadata image with all records. committedImage returns the image with only the
// committed records.
func (c *controller) latest() *image.Image         { return c.steps[len(c.steps)-1].image }
func (c *controller) committedImage() *image.Image { return c.steps[c.committed-1].image }

func (c *controller) env() *decide.Env {
	return &decide.Env{Node: c.node, Image: c.latest(), Now: c.s.monotonic(), Rand: c.rnd, NextOffset: c.next, KRaftVersion: 1,
		Voters: []ids.NodeID{controllerID}, Sessions: c.sessions}
}

// do calls the function `command`, which returns a decision, and appends the records of this decision.
// The function `reply` runs when the records are committed.
func (c *controller) do(command func(*decide.Env) (decide.Decision, error), reply func(kmsg.Response, error)) {
	if n := c.s.activeNode(); n != nil {
		n.controller.do(command, reply)
	}
	if c.down || c.s.plan.combined {
		return
	}
	c.cause = planned
	d, err := command(c.env())
	if err != nil {
		d = decide.Decision{}
	}
	first := c.next
	delta := image.NewDelta(c.latest())
	for _, r := range d.Records {
		if err := delta.Replay(r.Record); err != nil {
			fail("the controller decided records that contradict the metadata: %v", err)
		}
	}
	c.next += ids.Offset(len(d.Records))
	img := c.latest()
	if len(d.Records) > 0 {
		img = delta.Apply(image.Provenance{Last: ids.OffsetAndEpoch{Offset: c.next - 1, Epoch: 1}})
		c.logChanges(d.Records)
		if d.Warning != "" {
			c.s.log("controller: %s", d.Warning)
		}
		c.s.checker.decided(c.latest(), img)
	}
	after := c.env()
	after.Image = img
	after.ObservePartitions(&d, delta.Topics())
	c.sessions.Apply(d.Session, first-1, c.next-1)
	c.sessions.NoteTransfers(&d, c.next-1, c.s.monotonic())
	afterCommit := func() { reply(d.Reply, err) }
	if d.Postponed {
		afterCommit = func() { c.s.after(c.s.between(5, 50), func() { c.do(active.Command(command).After(&d), reply) }) }
	}
	c.steps = append(c.steps, step{delta, img, c.cause, afterCommit})
	term, end := c.term, len(c.steps)
	c.s.after(c.s.between(0, 8), func() {
		if c.term == term {
			c.commit(end)
		}
	})
}

func (c *controller) logChanges(recs []records.Versioned) {
	for _, r := range recs {
		switch r := r.Record.(type) {
		case *records.PartitionChangeRecord:
			c.s.log("controller: %s-%d leader %d isr %v", c.topic(r.TopicID), r.PartitionID, r.Leader, r.ISR)
		case *records.TopicRecord:
			c.s.created[r.TopicID] = len(c.s.created) + 1
		}
	}
}

func (c *controller) topic(id ids.TopicID) string {
	if t := c.latest().Topics.ByID(id); t != nil {
		return t.Name
	}
	return "?"
}

func (c *controller) commit(end int) {
	for c.committed < end {
		st := c.steps[c.committed]
		c.s.checker.noteSessions(c.committedImage(), st)
		c.committed++
		c.s.checker.noteReplacements(st)
		st.reply()
	}
	for _, n := range c.s.nodes {
		n.fetchMetadata()
	}
}

// failover replaces the active controller. Records that are not committed are lost, and their requests get no answer.
func (c *controller) failover() {
	if c.down {
		return
	}
	c.loseUncommitted()
	c.sessions = decide.NewSessions(c.latest(), c.s.plan.session, c.s.monotonic())
	c.decide(func(e *decide.Env) (decide.Decision, error) { d, _ := decide.ElectLeaderless(e); return d, nil })
	for _, n := range c.s.nodes {
		c.s.send(controllerID, n.id, func() { n.run(n.controllerChanged) })
	}
}

func (c *controller) loseUncommitted() {
	c.s.log("the controller's term ends: %d steps are lost", len(c.steps)-c.committed)
	c.term++
	c.steps = slices.Clip(c.steps[:c.committed])
}

func (c *controller) endOutage() {
	if c.down {
		c.down = false
		c.failover()
	}
}

// decide makes a decision that no request asked for.
func (c *controller) decide(command func(*decide.Env) (decide.Decision, error)) {
	c.do(command, func(kmsg.Response, error) {})
}

// tick fences brokers whose session has ended, elects missing leaders, and gives leaderships back to the preferred replicas.
func (c *controller) tick() {
	c.s.after(250, c.tick)
	if c.down {
		return
	}
	expired, _ := c.sessions.Expired(c.latest(), c.s.monotonic())
	for _, id := range expired {
		c.s.log("controller: the session of broker %d has ended", id)
		c.decide(func(e *decide.Env) (decide.Decision, error) {
			c.cause = sessionEnded
			return decide.Fence(e, id), nil
		})
	}
	if c.s.leaderless() {
		c.decide(func(e *decide.Env) (decide.Decision, error) { d, _ := decide.ElectLeaderless(e); return d, nil })
	}
	c.decide(func(e *decide.Env) (decide.Decision, error) { d, _ := decide.CompleteReassignments(e); return d, nil })
	if c.s.chance(0.1) || c.balances {
		c.decide(func(e *decide.Env) (decide.Decision, error) {
			d, _ := decide.BalanceLeaders(e)
			c.balances = d.RetryAt > 0
			return d, nil
		})
	}
}

// processEnded fences the broker of a process that ended, as controller/liveness does.
func (c *controller) processEnded(id ids.NodeID, epoch int64) {
	c.decide(func(e *decide.Env) (decide.Decision, error) { return decide.FenceEndedProcess(e, id, epoch), nil })
}

// handle makes the controller's decision about a request of a broker.
func (c *controller) handle(req kmsg.Request, reply func(kmsg.Response, error)) {
	c.do(c.commandFor(req), func(resp kmsg.Response, err error) {
		reply(withMetadataOffset(resp, c.committedImage()), err)
	})
}

func (c *controller) commandFor(req kmsg.Request) func(*decide.Env) (decide.Decision, error) {
	return func(e *decide.Env) (decide.Decision, error) {
		switch r := req.(type) {
		case *kmsg.BrokerRegistrationRequest:
			return decide.RegisterBroker(e, r)
		case *kmsg.BrokerHeartbeatRequest:
			return c.heartbeat(e, r)
		case *kmsg.AlterPartitionRequest:
			return decide.AlterPartition(e, r)
		case *kmsg.AssignReplicasToDirsRequest:
			return decide.AssignReplicasToDirs(e, r)
		case *kmsg.CreateTopicsRequest:
			return decide.CreateTopics(e, r)
		case *kmsg.DeleteTopicsRequest:
			return decide.DeleteTopics(e, r)
		case *kmsg.AlterPartitionAssignmentsRequest:
			return decide.AlterPartitionReassignments(e, r)
		}
		panic("unexpected request")
	}
}

// withMetadataOffset adds the offset of the committed metadata to the response to a heartbeat.
func withMetadataOffset(resp kmsg.Response, committed *image.Image) kmsg.Response {
	if r, ok := resp.(*kmsg.BrokerHeartbeatResponse); ok {
		extensions.MetadataOffsetTag.Set(&r.UnknownTags, int64(committed.Provenance.Last.Offset))
	}
	return resp
}

// heartbeat takes the steps of controller/api/63_broker_heartbeat.go.
func (c *controller) heartbeat(e *decide.Env, req *kmsg.BrokerHeartbeatRequest) (decide.Decision, error) {
	id := ids.NodeID(req.BrokerID)
	report, reports := extensions.HealthTag.Get(&req.UnknownTags)
	e.Sessions.Renew(id, req.BrokerEpoch, e.Now)
	e.Sessions.ObserveReadiness(req)
	for _, line := range decide.ObserveHealth(e, id, req.BrokerEpoch, report).Warnings {
		c.s.log("controller: %s", line)
	}
	d, err := decide.BrokerHeartbeat(e, req)
	if err != nil || !reports {
		return d, err
	}
	impaired, awaited := e.Sessions.Health.Impaired(), e.Sessions.Health.Awaited(id)
	impaired.Answer(&d.Reply.(*kmsg.BrokerHeartbeatResponse).UnknownTags, id, report.Known, awaited)
	switch at := slices.IndexFunc(impaired.All, func(i extensions.Impairment) bool { return i.Broker == id }); {
	case at < 0 || req.WantFence || req.WantShutdown:
	case impaired.All[at].IsOnlySlow():
		c.cause = onlySlow
	case report.Known == impaired.Digest():
		c.cause = foreseenImpairment
	default:
		c.cause = unforeseenImpairment
	}
	return d, nil
}

// ask sends a request of a client to the active controller.
func (c *controller) ask(from ids.NodeID, req kmsg.Request, timeout int64, end func(kmsg.Response, error)) {
	answer := &call[kmsg.Response]{end: end}
	c.s.after(timeout, func() { answer.finish(nil, errTimeout) })
	c.s.send(from, controllerID, func() {
		c.handle(req, func(resp kmsg.Response, err error) {
			c.s.send(controllerID, from, func() { answer.finish(resp, err) })
		})
	})
}

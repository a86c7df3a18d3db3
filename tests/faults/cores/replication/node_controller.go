package replication

import (
	"iter"
	"math"
	"time"

	"github.com/gregorbroker/gregor/controller/active"
	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
)

// nodeController connects the real core of controller/active to the member of the quorum and the broker in the same
// process, as package controller does. It implements raftio.Listener and active.Quorum.
type nodeController struct {
	n    *node
	core *active.Simulated
	loop eventLoop
	// applier stands for the goroutine of raftio.Node that calls the Listener.
	applier eventLoop
	// leader is the leader of the quorum as far as the core knows. Another one may have been elected since.
	leader      ids.LeaderAndEpoch
	announced   ids.LeaderAndEpoch // the same for the broker
	activeSince int64              // ms
	image       *image.Image
	// unpublished has the committed changes that the broker has not applied yet.
	unpublished []step
	heard       map[ids.NodeID]heardHeartbeat // since this controller became active
}

func newNodeController(n *node, config *configs.Values) *nodeController {
	unknown := ids.LeaderAndEpoch{Leader: ids.NoNode}
	c := &nodeController{n: n, image: image.Empty(), leader: unknown, announced: unknown}
	c.loop = eventLoop{n: n, endTurn: c.endTurn}
	c.applier = eventLoop{n: n, endTurn: func() int64 { return math.MaxInt64 }}
	logger := n.logger()
	if logger == nil {
		logger = zap.NewNop()
	}
	decisions := n.s.controller.node.Config // the same as without combined nodes; the timeouts are the node's own
	c.core = active.NewSimulated(active.Options{
		Node:       decide.Node{ID: n.id, Incarnation: n.incarnation, ClusterID: "sim", Config: decisions},
		Controller: isMember(voters, n.id), Publishers: []image.Publisher{c.publish},
		Bootstrap:      func() (decide.Bootstrap, error) { return n.s.bootstrap(), nil },
		SessionTimeout: time.Duration(config.Int(prop.BrokerSessionTimeoutMs)) * time.Millisecond,
		SessionIsSet:   config.IsSet(prop.BrokerSessionTimeoutMs), MaxIdle: config.Timeouts().MetadataIdle,
		BalanceInterval: 3 * time.Second, SnapshotBytes: math.MaxInt64,
		Clock: func() time.Time { return time.UnixMilli(n.wall()) }, Seed: n.s.rnd.Uint64(), Logger: logger,
		FormerLeader: c.formerLeader, BecameActive: c.becameActive,
	}, c)
	return c
}

func (c *nodeController) isActive() bool { return c.leader.Leader == c.n.id }

// endTurn runs the periodic tasks. Those that fence a broker do so because its session has ended.
func (c *nodeController) endTurn() (due int64) {
	c.n.s.controller.cause = sessionEnded
	due = c.core.EndTurn(c.n.monotonic())
	c.n.s.controller.cause = planned
	return due
}

func (c *nodeController) formerLeader() (ids.NodeID, time.Duration) {
	contact := c.n.member.replica.Core().LastContact()
	return contact.Leader, time.Duration(c.n.monotonic()-contact.At) * time.Millisecond
}

// becameActive fences the brokers whose ports refuse connections, as controller/liveness does.
func (c *nodeController) becameActive(img *image.Image) {
	s := c.n.s
	s.log("the controller of node %d is active in epoch %d", c.n.id, c.leader.Epoch)
	c.activeSince, c.heard = s.now, map[ids.NodeID]heardHeartbeat{}
	for _, n := range s.nodes {
		if b := img.Cluster.Broker(n.id); b != nil && !n.up() && !n.hostIsDown {
			s.after(s.between(5, 50), func() { s.controller.processEnded(n.id, b.Epoch) })
		}
	}
}

// do queues a command.
func (c *nodeController) do(command active.Command, reply active.Reply) {
	c.loop.post(func() {
		c.n.s.controller.cause = planned
		c.core.Do(command, reply, c.n.monotonic())
	})
}

// handle queues the request of a broker.
func (c *nodeController) handle(req kmsg.Request, reply active.Reply) {
	command := c.n.s.controller.commandFor(req)
	c.do(func(e *decide.Env) (decide.Decision, error) {
		if heartbeat, ok := req.(*kmsg.BrokerHeartbeatRequest); ok {
			c.noteHeartbeat(e.Image, heartbeat)
		}
		return command(e)
	}, func(resp kmsg.Response, err error) { reply(withMetadataOffset(resp, c.image), err) })
}

// publish passes a committed change to the broker, which may apply it late.
func (c *nodeController) publish(d *image.Delta, img *image.Image) {
	c.image = img
	c.unpublished = append(c.unpublished, step{delta: d, image: img})
	c.n.later(c.n.s.delayOf(c.n.lateMetadata), func() {
		oldest := c.unpublished[0]
		c.unpublished = c.unpublished[1:]
		c.n.publish(oldest.delta, oldest.image)
	})
}

// Committed implements raftio.Listener.
func (c *nodeController) Committed(batches []raftio.CommittedBatch) {
	for _, b := range batches {
		c.n.s.controller.learn(b)
	}
	c.applier.post(func() {
		c.loop.post(func() { c.n.member.must(c.core.Committed(batches, c.n.monotonic())) })
	})
}

// LeaderChanged implements raftio.Listener.
func (c *nodeController) LeaderChanged(l ids.LeaderAndEpoch) {
	c.applier.post(func() {
		c.loop.post(func() {
			c.leader = l
			c.n.member.must(c.core.LeaderChanged(l, c.n.monotonic()))
		})
		if c.announced = l; l.Leader != ids.NoNode {
			c.n.controllerChanged()
		}
	})
}

// LoadSnapshot implements raftio.Listener.
func (c *nodeController) LoadSnapshot(*raftio.SnapshotReader) {
	fail("node %d loads a snapshot, but no node writes one", c.n.id)
}

// Append implements active.Quorum.
func (c *nodeController) Append(epoch ids.LeaderEpoch, recs [][]byte, _ int64) (ids.Offset, error) {
	m, log := c.n.member, c.n.s.controller
	if m.replica.Core().LeaderAndEpoch() != (ids.LeaderAndEpoch{Leader: c.n.id, Epoch: epoch}) {
		return 0, raftio.ErrNotLeader
	}
	why := log.cause
	if why == sessionEnded && !c.checkExpiries(recs) {
		why = planned
	}
	log.causes[ids.OffsetAndEpoch{Offset: c.EndOffset(), Epoch: epoch}] = why
	m.loop.wake()
	return m.replica.Append(recs, c.n.monotonic())
}

// EndOffset implements active.Quorum.
func (c *nodeController) EndOffset() ids.Offset { return c.n.member.replica.Core().End().Offset }

// Resign implements active.Quorum.
func (c *nodeController) Resign(epoch ids.LeaderEpoch) {
	m := c.n.member
	c.noteResignation()
	m.loop.post(func() {
		now := c.n.monotonic()
		m.must(m.replica.Do(func(core *raft.Core) { core.Resign(epoch, "the controller asked for it", now) }, now))
	})
}

// State implements active.Quorum. The voters are static.
func (c *nodeController) State() ([]ids.NodeID, int16) { return voters, 0 }

// UpgradeKRaftVersion implements active.Quorum.
func (c *nodeController) UpgradeKRaftVersion(ids.LeaderEpoch, int16, bool) (ids.Offset, error) {
	panic("no client asks for another kraft.version")
}

// WriteSnapshot implements active.Quorum.
func (c *nodeController) WriteSnapshot(ids.OffsetAndEpoch, int64, iter.Seq[[]byte]) error {
	panic("a simulated controller writes no snapshots")
}

package active

import (
	"errors"
	"fmt"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/decide"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// leaderChanged is called when the quorum has a new leader or epoch. It makes this node the active
// controller, or ends this role.
func (c *core) leaderChanged(l ids.LeaderAndEpoch, now int64) error {
	if l == c.leader {
		return nil
	}
	if l.Leader != ids.NoNode && l.Leader != c.leader.Leader {
		c.metrics.newActive++
	}
	c.leader = l
	c.stepDown()
	if l.Leader != c.o.Node.ID || !c.o.Controller {
		return nil
	}
	c.epoch, c.pending, c.queue = l.Epoch, c.committed, nil
	c.appendOffset = c.nextCommitted.Offset
	c.hasResigned, c.isDeposed = false, false
	c.startSessions(now)
	// The first record of the epoch may be seconds old when a delayed fetch commits it. So a NoOp record is overdue,
	// and replies wait for it (see startSessions).
	c.lastAppend = now - 2*c.o.MaxIdle.Milliseconds() - 1
	c.scheduleTasks(now)
	if c.o.BecameActive != nil {
		c.o.BecameActive(c.committed)
	}
	return c.activate(now)
}

// startSessions gives the brokers new sessions. The broker in the former leader's node has probably been silent since that
// node's last answer. A controller answers a heartbeat only when a record is committed that is at most twice MaxIdle
// old (requestWithin), and this node has fetched all committed records. That limits the lease of the broker.
func (c *core) startSessions(now int64) {
	c.sessions = decide.NewSessions(c.committed, c.o.SessionTimeout.Milliseconds(), now)
	c.sessions.Fixed = c.o.SessionIsSet
	if c.o.FormerLeader != nil && c.o.MaxIdle > 0 {
		id, silent := c.o.FormerLeader()
		c.sessions.Backdate(c.committed.Cluster.Broker(id), now-silent.Milliseconds(), c.o.MaxIdle.Milliseconds())
	}
}

// activate appends the first records of a new active controller.
func (c *core) activate(now int64) error {
	boot := decide.Bootstrap{}
	if c.committed.Features.MetadataVersion() == 0 {
		var err error
		if boot, err = c.o.Bootstrap(); err != nil {
			return fmt.Errorf("bootstrap records: %w", err)
		}
	}
	d := decide.Activate(c.env(now), boot, c.tx != nil)
	c.log.Info("This node is the active controller", zap.Int32("epoch", int32(c.epoch)), zap.Int("records", len(d.Records)), zap.String("bootstrap", boot.Source))
	if len(d.Records) == 0 {
		return nil
	}
	d.Atomic = true
	closes := c.tx != nil
	if err := c.append(&d, now); err != nil {
		if errors.Is(err, raftio.ErrNotLeader) {
			return nil
		}
		return fmt.Errorf("activation of the controller: %w", err)
	}
	c.queue[0].closes = closes
	return nil
}

// resignIfSlow ends the leadership of a controller whose link is too slow for heartbeats, and reports whether it has.
// The controller remains active until the quorum reports the change.
func (c *core) resignIfSlow(isAboutToFence bool, now int64) bool {
	if c.hasResigned {
		return true
	}
	voters, _ := c.quorum.State()
	if c.sessions.Health.JudgeOwnNode(c.pending.Cluster, voters, c.o.Node.ID, isAboutToFence, now) {
		c.log.Warn("This controller resigns, because its links to most nodes are slow or broken: check its network, its disk and its load")
		c.hasResigned = true
		c.quorum.Resign(c.epoch)
	}
	return c.hasResigned
}

// stepDown discards the uncommitted batches. If the new leader commits them nevertheless, they are
// replayed like batches of the new leader.
func (c *core) stepDown() {
	if c.epoch == notLeading {
		return
	}
	c.log.Info("This node is no longer the active controller", zap.Int32("epoch", int32(c.epoch)), zap.Int("uncommitted", len(c.queue)))
	c.logEvents()
	c.waiting, c.tokens = decide.Recoveries{}, decide.TokenIndex{}
	for _, p := range c.pendingReplies {
		c.publish(publication{replies: []func(){func() { p.reply(nil, ErrNotController) }}})
	}
	for _, p := range c.postponed.take() {
		p.reply(nil, ErrNotController)
	}
	c.epoch, c.pending, c.queue, c.pendingReplies, c.sessions, c.index = notLeading, nil, nil, nil, nil, nil
}

// env returns the state that a decision reads.
func (c *core) env(now int64) *decide.Env {
	voters, kraft := c.quorum.State()
	wall, uncertainty := c.wall(), int64(0)
	if c.o.ExpiryTime != nil {
		uncertainty = max(wall-c.o.ExpiryTime(), 0)
	}
	return &decide.Env{
		Node: c.o.Node, Image: c.pending, Now: now, Wall: wall, WallUncertainty: uncertainty, Rand: c.rand, NextOffset: max(c.appendOffset, c.quorum.EndOffset()),
		KRaftVersion: kraft, Voters: voters, Sessions: c.sessions, PartitionIndex: c.partitions, Tokens: &c.tokens,
	}
}

// partitions returns the partition index of the pending image.
func (c *core) partitions() *image.PartitionIndex {
	if c.index == nil {
		c.index = image.NewPartitionIndex(c.pending.Topics)
	}
	return c.index
}

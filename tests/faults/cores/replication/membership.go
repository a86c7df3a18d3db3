package replication

import (
	"context"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/broker/lifecycle"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// newLifecycle returns the real manager of registration and heartbeats. Unlike a node, it never gives up its
// registration. It asks for its session only in a plan with combined nodes, because the other controller takes that
// from the plan.
func (n *node) newLifecycle(previousEpoch int64) *lifecycle.Manager {
	ms := func(n int64) time.Duration { return time.Duration(n) * time.Millisecond }
	p := &n.s.plan
	features := image.SupportedFeatures()
	if p.combined && p.session < p.fullSession {
		asked := image.VersionRange{Feature: extensions.SessionFeature, Max: int16(p.session)}
		features = append(slices.Clip(features), asked)
	}
	return lifecycle.New(lifecycle.Options{
		Node: n.id, ClusterID: "sim", Incarnation: n.incarnation, PreviousEpoch: previousEpoch,
		Endpoints: []image.Endpoint{{Name: "P", Host: "b", Port: uint16(n.id)}}, Features: features,
		Directories:       []ids.DirectoryID{n.dir},
		HeartbeatInterval: ms(p.heartbeat), SessionTimeout: ms(p.fullSession), HeartbeatTimeout: ms(p.session / 2), RegistrationTimeout: time.Hour,
		Controller: n.client, Logs: n.replicas, Leader: n.replicas, Links: n.brokenLinks, Tasks: n.tasks, Logger: n.logger(),
	})
}

// join takes the steps of broker.Broker.Join, and ends the process after its controlled shutdown.
func (n *node) join() {
	n.replicas.StartReplication()
	n.lifecycle.Start()
	n.tasks.Sleep(n.lifecycle.CaughtUp(), nil, 0)
	n.replicas.MarkStrays()
	n.lifecycle.ReadyToUnfence()
	n.tasks.Sleep(n.lifecycle.Unfenced(), nil, 0)
	n.open = true
	n.s.log("broker %d is unfenced", n.id)
	n.tasks.Sleep(n.lifecycle.Stopped(), nil, 0)
	n.later(0, n.stopCleanly)
}

// beginShutdown begins a controlled shutdown, which has no time limit here.
func (n *node) beginShutdown() {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	_ = n.lifecycle.Shutdown(ended) // join waits for the result
}

// brokenLinks replaces broker/reach.go. It has the same times, but reads the state of the network instead of connecting.
// So it also reports links that are not in use, and never awaits a broker that was just unfenced.
func (n *node) brokenLinks() extensions.HealthReport {
	s := n.s
	r := extensions.HealthReport{Unreachable: map[ids.NodeID]int64{}, Pending: map[ids.NodeID]int64{}}
	n.replicas.Image().Cluster.EachBroker(func(b *image.Broker) bool {
		switch broken := max(s.blockedFor(n.id, b.ID), s.blockedFor(b.ID, n.id)); {
		case broken > s.plan.session*3/4:
			r.Unreachable[b.ID] = b.Epoch
		case broken > s.plan.session/8:
			r.Pending[b.ID] = b.Epoch
		}
		return true
	})
	return r
}

package replication

import (
	"context"
	"errors"
	"time"

	"github.com/gregorbroker/gregor/controller/active"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// controllerClient replaces forward.Client in one process. Like the real client, it repeats a request until the caller's
// context ends, and the controller rejects late copies by their stamps (controller/api/late_requests.go). Unlike the real
// client, it connects in no time, and two requests on one connection may overtake each other.
type controllerClient struct {
	n *node
	// broken is closed when the current connection ends.
	broken chan struct{}
	// connection is the number of the current connection, and newest is the highest one that the controller has seen.
	connection, newest int
}

const (
	retryBackoff = 50 * time.Millisecond
	maxTransit   = 5000 // ms
)

// Do implements replica.Controller and lifecycle.Controller.
func (c *controllerClient) Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if alter, ok := req.(*kmsg.AlterPartitionRequest); ok {
		c.n.s.proposed(c.n, alter)
	}
	for ctx.Err() == nil {
		resp, err := c.try(ctx, req)
		isNotController := errors.Is(err, kerr.NotController) || errors.Is(err, active.ErrNotController)
		if !isNotController && !errors.Is(err, errDisconnected) {
			return resp, err
		}
		c.n.tasks.Sleep(ctx.Done(), nil, retryBackoff)
	}
	c.n.s.hit(AbandonedRequest)
	return nil, errTimeout
}

// try sends one copy of a request.
func (c *controllerClient) try(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	s, id, to := c.n.s, c.n.id, c.n.knownController()
	if to.Leader == ids.NoNode {
		return nil, kerr.NotController
	}
	sentAt, connection, broken := s.now, c.connection, c.broken
	var resp kmsg.Response
	err := errDisconnected
	waiting, answered := context.WithCancel(ctx)
	defer answered()
	reply := func(r kmsg.Response, e error) {
		s.send(to.Leader, id, func() {
			resp, err = r, e
			answered()
		})
	}
	held := s.mayBreakConnection(func() { c.drop(connection) })
	if s.plan.combined && to.Leader != id {
		held += s.delayOf(s.node(to.Leader).lateRequests)
	}
	s.sendLater(held, id, to.Leader, func() {
		c.newest = max(c.newest, connection)
		isLate := s.now-sentAt > maxTransit || connection < c.newest
		if _, registers := req.(*kmsg.BrokerRegistrationRequest); registers && !isLate {
			isLate = !s.registrations.advance(id, sentAt)
		}
		if isLate {
			reply(nil, kerr.NotController)
			return
		}
		s.deliver(to, req, reply)
	})
	c.n.tasks.Sleep(waiting.Done(), broken, 0)
	if errors.Is(err, errDisconnected) {
		c.drop(connection)
	}
	return resp, err
}

// registrationTimes maps each broker to the time at which the newest of its delivered registrations was sent.
type registrationTimes map[ids.NodeID]int64

// advance returns false for a registration that another process of the broker has overtaken.
func (r registrationTimes) advance(id ids.NodeID, sentAt int64) bool {
	r[id] = max(r[id], sentAt)
	return r[id] == sentAt
}

// knownController returns the controller to which a broker sends its requests, or NoNode.
func (n *node) knownController() ids.LeaderAndEpoch {
	if n.controller != nil {
		return n.controller.announced
	}
	return ids.LeaderAndEpoch{Leader: controllerID, Epoch: ids.LeaderEpoch(n.s.controller.term)}
}

// deliver gives a request to a controller, unless it was meant for an earlier epoch.
func (s *simulation) deliver(to ids.LeaderAndEpoch, req kmsg.Request, reply func(kmsg.Response, error)) {
	if !s.plan.combined {
		if int(to.Epoch) < s.controller.term {
			reply(nil, kerr.NotController)
			return
		}
		s.controller.handle(req, reply)
		return
	}
	switch n := s.node(to.Leader); {
	case !n.up() && n.hostIsDown:
	case !n.up():
		reply(nil, errDisconnected)
	case to.Epoch < n.controller.leader.Epoch:
		reply(nil, kerr.NotController)
	default:
		n.controller.handle(req, reply)
	}
}

// drop ends a connection and its pending requests, unless it has ended already.
func (c *controllerClient) drop(connection int) {
	if connection == c.connection {
		close(c.broken)
		c.broken = make(chan struct{})
		c.connection++
	}
}

// controllerChanged is called when the process learns of a new active controller.
func (n *node) controllerChanged() {
	n.client.drop(n.client.connection)
	n.lifecycle.HeartbeatNow()
}

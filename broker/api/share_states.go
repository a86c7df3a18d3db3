package api

import (
	"sync/atomic"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareStateReply is the response to a request for share states. The results of the partitions arrive
// on any goroutine. After the last result the response is sent.
type shareStateReply struct {
	c          *conn.Call
	resp       kmsg.Response
	unfinished atomic.Int32 // number of partitions without a result; one higher while requests are still being started, so that it cannot reach 0 too early
}

func gatherShareStates(c *conn.Call, resp kmsg.Response) *shareStateReply {
	g := &shareStateReply{c: c, resp: resp}
	g.unfinished.Store(1)
	return g
}

func (g *shareStateReply) add() { g.unfinished.Add(1) }

func (g *shareStateReply) done() {
	if g.unfinished.Add(-1) == 0 {
		g.c.Reply(g.resp)
	}
}

// codeAndMessage returns the fields of a response for err, which may be nil.
func codeAndMessage(err *kerr.Error) (int16, *string) {
	if err == nil {
		return 0, nil
	}
	return err.Code, &err.Description
}

// ShareStates is the share-state coordinator of this broker.
type ShareStates interface {
	For(conn.Arrival) deliverystate.Persister
}

// shareStatesFor returns the coordinator if the client may act as a broker; no quota applies to
// its request. For other clients it returns a persister that refuses every request.
func shareStatesFor(c *conn.Call, all ShareStates, access *Authorizer) deliverystate.Persister {
	if a := access.of(c); a.cluster(opClusterAction) {
		c.Exempt = true
		return all.For(c.Arrival())
	}
	return refusedShareStates{}
}

// refusedShareStates implements deliverystate.Persister for clients without permission.
type refusedShareStates struct{}

func (refusedShareStates) Initialize(_ deliverystate.Key, _ deliverystate.State, done func(*kerr.Error)) {
	done(kerr.ClusterAuthorizationFailed)
}

func (refusedShareStates) Read(_ deliverystate.Key, _ ids.LeaderEpoch, done func(deliverystate.State, *kerr.Error)) {
	done(deliverystate.State{}, kerr.ClusterAuthorizationFailed)
}

func (r refusedShareStates) Load(k deliverystate.Key, leader ids.LeaderEpoch, _ deliverystate.Epochs, done func(deliverystate.State, *kerr.Error)) {
	r.Read(k, leader, done)
}

func (refusedShareStates) Write(_ deliverystate.Key, _ deliverystate.State, done func(*kerr.Error)) {
	done(kerr.ClusterAuthorizationFailed)
}

func (refusedShareStates) Delete(_ deliverystate.Key, done func(*kerr.Error)) {
	done(kerr.ClusterAuthorizationFailed)
}

func (refusedShareStates) ReadSummary(_ deliverystate.Key, _ ids.LeaderEpoch, done func(deliverystate.State, *kerr.Error)) {
	done(deliverystate.State{}, kerr.ClusterAuthorizationFailed)
}

package main

import (
	"github.com/gregorbroker/gregor/broker/forward"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// controllerLinks send requests to the active controller. A controller handles the requests of a connection
// one after the other, and a quota may pause a connection. So the heartbeats of the broker share no
// connection with requests of clients.
type controllerLinks struct {
	reports  *forward.Client // heartbeats, ISR changes and other requests of this node
	requests *forward.Client // forwarded requests of clients
	topics   *forward.Client // topics that are created automatically
	probes   *forward.Client // checks of readiness, which give up soon
}

func newControllerLinks(o forward.Options) controllerLinks {
	return controllerLinks{forward.New(o), forward.New(o), forward.New(o), forward.New(o)}
}

func (l controllerLinks) setLeader(leader ids.LeaderAndEpoch) {
	for _, c := range []*forward.Client{l.reports, l.requests, l.topics, l.probes} {
		c.SetLeader(leader)
	}
}

// close closes the connections. It does nothing if the links were not created.
func (l controllerLinks) close() {
	for _, c := range []*forward.Client{l.reports, l.requests, l.topics, l.probes} {
		if c != nil {
			c.Close()
		}
	}
}

package replication

import (
	"slices"

	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The invariants of sessions:
//
//   - a broker has no lease while it is fenced because its session has ended. This also holds if a new controller has
//     backdated the session, and if a deposed controller still gets the broker's heartbeats;
//   - a controller lets no session end while it misses the heartbeats of all other voters' brokers. Its own link is the
//     likely cause, so it must resign.

// noteSessions is called when a step of the metadata log is committed.
func (c *checker) noteSessions(before *image.Image, st step) {
	for _, n := range c.s.nodes {
		was, is := before.Cluster.Broker(n.id), st.image.Cluster.Broker(n.id)
		switch {
		case is == nil || !is.Fenced:
			n.hasExpired = false
		case st.cause == sessionEnded && !was.Fenced:
			n.hasExpired = is.Incarnation == n.incarnation
		}
	}
}

// checkLease runs after every event. A broker uses its lease only after it has opened its listener.
func (c *checker) checkLease(n *node) {
	if n.hasExpired && n.open && n.replicas.Contact().State == authority.Current {
		fail("broker %d has a lease, although the controller has ended its session", n.id)
	}
}

// heardHeartbeat is the latest heartbeat that a controller has got from a running broker.
type heardHeartbeat struct{ epoch, at int64 }

// noteHeartbeat is called when a controller that regards itself as active decides on a heartbeat.
func (c *nodeController) noteHeartbeat(img *image.Image, req *kmsg.BrokerHeartbeatRequest) {
	s, id := c.n.s, ids.NodeID(req.BrokerID)
	if s.activeNode() != c.n {
		s.hit(DeposedControllerAsked)
	}
	if b := img.Cluster.Broker(id); b == nil || b.Epoch != req.BrokerEpoch {
		return
	}
	delete(c.heard, id)
	if _, isRunning := extensions.HealthTag.Get(&req.UnknownTags); isRunning && !req.WantShutdown {
		c.heard[id] = heardHeartbeat{req.BrokerEpoch, s.now}
	}
}

// checkExpiries is called with the records of a periodic task. It reports whether they fence a broker.
func (c *nodeController) checkExpiries(encoded [][]byte) (fences bool) {
	s := c.n.s
	for _, r := range parseRecords(encoded) {
		change, ok := r.Record.(*records.BrokerRegistrationChangeRecord)
		if !ok || change.Fenced <= 0 {
			continue
		}
		fences = true
		s.log("controller %d: the session of broker %d has ended", c.n.id, change.BrokerID)
		if c.missesOtherVoters() {
			fail("controller %d fences broker %d, although it misses the heartbeats of all other voters",
				c.n.id, change.BrokerID)
		}
		if isEarly := s.now-c.activeSince < s.plan.session*9/10; isEarly { // the margin is for the drift of clocks
			s.hit(BackdatedSessionEnded)
		}
	}
	return fences
}

// missesOtherVoters reports whether the brokers of all other voters still run, and have recently become silent.
func (c *nodeController) missesOtherVoters() bool {
	s := c.n.s
	return !slices.ContainsFunc(voters, func(id ids.NodeID) bool {
		last, wasHeard := c.heard[id]
		runs := wasHeard && s.node(id).up() && s.node(id).epoch() == last.epoch
		isMissed := runs && s.now-last.at > s.plan.session*3/4 && s.now-last.at < 2*s.plan.session
		return id != c.n.id && !isMissed
	})
}

func (c *nodeController) noteResignation() {
	s := c.n.s
	s.log("controller %d resigns", c.n.id)
	switch {
	case c.missesOtherVoters():
		s.hit(ResignedInsteadOfFencing)
	case s.delayOf(c.n.slowLink) > 0:
		s.hit(ResignedForSlowLink)
	}
}

package replication

import (
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// In a plan with combined nodes, the processes run the real quorum and the real active controller. The type controller
// then decides nothing. It keeps the committed metadata for the checker, and passes on the requests of clients.

// learn adds a batch to the committed metadata, unless another node has reported it before.
func (c *controller) learn(b raftio.CommittedBatch) {
	if b.LastOffset < c.next {
		return
	}
	c.next = b.LastOffset + 1
	before, recs := c.latest(), parseRecords(b.Records)
	delta := image.NewDelta(before)
	for _, r := range recs {
		if err := delta.Replay(r.Record); err != nil {
			fail("the quorum has committed records that contradict the metadata: %v", err)
		}
	}
	after := delta.Apply(image.Provenance{Last: ids.OffsetAndEpoch{Offset: b.LastOffset, Epoch: b.Epoch}})
	c.logChanges(recs)
	c.s.checker.decided(before, after)
	why := c.causes[ids.OffsetAndEpoch{Offset: b.BaseOffset, Epoch: b.Epoch}]
	c.steps = append(c.steps, step{delta, after, why, func() {}})
	c.commit(len(c.steps))
}

func parseRecords(encoded [][]byte) (recs []records.Versioned) {
	for _, raw := range encoded {
		r, _, err := records.Parse(raw)
		if err != nil {
			fail("a record of the metadata log: %v", err)
		}
		recs = append(recs, records.Versioned{Record: r})
	}
	return recs
}

// activeNode returns the node whose controller is active in the latest epoch, or nil. It may be paused or cut off.
func (s *simulation) activeNode() (latest *node) {
	for _, n := range s.nodes {
		if n.controller == nil || !n.controller.isActive() {
			continue
		}
		if latest == nil || n.controller.leader.Epoch > latest.controller.leader.Epoch {
			latest = n
		}
	}
	return latest
}

// strikeActiveNode injects a fault into the node of the active controller.
func (s *simulation) strikeActiveNode() {
	n := s.activeNode()
	if n == nil {
		return
	}
	s.hit(ActiveNodeFault)
	// The shorter faults end while the successor is elected, or before the old controller gives up its epoch.
	ms := s.between(s.plan.session/2, oneOf(s, 3*s.plan.session/2, s.plan.longestCut))
	switch s.rnd.IntN(10) {
	case 0:
		s.kill(n)
	case 1, 2, 3:
		s.pause(n, s.plan.session/2+ms)
	case 4, 5:
		s.delayRequests(n)
	default:
		s.isolate(n, ms)
	}
}

// delayRequests delays the requests of other brokers to a controller, but not the fetches of the voters, which have
// their own connections.
func (s *simulation) delayRequests(n *node) {
	n.lateRequests = slowness{s.between(s.plan.session, 2*s.plan.session), s.now + s.between(2000, 6000)}
	s.log("the requests to the controller of node %d are late: %+v", n.id, n.lateRequests)
}

// slowActiveNode slows the link of the active controller's node.
func (s *simulation) slowActiveNode() {
	if n := s.activeNode(); n != nil {
		s.slowLink(n)
	}
}

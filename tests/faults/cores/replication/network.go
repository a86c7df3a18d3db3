package replication

import "github.com/gregorbroker/gregor/protocol/ids"

// Node ids of the simulation that are not brokers.
const (
	controllerID ids.NodeID = 100
	clientID     ids.NodeID = 200
)

// link is one direction of the connection between two nodes.
type link struct {
	blocked int      // number of network partitions that block this link
	since   int64    // when the first of them began, in ms
	delayed []func() // messages sent since the link was blocked
}

func (s *simulation) link(from, to ids.NodeID) *link {
	k := [2]ids.NodeID{from, to}
	if s.links[k] == nil {
		s.links[k] = &link{}
	}
	return s.links[k]
}

// send delivers a message after a random delay, or at the end of a network partition.
func (s *simulation) send(from, to ids.NodeID, deliver func()) { s.sendLater(0, from, to, deliver) }

// sendLater is send, with an additional delay in ms.
func (s *simulation) sendLater(delay int64, from, to ids.NodeID, deliver func()) {
	if from == to { // the broker and the controller of a combined node
		s.after(delay, deliver)
		return
	}
	delay += int64(s.rnd.ExpFloat64() * s.plan.delay)
	for _, n := range s.nodes {
		if n.id == from && to != clientID || n.id == to && from != clientID {
			delay += s.delayOf(n.slowLink)
		}
	}
	if s.chance(s.plan.stalls) {
		s.hit(StalledMessage)
		delay += s.between(100, 5000)
	}
	s.after(delay, func() {
		if l := s.link(from, to); l.blocked > 0 {
			s.hit(DelayedByPartition)
			l.delayed = append(l.delayed, deliver)
			return
		}
		deliver()
	})
}

func (s *simulation) block(from, to ids.NodeID) {
	l := s.link(from, to)
	if l.blocked == 0 {
		l.since = s.now
	}
	l.blocked++
}

// blockedFor returns the time for which a link has been blocked, in ms.
func (s *simulation) blockedFor(from, to ids.NodeID) int64 {
	if l := s.link(from, to); l.blocked > 0 {
		return s.now - l.since
	}
	return 0
}

func (s *simulation) unblock(from, to ids.NodeID) {
	l := s.link(from, to)
	if l.blocked = max(0, l.blocked-1); l.blocked > 0 {
		return
	}
	for _, deliver := range l.delayed {
		s.after(0, deliver)
	}
	l.delayed = nil
}

// call is a request that waits for its response. It ends exactly once: with the response, with a
// timeout, or when the receiving process ends.
type call[R any] struct {
	ended bool
	end   func(R, error)
}

func (c *call[R]) finish(r R, err error) {
	if !c.ended {
		c.ended = true
		c.end(r, err)
	}
}

// request sends a request to a broker. The function `handle` runs on the broker, and the function
// `end` runs on the sender. If the connection is lost, the broker may still handle the request.
func request[R any](s *simulation, from ids.NodeID, to *node, timeout int64, handle func(reply func(R)), end func(R, error)) {
	c := &call[R]{end: end}
	var none R
	s.after(timeout, func() { c.finish(none, errTimeout) })
	held := s.mayBreakConnection(func() { c.finish(none, errDisconnected) })
	s.sendLater(held, from, to.id, func() {
		if !to.open {
			s.send(to.id, from, func() { c.finish(none, errDisconnected) })
			return
		}
		life := to.life
		to.onDeath = append(to.onDeath, func() { s.after(s.between(0, 5), func() { c.finish(none, errDisconnected) }) })
		to.run(func() {
			handle(func(r R) {
				if to.life == life {
					s.send(to.id, from, func() { c.finish(r, nil) })
				}
			})
		})
	})
}

// mayBreakConnection sometimes calls `broken` soon after a request is sent. It returns the additional delay of that
// request, in ms.
func (s *simulation) mayBreakConnection(broken func()) (held int64) {
	if s.chance(s.plan.resets) {
		s.hit(BrokenConnection)
		s.after(s.between(0, 20), broken)
	}
	if s.chance(s.plan.late) {
		s.hit(LateRequest)
		s.after(s.between(0, 20), broken)
		held = s.between(100, 5000)
	}
	return held
}

package quorum

import (
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/controller/raft"
	"github.com/gregorbroker/gregor/protocol/ids"
)

type linkKey struct{ from, to ids.NodeID }

// link is one direction of the connection between two nodes. Messages arrive in order. If the
// connection breaks, messages that have not arrived yet are lost. A blocked link delays all messages
// until it is unblocked or the connection breaks.
type link struct {
	from, to *node
	gen      int   // number of the current connection; replies on earlier connections are lost
	last     int64 // time at which the last message arrives
	blocked  int   // number of network partitions that block this link
	why      Fault // kind of the latest network partition that blocked this link
	held     []func()
	open     []openCall
}

// openCall is an outstanding request. The function `lost` informs the sender that no reply will come.
type openCall struct {
	call uint64
	lost func()
}

func (l *link) close(call uint64) {
	l.open = slices.DeleteFunc(l.open, func(o openCall) bool { return o.call == call })
}

func (w *world) link(from, to *node) *link {
	k := linkKey{from.id, to.id}
	l := w.links[k]
	if l == nil {
		l = &link{from: from, to: to}
		w.links[k] = l
	}
	return l
}

// carry sends a message over a link. The function f runs when the message arrives. If the connection
// breaks before the message arrives, f does not run.
func (w *world) carry(l *link, f func()) {
	gen, life, stray := l.gen, l.to.life, w.chance(w.plan.strays)
	deliver := func() {
		switch {
		case l.gen == gen:
			f()
		case stray && l.to.life == life && !w.healed:
			// The receiver had already read the message when the connection broke. It handles this message only
			// after the sender has repeated the request.
			w.hit(Stray)
			f()
		}
	}
	if w.chance(w.plan.late) {
		w.keepBack(l, life, f)
		return
	}
	delay := int64(w.rnd.ExpFloat64()*w.plan.delay + 0.5)
	if w.chance(w.plan.stall) {
		w.hit(Stall)
		delay += w.between(0, 1500)
	}
	l.last = max(l.last, w.now+delay)
	w.after(l.last-w.now, func() {
		if l.blocked > 0 {
			w.hit(l.why)
		}
		if l.blocked > 0 || len(l.held) > 0 {
			l.held = append(l.held, deliver) // keep the order: earlier messages are still delayed
			return
		}
		deliver()
	})
}

// keepBack breaks the connection after the receiver has read a message. The receiver handles this
// message only much later.
func (w *world) keepBack(l *link, life int, f func()) {
	w.reset(l.from, l.to)
	w.after(w.between(100, 5000), func() {
		if l.to.life == life && !w.healed {
			w.hit(Late)
			f()
		}
	})
}

// reset breaks the connections between two nodes. Outstanding requests fail on both sides.
func (w *world) reset(a, b *node) {
	for _, l := range []*link{w.link(a, b), w.link(b, a)} {
		l.gen++
		l.held, l.last = nil, w.now
		open := l.open
		l.open = nil
		for _, o := range open {
			o.lost()
		}
	}
}

func (w *world) breakLinks(n *node) {
	for _, o := range w.nodes {
		if o != n {
			w.reset(n, o)
		}
	}
}

func (w *world) block(l *link, why Fault) {
	l.blocked++
	l.why = why
}

// unblock ends one network partition. The link delivers messages again when no other partition blocks
// it.
func (w *world) unblock(l *link) {
	if l.blocked = max(0, l.blocked-1); l.blocked > 0 {
		return
	}
	w.drain(l)
}

// drain delivers the delayed messages in order, one per event.
func (w *world) drain(l *link) {
	if l.blocked > 0 || len(l.held) == 0 {
		return
	}
	f := l.held[0]
	l.held = l.held[1:]
	f()
	w.after(0, func() { w.drain(l) })
}

// send sends a message of the replica.
func (n *node) send(m raft.Message) {
	w := n.w
	if n.fs.tripped {
		return // the power failed during this event
	}
	w.checker.sent(n, &m)
	if (w.cfg.Seed+uint64(n.id))%4 == 0 || w.cfg.Seed%5 == 0 { // as Apache Kafka, so that the others send probes
		m.History = nil
	}
	if found := n.rep.Core().Conflicts(0); len(found) > 0 {
		fail("a quorum has one history, but %s", found[0].Text)
	}
	if w.cfg.Log != nil && w.cfg.Messages {
		w.cfg.Log(fmt.Sprintf("%6d      n%d sends %T %+v", w.now, n.id, m.Body, m))
	}
	if len(m.To.Endpoints) > 0 {
		n.request(m)
		return
	}
	c, ok := n.asked[m.Call]
	if !ok {
		fail("node %d answers request %d, which is not open: %T", n.id, m.Call, m.Body)
	}
	delete(n.asked, m.Call)
	if c.from == nil {
		w.checker.changed(m.Body)
		return
	}
	if c.link.gen != c.gen {
		return // the connection broke, and the sender of the request was informed then
	}
	back := w.link(n, c.from)
	w.carry(back, func() { c.answer(m) })
}

// answer delivers a reply to the sender of the request.
func (c caller) answer(m raft.Message) {
	c.link.close(c.call)
	if c.from.life == c.life && c.from.up() {
		c.from.run("reply", func(now int64) error {
			c.from.w.checker.answered(c.from, m.Body)
			return c.from.rep.Step(raft.Message{Call: c.call, From: c.as, Body: m.Body, History: m.History, Connection: uint64(c.gen)}, now)
		})
	}
}

// request sends a request. The sender gets the reply, or an error if the connection is refused or
// breaks. If the other host is off, the sender gets neither a reply nor an error.
func (n *node) request(m raft.Message) {
	w := n.w
	to := w.at(m.To.Endpoints[0])
	if to == nil {
		life, gone := n.life, raft.Message{Call: m.Call, From: m.To.ID, Body: raft.Unreachable{Refused: true}}
		w.after(w.between(0, 5), func() {
			if n.life == life {
				n.run("refused", func(now int64) error { return n.rep.Step(gone, now) })
			}
		})
		return
	}
	l := w.link(n, to)
	c := caller{from: n, life: n.life, call: m.Call, as: m.To.ID, link: l, gen: l.gen}
	lost := func(refused bool) {
		w.after(w.between(0, 5), func() { c.answer(raft.Message{Body: raft.Unreachable{Refused: refused}}) })
	}
	switch {
	case !to.up():
		if !to.off {
			w.hit(RefusedConnection)
			lost(true)
		}
		return
	case w.chance(w.plan.resets):
		w.hit(BrokenConnection)
		lost(false)
		w.reset(n, to)
		return
	}
	l.open = append(l.open, openCall{m.Call, func() { lost(!to.up() && !to.off) }})
	w.carry(l, func() {
		if _, ok := m.Body.(raft.VersionsRequest); ok {
			w.carry(w.link(to, n), func() { c.answer(raft.Message{Body: raft.VersionsReply{Known: true, MaxKRaft: 1}}) })
			return
		}
		to.ask(m, c)
	})
}

// ask hands a request to the replica.
func (n *node) ask(m raft.Message, c caller) {
	n.run(fmt.Sprintf("%T", m.Body), func(now int64) error {
		n.w.calls++
		call := n.w.calls
		n.asked[call] = c
		n.w.checker.heard(n, m.Body)
		return n.rep.Step(raft.Message{Call: call, Body: m.Body, History: m.History}, now)
	})
}

// at returns the node that listens on an endpoint, or nil if there is none.
func (w *world) at(e raft.Endpoint) *node {
	for _, n := range w.nodes {
		// After the faults, a node with a new address can also be reached at its old address. This is needed
		// if the leader is down: without a leader, the node cannot tell the other nodes its new address.
		if n.endpoint()[0].Port == e.Port || w.healed && uint16(n.id) == e.Port {
			return n
		}
	}
	return nil // the node that used this address has moved
}

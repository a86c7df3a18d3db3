// Package faultnet is the network of a cluster in one process: real TCP connections, or connections in memory, whose links can be cut.
//
// A cut is silent, like lost packets. Data stays in the sockets until the cut ends, new connections get no answer, and
// neither side learns that the other one has closed a connection. With TCP, the node that opens a connection applies the cuts
// between nodes, and the node that accepts a connection applies the cuts between itself and the clients.
//
// A network in memory also has latency, limited rates, cuts of one direction, and connections that stall. It runs in a
// testing/synctest bubble.
package faultnet

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
)

const (
	// Clients stands for all clients in Cut.
	Clients = 0
	// unknown is the peer of a connection that another node has opened, or that leads out of the cluster.
	unknown = -1
)

var errCrashed = errors.New("the node has crashed")

// link is one direction between two nodes.
type link struct{ from, to int }

// Network connects nodes, which have ids from 1. It is safe for concurrent use.
type Network struct {
	inMemory bool

	mu         sync.Mutex // locked before the mutex of a connection
	ports      map[string]*Port
	cuts       map[link]bool
	firewalled map[int]bool // see Firewall
	dialFaults map[int]DialFault
	conns      map[*Conn]struct{} // also those whose close waits for the end of a cut
	changed    chan struct{}      // closed and replaced by wake
	// Only a network in memory uses these fields.
	links                 map[link]Link
	bottlenecks           map[int]*bottleneck // by the receiving node
	listening             map[int]*memoryPort
	ends                  map[*memoryConn]struct{} // until both ends are closed
	lastPort, connections int
}

// New returns a network without ports. It must be closed.
func New() *Network {
	return &Network{ports: map[string]*Port{}, cuts: map[link]bool{}, firewalled: map[int]bool{}, conns: map[*Conn]struct{}{}, changed: make(chan struct{}),
		dialFaults: map[int]DialFault{}, links: map[link]Link{}, bottlenecks: map[int]*bottleneck{},
		listening: map[int]*memoryPort{}, ends: map[*memoryConn]struct{}{}}
}

// Cut stops the traffic between node a and each of the others.
func (n *Network) Cut(a int, others ...int) {
	n.changeFor(between(a, others...), func() {
		for _, b := range others {
			n.cuts[link{a, b}], n.cuts[link{b, a}] = true, true
		}
	})
}

// CutOneWay stops what one node sends to another, and new connections between them. With TCP it stops both directions.
func (n *Network) CutOneWay(from, to int) { n.change(func() { n.cuts[link{from, to}] = true }) }

// Firewall stops the connections that other nodes open, or have opened, to a node. Its own connections and its clients go on.
// It needs a network in memory.
func (n *Network) Firewall(node int) { n.change(func() { n.firewalled[node] = true }) }

// drops reports whether a Firewall stops a connection that one node opens to another. Callers hold mu.
func (n *Network) drops(from, to int) bool { return n.firewalled[to] && from > Clients && from != to }

// DialFault is a fault that spares the open connections.
type DialFault int

const (
	DialsFail DialFault = iota + 1 // as without DNS
	DialsHang                      // as with a name that leads to a former address. They go on hanging after Heal
)

var errNoSuchHost = errors.New("no such host")

// BreakDials stops the new connections of other nodes to a node, until Heal.
func (n *Network) BreakDials(node int, f DialFault) { n.change(func() { n.dialFaults[node] = f }) }

// applyDialFault returns an error if BreakDials stops a connection.
func (n *Network) applyDialFault(ctx context.Context, from, to int) error {
	n.mu.Lock()
	fault := n.dialFaults[to]
	n.mu.Unlock()
	switch {
	case fault == 0 || from <= Clients || from == to:
		return nil
	case fault == DialsFail:
		return errNoSuchHost
	}
	<-ctx.Done()
	return ctx.Err()
}

// Heal ends all cuts, firewalls and faults of dials.
func (n *Network) Heal() {
	n.change(func() {
		clear(n.cuts)
		clear(n.firewalled)
		clear(n.dialFaults)
	})
}

// Close releases the ports and the remaining connections. All hosts must be closed.
func (n *Network) Close() {
	n.change(func() {
		clear(n.cuts)
		for _, p := range n.ports {
			p.release()
		}
	})
}

// change calls f, which changes cuts or hosts, and applies the result to all connections.
func (n *Network) change(f func()) { n.changeFor(func(*memoryConn) bool { return true }, f) }

// between selects both ends of the connections between node a and the others.
func between(a int, others ...int) func(*memoryConn) bool {
	return func(c *memoryConn) bool {
		return c.id == a && slices.Contains(others, c.other.id) || c.other.id == a && slices.Contains(others, c.id)
	}
}

// changeFor is like change, but wakes only some connections in memory. A large cluster has thousands of links.
func (n *Network) changeFor(affected func(*memoryConn) bool, f func()) {
	n.mu.Lock()
	f()
	var ended []*Conn
	for c := range n.conns {
		if c.update(n.blocks(c.host, c.peer), c.host.state == closed) {
			delete(n.conns, c)
			ended = append(ended, c)
		}
	}
	for c := range n.ends {
		if affected(c) && c.update() {
			delete(n.ends, c)
			delete(n.ends, c.other)
		}
	}
	n.wake()
	n.mu.Unlock()
	for _, c := range ended {
		_ = c.tcp.Close() // its owner has closed it already, or has crashed
	}
}

// wake makes the dials that wait look again. Callers hold mu.
func (n *Network) wake() {
	close(n.changed)
	n.changed = make(chan struct{})
}

// blocks reports whether no traffic passes between h and peer. Callers hold mu.
func (n *Network) blocks(h *Host, peer int) bool { return h.is(frozen) || n.isCut(h.id, peer) }

func (n *Network) isCut(a, b int) bool { return n.cuts[link{a, b}] || n.cuts[link{b, a}] }

type hostState int

const (
	running hostState = iota
	frozen
	closed
)

// Host is the network of one run of a node.
type Host struct {
	net *Network
	id  int
	// guarded by net.mu:
	state     hostState
	listeners []net.Listener
}

// is reports whether h has the state s. It is false for nil, which is the host of clients. Callers hold net.mu.
func (h *Host) is(s hostState) bool { return h != nil && h.state == s }

// NewHost returns the network for a new run of a node. It must be closed.
func (n *Network) NewHost(id int) *Host { return &Host{net: n, id: id} }

// Freeze stops all traffic of the hosts at the same instant, until they are closed.
func (n *Network) Freeze(hosts ...*Host) {
	n.change(func() {
		for _, h := range hosts {
			h.state = max(h.state, frozen)
		}
	})
}

// Close closes the listeners and connections of the host, as the end of a process does.
func (h *Host) Close() {
	h.net.change(func() {
		for _, l := range h.listeners {
			if p, ok := l.(*memoryPort); ok {
				p.close()
			} else {
				_ = l.Close() // the node may have closed it
			}
		}
		h.state, h.listeners = closed, nil
		for _, p := range h.net.ports {
			p.opening = p.opening && p.node != h.id
		}
	})
}

// Dial connects to address. During a cut it blocks until ctx ends.
func (h *Host) Dial(ctx context.Context, address string) (net.Conn, error) {
	peer, p := unknown, h.net.port(address)
	if p != nil {
		peer, address = p.node, p.address
	}
	nc, err := h.net.dial(ctx, h, h.id, peer, p, address)
	if err != nil || h.net.inMemory {
		return nc, err
	}
	return h.adopt(nc, peer)
}

// Dial connects a client to address. Cuts apply only if that is a port for clients.
func (n *Network) Dial(ctx context.Context, address string) (net.Conn, error) {
	if p := n.port(address); p != nil && p.forClients && n.inMemory {
		return n.dial(ctx, nil, Clients, p.node, nil, address)
	}
	return n.dial(ctx, nil, unknown, unknown, nil, address)
}

// port returns the reserved port with an address, or nil.
func (n *Network) port(address string) *Port {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.ports[n.key(address)]
}

// key returns the index of an address in n.ports.
func (n *Network) key(address string) string {
	if n.inMemory {
		_, address, _ = net.SplitHostPort(address) // a wrong address matches no port
	}
	return address
}

// dial waits until the link works and the port p, which may be nil, has been opened. Then it connects.
func (n *Network) dial(ctx context.Context, h *Host, from, to int, p *Port, address string) (nc net.Conn, err error) {
	if err = n.awaitLink(ctx, h, from, to, p); err == nil && !n.inMemory {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	} else if err == nil {
		nc, err = n.connect(ctx, h, from, to, address)
	}
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: textAddr(address), Err: err}
	}
	return nc, nil
}

// textAddr is an address that was not resolved.
type textAddr string

func (textAddr) Network() string  { return "tcp" }
func (a textAddr) String() string { return string(a) }

func (n *Network) awaitLink(ctx context.Context, h *Host, from, to int, p *Port) error {
	if err := n.applyDialFault(ctx, from, to); err != nil {
		return err
	}
	for {
		n.mu.Lock()
		crashed, blocked, changed := h.is(closed), h.is(frozen) || n.isCut(from, to) || n.drops(from, to) || p != nil && p.opening, n.changed
		n.mu.Unlock()
		switch {
		case crashed:
			return errCrashed
		case !blocked:
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// adopt makes a new connection subject to the cuts.
func (h *Host) adopt(nc net.Conn, peer int) (net.Conn, error) {
	c := newConn(nc.(*net.TCPConn), h, peer)
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if h.state == closed {
		nc.Close()
		return nil, net.ErrClosed
	}
	c.update(h.net.blocks(h, peer), false)
	h.net.conns[c] = struct{}{}
	return c, nil
}

package faultnet

import (
	"context"
	"net"
	"os"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/conn"
)

// firstFreePort is the lowest port that a network in memory chooses.
const firstFreePort = 32768

// networks gives each network other ports, so that the address of one cluster does not reach a node of another.
var networks atomic.Uint32

// NewInMemory returns a network that uses no socket. It is like one machine: only the port of an address counts. It must be closed.
func NewInMemory() *Network {
	n := New()
	n.inMemory, n.lastPort = true, firstFreePort-1+int(networks.Add(1)%128)*128
	return n
}

// SetLink sets the quality of both directions between two nodes. It has an effect only in memory.
func (n *Network) SetLink(l Link, a, b int) {
	n.changeFor(between(a, b), func() { n.links[link{a, b}], n.links[link{b, a}] = l, l })
}

// Stall makes the open connections between two nodes deliver nothing for d, while new connections work.
// TCP does this after a cut, until its next retransmission. A firewall that forgets connections does it indefinitely.
// Stall has an effect only in memory.
func (n *Network) Stall(d time.Duration, a, b int) {
	until := time.Now().Add(d)
	n.change(func() {
		for c := range n.ends {
			if c.id == a && c.other.id == b || c.id == b && c.other.id == a {
				c.mu.Lock()
				c.stalledUntil = latest(c.stalledUntil, until)
				c.mu.Unlock()
			}
		}
	})
}

// memoryPort is a port of a network in memory. It is its own listener.
type memoryPort struct {
	net  *Network
	addr *net.TCPAddr
	// guarded by net.mu:
	host     *Host // set while it listens
	accepted []*memoryConn
	arrived  chan struct{} // has an element if accepted may have one
	closed   chan struct{}
}

func portOf(address string) (int, error) {
	_, text, err := net.SplitHostPort(address)
	if err != nil {
		return 0, err
	}
	port, err := strconv.ParseUint(text, 10, 16)
	return int(port), err
}

func loopback(port int) *net.TCPAddr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port} }

// bind returns a port in memory that does not listen yet.
func (n *Network) bind(address string) (*memoryPort, error) {
	port, err := portOf(address)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if port == 0 {
		port = n.lastPort + 1
	}
	n.lastPort = max(n.lastPort, port)
	return &memoryPort{net: n, addr: loopback(port), arrived: make(chan struct{}, 1), closed: make(chan struct{})}, nil
}

// memoryReservation is the conn.Port of a memoryPort.
type memoryReservation struct {
	port *memoryPort
	host *Host
}

var _ conn.Port = memoryReservation{}

func (r memoryReservation) Addr() *net.TCPAddr { return r.port.addr }
func (r memoryReservation) Close() error       { return nil }

// Listen must be called with net.mu.
func (memoryReservation) OtherServer() string { return "" }

func (r memoryReservation) Listen(int) (net.Listener, error) {
	p := r.port
	if p.net.listening[p.addr.Port] != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Addr: p.addr, Err: os.NewSyscallError("bind", syscall.EADDRINUSE)}
	}
	p.host, p.net.listening[p.addr.Port] = r.host, p
	return p, nil
}

// Addr implements net.Listener.
func (p *memoryPort) Addr() net.Addr { return p.addr }

// Accept implements net.Listener.
func (p *memoryPort) Accept() (net.Conn, error) {
	for {
		p.net.mu.Lock()
		if len(p.accepted) > 0 {
			c := p.accepted[0]
			p.accepted[0], p.accepted = nil, p.accepted[1:]
			p.net.mu.Unlock()
			return c, nil
		}
		p.net.mu.Unlock()
		select {
		case <-p.arrived:
		case <-p.closed:
			return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: p.addr, Err: net.ErrClosed}
		}
	}
}

// Close implements net.Listener.
func (p *memoryPort) Close() error {
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	p.close()
	return nil
}

// close must be called with net.mu.
func (p *memoryPort) close() {
	if p.host == nil {
		return
	}
	for _, c := range p.accepted {
		c.mu.Lock()
		c.close()
		c.mu.Unlock()
	}
	p.host, p.accepted = nil, nil
	delete(p.net.listening, p.addr.Port)
	close(p.closed)
}

// connect opens a connection in memory, after one round trip. The host is nil for a client.
func (n *Network) connect(ctx context.Context, h *Host, from, to int, address string) (net.Conn, error) {
	port, err := portOf(address)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	roundTrip := 2 * n.links[link{from, to}].Latency
	n.mu.Unlock()
	if roundTrip > 0 {
		sleep.For(ctx, roundTrip)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.listening[port]
	if p == nil {
		return nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
	}
	n.connections++
	opened := &memoryConn{net: n, host: h, id: from, local: loopback(1 + n.connections%(firstFreePort-1))}
	accepted := &memoryConn{net: n, host: p.host, id: p.host.id, local: p.addr}
	join(opened, accepted)
	for _, c := range []*memoryConn{opened, accepted} {
		c.dialed = link{opened.id, accepted.id}
		c.update()
		n.ends[c] = struct{}{}
	}
	p.accepted = append(p.accepted, accepted)
	select {
	case p.arrived <- struct{}{}:
	default:
	}
	return opened, nil
}

package faultnet

import (
	"net"
	"runtime"
	"strconv"
	"syscall"

	"github.com/gregorbroker/gregor/protocol/conn"
)

// Port is an address that belongs to a node for the life of the network.
type Port struct {
	node       int
	address    string
	forClients bool
	// held keeps other programs from getting the port while the node is down. It never listens, so connections are refused.
	held conn.Port
	// opening is set until the first run of the node listens or ends. Meanwhile other nodes wait, instead of being
	// refused and trying again after a backoff.
	opening bool
}

// Reserve gives a node an address. For port 0 the system chooses a port. The result has the host of `address` and that port.
func (n *Network) Reserve(node int, address string, forClients bool) (string, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return "", err
	}
	r, err := n.reserve(nil, address, false)
	if err != nil {
		return "", err
	}
	p := &Port{node: node, address: net.JoinHostPort(host, strconv.Itoa(r.Addr().Port)), forClients: forClients, held: r, opening: true}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ports[n.key(p.address)] != nil { // two sockets that do not listen may have the same port
		p.release()
		return "", &net.OpError{Op: "bind", Net: "tcp", Addr: r.Addr(), Err: syscall.EADDRINUSE}
	}
	n.ports[n.key(p.address)] = p
	return p.address, nil
}

// reserve binds an address. The host is nil for a port that never listens.
func (n *Network) reserve(h *Host, address string, oneFamily bool) (conn.Port, error) {
	if !n.inMemory {
		return conn.ReservePort(address, oneFamily)
	}
	p, err := n.bind(address)
	return memoryReservation{p, h}, err
}

// Redirect makes the connections of nodes to a former address reach the port that has replaced it.
func (n *Network) Redirect(former, present string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ports[n.key(former)] == nil {
		n.ports[n.key(former)] = n.ports[n.key(present)]
	}
}

func (p *Port) release() {
	if p.held != nil {
		_ = p.held.Close() // it has carried no data
		p.held = nil
	}
}

// Reserve binds an address for this run of the node.
func (h *Host) Reserve(address string, oneFamily bool) (conn.Port, error) {
	peer := unknown
	h.net.mu.Lock()
	p := h.net.ports[h.net.key(address)]
	if p != nil {
		if p.forClients {
			peer = Clients
		}
		if runtime.GOOS != "linux" { // only Linux binds a second socket to the address
			p.release()
		}
	}
	h.net.mu.Unlock()
	r, err := h.net.reserve(h, address, oneFamily)
	if err != nil {
		return nil, err
	}
	return &reservation{r, h, p, peer}, nil
}

type reservation struct {
	conn.Port
	host *Host
	port *Port // nil for an address that the network has not reserved
	peer int
}

func (r *reservation) Listen(backlog int) (net.Listener, error) {
	h := r.host
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if h.state != running {
		_ = r.Close() // it has carried no data
		return nil, errCrashed
	}
	l, err := r.Port.Listen(backlog)
	if err != nil {
		return nil, err
	}
	h.listeners = append(h.listeners, l)
	if r.port != nil {
		r.port.opening = false
		h.net.wake()
	}
	if h.net.inMemory {
		return l, nil
	}
	return &listener{l, h, r.peer}, nil
}

type listener struct {
	net.Listener
	host *Host
	peer int
}

func (l *listener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.host.adopt(nc, l.peer)
}

package conn

import (
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"
)

// errRefused is what a dial of the listener's port would return.
var errRefused = &net.OpError{Op: "dial", Net: "pipe", Addr: pipeAddr{}, Err: syscall.ECONNREFUSED}

// Adopt serves nc as if an open listener had accepted it, with that listener's TLS, logins and limits. It closes nc after an error.
func (s *Server) Adopt(listener string, nc net.Conn) error {
	ln := s.find(listener)
	if ln == nil {
		nc.Close()
		return errRefused
	}
	if !s.admit(ln, nc) {
		return errRefused
	}
	return s.startNow(s.newConn(ln, nc))
}

// Connect opens a connection in memory to an open listener, which treats it like one from the given address.
func (s *Server) Connect(listener string, from netip.Addr) (net.Conn, error) {
	client, server := newPipe()
	if err := s.Adopt(listener, addressedConn{server, from}); err != nil {
		return nil, err
	}
	return addressedConn{client, netip.AddrFrom4([4]byte{127, 0, 0, 1})}, nil
}

// ConnectTrusted opens a connection in memory to the handler of an open listener, without TLS, login or limits. It is
// only for requests that the node itself composes; see Conn.IsTrusted.
func (s *Server) ConnectTrusted(name string) (net.Conn, error) {
	ln := s.find(name)
	if ln == nil {
		return nil, errRefused
	}
	options := ListenerOptions{MaxFrame: ln.options.MaxFrame, Idle: ln.options.Idle}
	client, server := newPipe()
	c := s.newConn(&listener{name: name, handler: ln.handler, options: options.withDefaults()}, server)
	c.trusted = true
	c.Usage.OpenOwn(s.usage, time.Now())
	if err := s.startNow(c); err != nil {
		return nil, err
	}
	return client, nil
}

// IsTrusted reports whether Server.ConnectTrusted has opened the connection. Its requests need no permissions.
func (c *Conn) IsTrusted() bool { return c.trusted }

func (s *Server) find(name string) *listener {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.listeners, func(ln *listener) bool { return ln.name == name })
	if i < 0 {
		return nil
	}
	return s.listeners[i]
}

// startNow refuses a connection at a limit, because only the goroutine of the port may wait for a slot.
func (s *Server) startNow(c *Conn) error {
	if err := s.add(c.ln, c); err != nil {
		c.recordError(err)
		c.nc.Close()
		return errRefused
	}
	go c.serve()
	return nil
}

// addressedConn is a connection in memory whose peer has an IP address.
type addressedConn struct {
	net.Conn
	peer netip.Addr
}

func (c addressedConn) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(c.peer, 0))
}

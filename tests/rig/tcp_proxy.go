package rig

import (
	"io"
	"net"
	"sync"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig/loopback"
)

// TCPProxy forwards connections to the controller. The test can break these connections.
type TCPProxy struct {
	To     string
	L      net.Listener
	mu     sync.Mutex // guards the fields below
	open   []net.Conn
	opened int
	closed bool
}

// NewTCPProxy listens at one address, and forwards to another.
func NewTCPProxy(t *testing.T, at, to string) *TCPProxy {
	t.Helper()
	l, err := loopback.Listen(t, at)
	Must(t, err)
	w := &TCPProxy{To: to, L: l}
	t.Cleanup(w.Close)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			w.carry(c)
		}
	}()
	return w
}

func (w *TCPProxy) carry(c net.Conn) {
	d, err := loopback.Dial(w.To)
	if err != nil {
		c.Close()
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.open = append(w.open, c, d)
	w.opened++
	for a, b := range map[net.Conn]net.Conn{c: d, d: c} {
		go func() {
			_, _ = io.Copy(a, b) // the end of either direction ends the connection
			a.Close()
			b.Close()
		}()
	}
	if w.closed {
		c.Close()
		d.Close()
	}
}

// Cut resets all connections, and returns the number of connections that were made so far.
func (w *TCPProxy) Cut() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.open {
		if socket, ok := c.(*net.TCPConn); ok {
			_ = socket.SetLinger(0)
		}
		c.Close()
	}
	w.open = nil
	return w.opened
}

// Made returns the number of connections so far.
func (w *TCPProxy) Made() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.opened
}

// Close closes the port and its connections.
func (w *TCPProxy) Close() {
	w.L.Close()
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	w.Cut()
}

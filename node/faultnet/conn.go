package faultnet

import (
	"errors"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/gregorbroker/gregor/protocol/conn"
)

// Conn is a TCP connection that a cut can block. A cut moves the deadlines of the socket into the past, which
// interrupts reads and writes. They then wait for the end of the cut, and try again. So an operation costs nothing
// extra while the link works.
type Conn struct {
	tcp  *net.TCPConn
	host *Host
	peer int

	mu        sync.Mutex
	blocked   bool
	closed    bool
	deadlines [2]time.Time  // of the connection's owner, by direction
	changed   chan struct{} // closed when one of the fields above changes; nil while nobody waits
}

var _ conn.Wrapper = (*Conn)(nil)

type direction int

const (
	reading direction = iota
	writing
)

func newConn(tcp *net.TCPConn, h *Host, peer int) *Conn { return &Conn{tcp: tcp, host: h, peer: peer} }

// update sets whether the connection is blocked, and closes it for its owner if `closing` is set. It reports
// whether the socket must be closed now.
func (c *Conn) update(blocked, closing bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if blocked != c.blocked || closing && !c.closed {
		c.blocked, c.closed = blocked, c.closed || closing
		c.apply(reading)
		c.apply(writing)
	}
	return c.closed && !blocked
}

// apply sets a deadline of the socket, and wakes the operations that wait. Callers hold mu.
func (c *Conn) apply(d direction) {
	t := c.deadlines[d]
	if c.blocked || c.closed {
		t = time.Unix(1, 0)
	}
	if d == reading {
		_ = c.tcp.SetReadDeadline(t) // fails only on a closed socket, which the next operation reports
	} else {
		_ = c.tcp.SetWriteDeadline(t)
	}
	if c.changed != nil {
		close(c.changed)
		c.changed = nil
	}
}

// resume returns nil when an operation that a cut has interrupted with err may be repeated. Otherwise it returns the
// error of the operation.
func (c *Conn) resume(d direction, err error) error {
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	for {
		c.mu.Lock()
		blocked, closed, deadline := c.blocked, c.closed, c.deadlines[d]
		if c.changed == nil {
			c.changed = make(chan struct{})
		}
		changed := c.changed
		c.mu.Unlock()
		var expired <-chan time.Time
		switch {
		case closed:
			return net.ErrClosed
		case !deadline.IsZero() && time.Until(deadline) <= 0:
			return err
		case !blocked:
			return nil
		case !deadline.IsZero():
			expired = time.After(time.Until(deadline))
		}
		select {
		case <-changed:
		case <-expired:
		}
	}
}

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) {
	for {
		n, err := c.tcp.Read(p)
		if err == nil {
			return n, nil
		}
		if err = c.resume(reading, err); err != nil {
			return n, err
		}
	}
}

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (written int, _ error) {
	for {
		n, err := c.tcp.Write(p[written:])
		if written += n; err == nil {
			return written, nil
		}
		if err = c.resume(writing, err); err != nil {
			return written, err
		}
	}
}

// Close implements net.Conn. During a cut the socket stays open, so that the other side does not notice.
func (c *Conn) Close() error {
	n := c.host.net
	n.mu.Lock()
	_, open := n.conns[c]
	now := open && c.update(n.blocks(c.host, c.peer), true)
	if now {
		delete(n.conns, c)
	}
	n.mu.Unlock()
	if now {
		return c.tcp.Close()
	}
	return nil
}

func (c *Conn) setDeadline(d direction, t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deadlines[d] = t
	c.apply(d)
	return nil
}

// SetReadDeadline implements net.Conn.
func (c *Conn) SetReadDeadline(t time.Time) error { return c.setDeadline(reading, t) }

// SetWriteDeadline implements net.Conn.
func (c *Conn) SetWriteDeadline(t time.Time) error { return c.setDeadline(writing, t) }

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// LocalAddr implements net.Conn.
func (c *Conn) LocalAddr() net.Addr { return c.tcp.LocalAddr() }

// RemoteAddr implements net.Conn.
func (c *Conn) RemoteAddr() net.Addr { return c.tcp.RemoteAddr() }

// SetReadBuffer implements conn.SocketBuffers.
func (c *Conn) SetReadBuffer(bytes int) error { return c.tcp.SetReadBuffer(bytes) }

// SetWriteBuffer implements conn.SocketBuffers.
func (c *Conn) SetWriteBuffer(bytes int) error { return c.tcp.SetWriteBuffer(bytes) }

// RawConn implements conn.Wrapper. Cuts also apply to the result, and so to sendfile.
func (c *Conn) RawConn() (conn.WrappedRawConn, error) {
	raw, err := c.tcp.SyscallConn()
	if err != nil {
		return nil, err
	}
	return &rawConn{raw, c}, nil
}

type rawConn struct {
	syscall.RawConn
	c *Conn
}

func (r *rawConn) Read(f func(fd uintptr) bool) error {
	for {
		err := r.RawConn.Read(f)
		if err == nil {
			return nil
		}
		if err = r.c.resume(reading, err); err != nil {
			return err
		}
	}
}

func (r *rawConn) Write(f func(fd uintptr) bool) error {
	for {
		err := r.RawConn.Write(f)
		if err == nil {
			return nil
		}
		if err = r.c.resume(writing, err); err != nil {
			return err
		}
	}
}

// TryWrite implements conn.WrappedRawConn. A blocked connection accepts nothing, like a full socket.
func (r *rawConn) TryWrite(f func(fd uintptr) bool) error {
	if err := r.RawConn.Write(f); !errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	return nil
}

package conn

import (
	"context"
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// pipeBuffer is the number of bytes that can be written in one direction before the writer
// blocks. Sockets have buffers of about the same size.
const pipeBuffer = 256 << 10

// Pipe returns a listener for connections in memory, and a function that opens such connections. In a
// combined node, the broker talks to the controller over such a connection. The broker uses the same
// code as for a network connection.
func Pipe() (net.Listener, DialFunc) {
	l := NewMemoryListener()
	return l, l.dial
}

// MemoryListener is a net.Listener without a port.
type MemoryListener struct {
	incoming chan net.Conn
	done     chan struct{}
	once     sync.Once
}

// NewMemoryListener returns an open listener.
func NewMemoryListener() *MemoryListener {
	return &MemoryListener{incoming: make(chan net.Conn), done: make(chan struct{})}
}

func (l *MemoryListener) dial(ctx context.Context) (net.Conn, error) {
	client, server := newPipe()
	if err := l.Offer(ctx, server); err != nil {
		return nil, err
	}
	return client, nil
}

// Offer waits until Accept has returned nc.
func (l *MemoryListener) Offer(ctx context.Context, nc net.Conn) error {
	select {
	case l.incoming <- nc:
		return nil
	case <-l.done:
		return &net.OpError{Op: "dial", Net: "pipe", Addr: pipeAddr{}, Err: net.ErrClosed}
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Accept implements net.Listener.
func (l *MemoryListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.incoming:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *MemoryListener) Close() error {
	l.once.Do(func() { close(l.done) })
	return nil
}

// Addr implements net.Listener.
func (l *MemoryListener) Addr() net.Addr { return pipeAddr{} }

type pipeAddr struct{}

func (pipeAddr) Network() string { return "pipe" }
func (pipeAddr) String() string  { return "pipe" }

// stream is one direction of a connection.
type stream struct {
	mu           sync.Mutex
	changed      sync.Cond
	buf          []byte // buf[off:] was written and not read yet
	off          int
	eof          bool // the writer has closed its end
	readerClosed bool // the reader has closed its end

	readBy, writeBy deadline
}

func newStream() *stream {
	s := &stream{}
	s.changed.L = &s.mu
	return s
}

// deadline is the time after which an operation fails; zero = none.
type deadline struct {
	at    time.Time
	timer *time.Timer
}

func (s *stream) setDeadline(d *deadline, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if d.timer != nil {
		d.timer.Stop()
		d.timer = nil
	}
	d.at = at
	if !at.IsZero() {
		d.timer = time.AfterFunc(time.Until(at), func() {
			s.mu.Lock()
			s.changed.Broadcast()
			s.mu.Unlock()
		})
	}
	s.changed.Broadcast()
}

func (d *deadline) passed() bool { return !d.at.IsZero() && !time.Now().Before(d.at) }

func (s *stream) read(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		switch {
		case s.readerClosed:
			return 0, net.ErrClosed
		case s.readBy.passed():
			return 0, os.ErrDeadlineExceeded
		case s.off < len(s.buf):
			n := copy(p, s.buf[s.off:])
			if s.off += n; s.off == len(s.buf) {
				s.buf, s.off = s.buf[:0], 0
			}
			s.changed.Broadcast()
			return n, nil
		case s.eof:
			return 0, io.EOF
		case len(p) == 0:
			return 0, nil
		}
		s.changed.Wait()
	}
}

func (s *stream) write(p []byte) (n int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		switch {
		case s.eof:
			return n, net.ErrClosed
		case s.readerClosed:
			return n, io.ErrClosedPipe
		case s.writeBy.passed():
			return n, os.ErrDeadlineExceeded
		case len(p) == 0:
			return n, nil
		}
		if free := pipeBuffer - (len(s.buf) - s.off); free > 0 {
			if s.off > 0 {
				s.buf = s.buf[:copy(s.buf, s.buf[s.off:])]
				s.off = 0
			}
			m := min(free, len(p))
			s.buf = append(s.buf, p[:m]...)
			p, n = p[m:], n+m
			s.changed.Broadcast()
			continue
		}
		s.changed.Wait()
	}
}

// close marks one end of the stream as closed. The writer passes &s.eof, and the reader passes
// &s.readerClosed. After the reader has closed its end, the buffer is released.
func (s *stream) close(end *bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	*end = true
	if s.readerClosed {
		s.buf, s.off = nil, 0
	}
	s.changed.Broadcast()
}

// pipeConn is one end of an in-memory connection.
type pipeConn struct{ r, w *stream }

func newPipe() (client, server *pipeConn) {
	there, back := newStream(), newStream()
	return &pipeConn{r: back, w: there}, &pipeConn{r: there, w: back}
}

func (c *pipeConn) Read(p []byte) (int, error)  { return c.r.read(p) }
func (c *pipeConn) Write(p []byte) (int, error) { return c.w.write(p) }
func (c *pipeConn) LocalAddr() net.Addr         { return pipeAddr{} }
func (c *pipeConn) RemoteAddr() net.Addr        { return pipeAddr{} }

func (c *pipeConn) Close() error {
	c.SetDeadline(time.Time{}) // stops the timers
	c.r.close(&c.r.readerClosed)
	c.w.close(&c.w.eof)
	return nil
}

func (c *pipeConn) SetDeadline(t time.Time) error {
	c.SetReadDeadline(t)
	return c.SetWriteDeadline(t)
}

func (c *pipeConn) SetReadDeadline(t time.Time) error {
	c.r.setDeadline(&c.r.readBy, t)
	return nil
}

func (c *pipeConn) SetWriteDeadline(t time.Time) error {
	c.w.setDeadline(&c.w.writeBy, t)
	return nil
}

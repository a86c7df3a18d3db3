package monitor

import (
	"crypto/tls"
	"io"
	"net"
	"sync/atomic"
)

// optionalTLS accepts connections with and without TLS on one port, because health checks often have no TLS, or no certificate.
type optionalTLS struct {
	net.Listener
	config func() *tls.Config
}

func (l optionalTLS) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &optionalConn{rawConn: rawConn{Conn: c}, config: l.config}, nil
}

// optionalConn uses TLS if its first byte begins a handshake. It decides in its first Read, so a silent client delays no
// other client, and the time limit for the header applies.
type optionalConn struct {
	rawConn
	config  func() *tls.Config
	decided bool
	tls     atomic.Pointer[tls.Conn] // nil without TLS
}

// handshakeRecord is the first byte of TLS (RFC 8446, 5.1).
const handshakeRecord = 22

func (c *optionalConn) Read(b []byte) (int, error) {
	if !c.decided {
		first := make([]byte, 1)
		if _, err := io.ReadFull(c.Conn, first); err != nil {
			return 0, err
		}
		if c.decided, c.unread = true, first; first[0] == handshakeRecord {
			c.tls.Store(tls.Server(&c.rawConn, c.config()))
		}
	}
	return c.stream().Read(b)
}

func (c *optionalConn) Write(b []byte) (int, error) { return c.stream().Write(b) }

func (c *optionalConn) Close() error { return c.stream().Close() }

func (c *optionalConn) stream() net.Conn {
	if t := c.tls.Load(); t != nil {
		return t
	}
	return &c.rawConn
}

// rawConn returns the bytes `unread` before those of its connection.
type rawConn struct {
	net.Conn
	unread []byte
}

func (c *rawConn) Read(b []byte) (int, error) {
	if len(c.unread) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

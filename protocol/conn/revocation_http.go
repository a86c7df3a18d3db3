package conn

import (
	"crypto/tls"
	"net"
	"net/http"

	"github.com/gregorbroker/gregor/protocol/conn/usage"
)

// httpConn is a connection to an HTTP port whose client has presented a certificate.
type httpConn struct {
	srv         *Server
	ln          *listener
	tls         *tls.Conn
	certificate clientCertificate
}

// WatchHTTP returns a function for http.Server.ConnState, with which ReviewCredentials also covers the client
// certificates of an HTTP port.
func (s *Server) WatchHTTP(name string, security *Security) func(net.Conn, http.ConnState) {
	ln := &listener{name: name, options: ListenerOptions{Security: security}}
	return func(nc net.Conn, state http.ConnState) {
		t, isTLS := nc.(*tls.Conn)
		switch {
		case !isTLS:
		case state == http.StateActive:
			s.addHTTP(ln, t)
		case state == http.StateClosed:
			s.removeHTTP(t)
		}
	}
}

func (s *Server) addHTTP(ln *listener, t *tls.Conn) {
	chain := t.ConnectionState().PeerCertificates
	if len(chain) == 0 {
		return
	}
	s.mu.Lock()
	if s.httpConns[t] != nil {
		s.mu.Unlock()
		return
	}
	c := &httpConn{srv: s, ln: ln, tls: t, certificate: clientCertificate{chain: chain}}
	s.httpConns[t] = c
	s.mu.Unlock()
	review(c) // a review since the start of the handshake has missed it
}

// removeHTTP reports whether the connection was known.
func (s *Server) removeHTTP(t *tls.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	isKnown := s.httpConns[t] != nil
	delete(s.httpConns, t)
	return isKnown
}

func (c *httpConn) checkRevoked() error { return c.certificate.checkRevoked(c.ln.options.Security) }

func (c *httpConn) closeRevoked(err error) {
	if c.srv.removeHTTP(c.tls) {
		c.srv.refuse(c.ln, c.tls.RemoteAddr(), usage.Key{}, err)
		c.tls.NetConn().Close() // the alert of TLS could block
	}
}

package tlsconfig

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
)

// tryHandshake connects a client to a server in memory. It returns an error if they do not accept each other.
// It ignores the revocation lists, which change independently of the stores.
func tryHandshake(client, server *generation) error {
	client, server = client.withRevocations(nil), server.withRevocations(nil)
	a, b := bufferedPipe()
	served := make(chan error, 1)
	go func() {
		s := tls.Server(b, server.server)
		err := s.Handshake()
		if err == nil {
			_, err = s.Write([]byte{0}) // with TLS 1.3, the client does not know that the server has accepted its certificate until the server sends data
		}
		close(b.out)
		served <- err
	}()
	c := client.client.Clone()
	c.VerifyConnection = client.verifyServer("")
	_, err := tls.Client(a, c).Read(make([]byte, 1))
	close(a.out)
	if refused := <-served; refused != nil && (err == nil || strings.HasPrefix(err.Error(), "remote error")) {
		err = refused // an alert has less detail than the error of its sender
	}
	if err != nil && strings.Contains(err.Error(), "insecure algorithm") { // crypto/x509 does not wrap this error
		err = fmt.Errorf("%w: sign the certificates again with SHA-256", err)
	}
	if err != nil {
		return fmt.Errorf("nodes with this configuration cannot connect to each other: %w", err)
	}
	return nil
}

// pipeEnd is one end of a connection in memory. Unlike with net.Pipe, a write does not wait for the reader:
// one side may send an alert while the other is still sending its handshake.
type pipeEnd struct {
	net.Conn // only for addresses and deadlines
	in, out  chan []byte
	unread   []byte
}

func bufferedPipe() (a, b *pipeEnd) {
	const writes = 64 // crypto/tls sends each flight of a handshake with one write
	x, y := net.Pipe()
	a = &pipeEnd{Conn: x, in: make(chan []byte, writes), out: make(chan []byte, writes)}
	return a, &pipeEnd{Conn: y, in: a.out, out: a.in}
}

// Read implements io.Reader. It returns io.EOF after the other end has closed its channel.
func (p *pipeEnd) Read(b []byte) (int, error) {
	if len(p.unread) == 0 {
		var open bool
		if p.unread, open = <-p.in; !open {
			return 0, io.EOF
		}
	}
	n := copy(b, p.unread)
	p.unread = p.unread[n:]
	return n, nil
}

// Write implements io.Writer.
func (p *pipeEnd) Write(b []byte) (int, error) {
	p.out <- bytes.Clone(b)
	return len(b), nil
}

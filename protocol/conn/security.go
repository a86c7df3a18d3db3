package conn

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/gregorbroker/gregor/protocol/conn/refusal"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// Security protects the connections that a listener accepts. It also protects the connections that
// this node opens to the listener of the same name on other nodes. The zero value is the security
// protocol PLAINTEXT.
type Security struct {
	// ForNodes means that other nodes connect to the listener, so a refused connection is worth a warning.
	ForNodes bool
	// ServerTLS returns the configuration for an accepted connection; nil = no TLS.
	ServerTLS func() *tls.Config
	// KernelTLS lets the kernel encrypt the replies on connections that fetch many records.
	KernelTLS bool
	// Identify returns the principal for the first certificate of a client. The field Identify is nil if
	// certificates do not identify clients, as with SASL_SSL.
	Identify func(*x509.Certificate) (principal.Principal, error)
	// CheckRevoked returns an error if the chain of a connected client is revoked. It is called only after the result
	// of ServerTLS has changed, and may be nil.
	CheckRevoked func([]*x509.Certificate) error
	// Sasl returns the mechanisms with which clients must log in; nil = they need no login.
	Sasl func() *sasl.Server
	// LoginDone is called after each successful or failed login of a client, by the goroutine that reads
	// the client's requests. It may be nil.
	LoginDone func(LoginResult)
	// ClientTLS returns the configuration for a connection to host; nil = no TLS.
	ClientTLS func(host string) *tls.Config
	// Trusted is the trust store of a command. It is nil if the command uses that of the system, or verifies nothing.
	Trusted []*x509.Certificate
	// Login authenticates this node on a connection that it has opened to host. It is called before the
	// first request, and returns the connection to use for requests. nil = the listener needs no login.
	Login func(ctx context.Context, nc net.Conn, host string) (net.Conn, error)
}

// SetUpTime is the least time that a node gives a new connection, also if the request that needs it has less. TCP, TLS,
// SCRAM and the exchange of versions take up to eight round trips. Otherwise each attempt on a long link would fail.
const SetUpTime = 3 * time.Second

// Dialer opens connections to a listener of other nodes. Every connection between nodes is opened by a
// Dialer.
type Dialer struct {
	Security *Security // nil = PLAINTEXT
	// Timeout limits the time until the connection is ready for requests.
	Timeout time.Duration
	// ReceiveBuffer is the size of the socket's buffer, in bytes; 0 = chosen by the system.
	ReceiveBuffer int
	Connect       ConnectFunc // nil = TCP
}

// ConnectFunc opens a connection to host:port, without TLS and without a login.
type ConnectFunc func(ctx context.Context, address string) (net.Conn, error)

// TCP is the ConnectFunc of the operating system.
func TCP(ctx context.Context, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// Dial connects to address, and returns when the other node has accepted the TLS handshake
// and the login.
func (d *Dialer) Dial(ctx context.Context, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, d.Timeout)
	defer cancel()
	connect := d.Connect
	if connect == nil {
		connect = TCP
	}
	nc, err := connectRepeatedly(ctx, connect, address)
	if err != nil {
		return nil, err
	}
	reportProgress(ctx)
	if socket, ok := nc.(interface{ SetReadBuffer(int) error }); ok && d.ReceiveBuffer > 0 {
		recordBufferError(socket.SetReadBuffer(d.ReceiveBuffer))
	}
	if d.Security == nil {
		return nc, nil
	}
	secured, err := d.Security.secure(ctx, nc, address)
	if err != nil {
		nc.Close()
		return nil, err
	}
	return secured, nil
}

type progressKey struct{}

// WithProgress returns a context with which a Dialer calls f after each of its steps. A caller can thus limit the steps of a
// ConnectFunc that dials by itself, and not their sum, which is long for a distant node.
func WithProgress(ctx context.Context, f func()) context.Context {
	return context.WithValue(ctx, progressKey{}, f)
}

func reportProgress(ctx context.Context) {
	if f, ok := ctx.Value(progressKey{}).(func()); ok {
		f()
	}
}

// SecurityError is the reason why this node or the other node refused a connection. The error remains
// until somebody changes a certificate, a password or the configuration.
type SecurityError struct{ err error }

func (e *SecurityError) Error() string { return e.err.Error() }

// Unwrap returns the error of the TLS handshake or the login.
func (e *SecurityError) Unwrap() error { return e.err }

// refusalOf returns err as a SecurityError. If the connection was only closed or too slow, it returns
// err unchanged.
func refusalOf(err error) error {
	if isDisconnect(err) || errors.Is(err, context.Canceled) || IsTimeout(err) {
		return err
	}
	return &SecurityError{err}
}

// secure runs the TLS handshake and the login on a connection to address.
func (s *Security) secure(ctx context.Context, nc net.Conn, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if s.ClientTLS != nil {
		t := tls.Client(nc, s.ClientTLS(host))
		if err := t.HandshakeContext(ctx); err != nil {
			return nil, refusalOf(fmt.Errorf("TLS handshake with %s: %w", address, err))
		}
		nc = t
		reportProgress(ctx)
	}
	if s.Login != nil {
		in, err := s.Login(ctx, nc, host)
		if err != nil {
			return nil, refusalOf(fmt.Errorf("log in to %s: %w", address, err))
		}
		nc = in
		reportProgress(ctx)
	}
	return nc, nil
}

// handshakeTimeout limits the time of a TLS handshake with a client. Java clients on a
// loaded machine need less than a second.
const handshakeTimeout = 10 * time.Second

// handshake runs the TLS handshake of an accepted connection. It then sets the principal of the
// connection from the client's certificate.
func (c *Conn) handshake() error {
	if c.tls == nil {
		return nil
	}
	c.nc.SetDeadline(time.Now().Add(handshakeTimeout))
	if err := c.tls.Handshake(); err != nil {
		c.recordFailedHandshake(fmt.Errorf("TLS handshake: %w", err))
		return errClosing
	}
	c.nc.SetDeadline(time.Time{})
	c.mu.Lock()
	draining := c.draining
	c.mu.Unlock()
	if draining { // the server is shutting down: SetDeadline may have removed the deadline that stops the reader
		return errClosing
	}
	c.keepCertificate()
	return c.identify()
}

// keepCertificate stores the client's certificate for later reviews.
func (c *Conn) keepCertificate() {
	if chain := c.tls.ConnectionState().PeerCertificates; len(chain) > 0 {
		certificate := &clientCertificate{chain: chain}
		certificate.acceptedBy.Store(c.tlsConfig)
		c.certificate.Store(certificate)
		review(c) // a review during the handshake has missed it
	}
	c.tlsConfig = nil
}

func (c *Conn) identify() error {
	identify, chain := c.ln.options.Security.Identify, c.tls.ConnectionState().PeerCertificates
	if identify == nil || len(chain) == 0 {
		return nil
	}
	who, err := identify(chain[0])
	if err != nil {
		c.reportLogin(CertificateLogin, refusal.LoginFailed.Wrap(err))
		return errClosing
	}
	c.SetPrincipal(who)
	c.reportLogin(CertificateLogin, nil)
	return nil
}

var errAbandoned = refusal.TLSAbandoned.Wrap(errors.New("TLS handshake: the client has disconnected"))

// recordFailedHandshake tells Kafka clients from port scanners and health checks, as far as their bytes differ.
func (c *Conn) recordFailedHandshake(err error) {
	header, isNoTLS := errors.AsType[tls.RecordHeaderError](err)
	isForeign := isNoTLS && !beginsRequest(header.RecordHeader[:])
	hasSentHello := c.tls.ConnectionState().Version != 0
	switch {
	case isDisconnect(err) && hasSentHello:
		c.recordError(errAbandoned)
	case isDisconnect(err): // the client has only checked that the port is open
	case isForeign, IsTimeout(err), errors.Is(err, io.ErrUnexpectedEOF):
		c.reportLogin(CertificateLogin, refusal.TLSAbsent.Wrap(err))
	default:
		c.reportLogin(CertificateLogin, refusal.TLSFailed.Wrap(err))
	}
}

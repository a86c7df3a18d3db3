package conn

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/binary"
	"errors"
	"math/big"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn/refusal"
	"github.com/gregorbroker/gregor/protocol/security/principal"
)

// testSecurity returns settings for mutual TLS. Both sides use the same certificate, which belongs to
// the user alice.
func testSecurity(t testing.TB) *Security {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "alice"}, NotAfter: time.Now().AddDate(100, 0, 0),
		DNSNames: []string{"node"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	cert, _ := x509.ParseCertificate(der)
	trusted := x509.NewCertPool()
	trusted.AddCert(cert)
	mine := []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}
	server := &tls.Config{Certificates: mine, ClientCAs: trusted, ClientAuth: tls.VerifyClientCertIfGiven}
	return &Security{
		ServerTLS: func() *tls.Config { return server },
		Identify: func(c *x509.Certificate) (principal.Principal, error) {
			return principal.Principal{Type: principal.User, Name: c.Subject.CommonName}, nil
		},
		ClientTLS: func(host string) *tls.Config {
			return &tls.Config{Certificates: mine, RootCAs: trusted, ServerName: host}
		},
	}
}

func TestDialerConnectsWithTLSAndLogsIn(t *testing.T) {
	s := testSecurity(t)
	who := make(chan principal.Principal, 1)
	_, dial := serve(t, HandlerFunc(func(c *Call) {
		who <- c.Principal()
		c.Reply(c.request(t).ResponseKind())
	}), ListenerOptions{Security: s}, Options{})
	address := dial().RemoteAddr().String()
	s.Login = func(_ context.Context, nc net.Conn, _ string) (net.Conn, error) {
		if _, ok := nc.(*tls.Conn); !ok {
			t.Errorf("login over %T", nc)
		}
		return nc, nil
	}
	d := &Dialer{Security: s, Timeout: time.Minute}
	c, err := Dial(t.Context(), func(ctx context.Context) (net.Conn, error) { return d.Dial(ctx, address) }, "test")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Do(t.Context(), kmsg.NewPtrApiVersionsRequest()); err != nil {
		t.Error(err)
	}
	if got := <-who; got.String() != "User:alice" {
		t.Errorf("the client was taken for %v", got)
	}
	refused := errors.New("wrong password")
	s.Login = func(context.Context, net.Conn, string) (net.Conn, error) { return nil, refused }
	if _, err := d.Dial(t.Context(), address); !errors.Is(err, refused) {
		t.Errorf("dialed with error %v, want %v", err, refused)
	}
}

func (c *Call) request(t *testing.T) kmsg.Request {
	req, err := c.Request()
	if err != nil {
		t.Error(err)
	}
	return req
}

func TestUnfinishedHandshakeIsClosedAndCounted(t *testing.T) {
	security := testSecurity(t)
	synctest.Test(t, func(t *testing.T) {
		l, dial := Pipe()
		s := NewServer(Options{})
		go s.Serve(l, "TLS", HandlerFunc(func(*Call) { t.Error("a request was handled") }), ListenerOptions{Security: security})
		defer s.Close()
		c, err := dial(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		began := time.Now()
		if _, err := c.Write([]byte{22, 3, 1}); err != nil { // the first bytes of a TLS record
			t.Fatal(err)
		}
		if n, err := c.Read(make([]byte, 100)); err == nil {
			t.Errorf("%d bytes were sent to a client without a handshake", n)
		}
		if took := time.Since(began); took != handshakeTimeout {
			t.Errorf("closed after %v, want %v", took, handshakeTimeout)
		}
		if n := s.Refusals().Total(refusal.TLSAbsent); n != 1 {
			t.Errorf("%d failed handshakes, want 1", n)
		}
	})
}

// The replies are not completed by the reader, but by another goroutine. They must arrive in order and
// unchanged, even if the client does not read for a while and the socket accepts only parts of them.
func TestLateRepliesWithTLS(t *testing.T) {
	const n, size = 100, 9000
	s := testSecurity(t)
	calls := make(chan *Call, n)
	_, dial := serve(t, HandlerFunc(func(c *Call) { calls <- c }), ListenerOptions{Security: s, SendBuffer: 4096}, Options{})
	c := tls.Client(dial(), s.ClientTLS("node"))
	for i := range int32(n) {
		if _, err := c.Write(commit(i)); err != nil {
			t.Fatal(err)
		}
	}
	waitUntil(t, func() bool { return len(calls) == n }) // otherwise the reader could block in a write before it has read all
	for i := range n {
		call := <-calls
		if i == 0 {
			awaitReader(t, call.Conn)
		}
		reply := binary.BigEndian.AppendUint32(nil, size+4)
		reply = binary.BigEndian.AppendUint32(reply, uint32(call.Header.CorrelationID))
		call.ReplyRegions(append(reply, bytes.Repeat([]byte{byte(i)}, size)...), nil)
	}
	for i := range int32(n) {
		got, body := readReply(t, c)
		if got != i || !bytes.Equal(body, bytes.Repeat([]byte{byte(i)}, size)) {
			t.Fatalf("reply %d at place %d, %d bytes", got, i, len(body))
		}
	}
}

// TestLateReplyBesideABlockedWrite: a reply returns at once while the TLS connection writes, and the client does not
// read. The reader writes if the client changes its keys.
func TestLateReplyBesideABlockedWrite(t *testing.T) {
	s := testSecurity(t)
	calls := make(chan *Call, 1)
	_, dial := serve(t, HandlerFunc(func(c *Call) { calls <- c }), ListenerOptions{Security: s, SendBuffer: 4096}, Options{})
	c := tls.Client(dial(), s.ClientTLS("node"))
	if _, err := c.Write(commit(1)); err != nil {
		t.Fatal(err)
	}
	call := <-calls
	awaitReader(t, call.Conn)
	transport := call.Conn.transport
	go transport.Write(make([]byte, 64<<20)) // more than the buffers of both sockets hold
	waitUntil(t, func() bool {
		free := transport.mu.TryLock()
		if free {
			transport.mu.Unlock()
		}
		return !free
	})
	replied := make(chan bool)
	go func() {
		call.Reply(committed())
		close(replied)
	}()
	select {
	case <-replied:
	case <-time.After(30 * time.Second):
		t.Error("the reply waits until the client reads")
		c.NetConn().Close()
		<-replied
	}
}

// A SecurityError means that a node refused the connection. A timeout or a closed connection is no
// SecurityError, because the other node may only be slow or restarting.
func TestSecurityErrors(t *testing.T) {
	s, another := testSecurity(t), testSecurity(t)
	_, dial := serve(t, HandlerFunc(func(*Call) {}), ListenerOptions{Security: s}, Options{})
	silent, err := net.Listen("tcp", "127.0.0.1:0") // the kernel accepts connections, but nothing answers
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	for _, c := range []struct {
		address string
		timeout time.Duration
		refused bool
	}{{dial().RemoteAddr().String(), time.Minute, true}, {silent.Addr().String(), 20 * time.Millisecond, false}} {
		_, err := (&Dialer{Security: another, Timeout: c.timeout}).Dial(t.Context(), c.address)
		var refusal *SecurityError
		if err == nil || errors.As(err, &refusal) != c.refused {
			t.Errorf("%T: %v", err, err)
		}
	}
}

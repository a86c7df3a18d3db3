package conn

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// loginOptions returns the options of a listener on which the user alice can log in with PLAIN.
func loginOptions(session time.Duration) ListenerOptions {
	server := &sasl.Server{Mechanisms: []sasl.Enabled{{Name: sasl.Plain, Start: sasl.NewPlain(sasl.Passwords{"alice": "secret"}.Check), MaxSession: session}}}
	return ListenerOptions{Security: &Security{Sasl: func() *sasl.Server { return server }}, MaxFrameUnauthenticated: 10_000}
}

// whoami answers each request with the name of its client.
func whoami(c *Call) {
	name := c.Principal().Name
	head := binary.BigEndian.AppendUint32(nil, uint32(4+len(name)))
	c.ReplyRegions(append(binary.BigEndian.AppendUint32(head, uint32(c.Header.CorrelationID)), name...), nil)
}

func loginAs(mechanism, password string) *ClientLogin {
	return &ClientLogin{Mechanism: mechanism, Start: func(context.Context, string) (sasl.Client, error) { return sasl.NewPlainClient("alice", password), nil }}
}

func logIn(c net.Conn, mechanism, password string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	return loginAs(mechanism, password).LogIn(ctx, c, "")
}

func askName(t *testing.T, c net.Conn) string {
	t.Helper()
	c.Write(request(apikey.Metadata, 1, 7, 0, 0, 0, 0))
	_, name := readReply(t, c)
	return string(name)
}

func TestLogin(t *testing.T) {
	results := make(chan LoginResult, 10)
	o := loginOptions(0)
	o.Security.LoginDone = func(r LoginResult) { results <- r }
	_, dial := serve(t, HandlerFunc(whoami), o, Options{})
	c := dial()
	if _, err := logIn(c, sasl.Plain, "secret"); err != nil {
		t.Fatal(err)
	}
	if name := askName(t, c); name != "alice" {
		t.Errorf("the client is %s", name)
	}
	c.Write(request(apikey.SaslHandshake, 1, 8, 0, 5, 'P', 'L', 'A', 'I', 'N')) // the session does not expire, so the handler gets this request
	if _, name := readReply(t, c); string(name) != "alice" {
		t.Errorf("a second login begins: %q", name)
	}
	c = dial()
	if _, err := logIn(c, sasl.Plain, "wrong"); err == nil || !strings.Contains(err.Error(), kerr.SaslAuthenticationFailed.Message) || !strings.Contains(err.Error(), "Invalid username or password") {
		t.Errorf("wrong password: %v", err)
	}
	mustBeClosed(t, c)
	c = dial()
	if _, err := logIn(c, "OTHER", "secret"); err == nil || !strings.Contains(err.Error(), "[PLAIN]") {
		t.Errorf("unknown mechanism: %v", err)
	}
	mustBeClosed(t, c)
	for _, want := range []string{"PLAIN User:alice true", "PLAIN User:alice false", " : false"} {
		r := <-results
		if got := fmt.Sprint(r.Mechanism, " ", r.Principal, " ", r.Err == nil); got != want || !r.Address.IsLoopback() || r.Listener == "" {
			t.Errorf("%+v, want %s", r, want)
		}
	}
}

func TestBusyLoginIsNotRefused(t *testing.T) {
	o := loginOptions(0)
	o.Security.Sasl().Mechanisms[0].Start = sasl.NewPlain(func(_, _ string) (bool, sasl.PasswordID, error) { return false, 0, sasl.ErrBusy })
	_, dial := serve(t, HandlerFunc(whoami), o, Options{})
	if _, err := logIn(dial(), sasl.Plain, "secret"); !errors.Is(err, io.EOF) {
		t.Errorf("got %v, want a closed connection, after which clients try again", err)
	}
}

// The log contains only the beginning of texts that clients choose before the login.
func TestLogOfLongNames(t *testing.T) {
	core, logged := observer.New(zap.InfoLevel)
	_, dial := serve(t, HandlerFunc(func(c *Call) { c.Close(ErrNotServed) }), loginOptions(0), Options{Logger: zap.New(core)})
	name := strings.Repeat("x", 5000)
	login := ClientLogin{Mechanism: sasl.Plain, Start: func(context.Context, string) (sasl.Client, error) { return sasl.NewPlainClient(name, "p"), nil }}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if _, err := login.LogIn(ctx, dial(), ""); err == nil {
		t.Fatal("an unknown user has logged in")
	}
	versions := kmsg.NewPtrApiVersionsRequest() // the only request that the handler gets before the login
	versions.Version = 0
	dial().Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(name)).AppendRequest(nil, versions, 1))
	waitUntil(t, func() bool { return logged.Len() == 2 })
	for _, line := range logged.All() {
		if text := fmt.Sprint(line.ContextMap()); !strings.Contains(text, "xxx") || len(text) > 1500 {
			t.Errorf("%s: %d bytes", line.Message, len(text))
		}
	}
}

// In every state of the login, a request that does not belong to the login closes the connection. The
// request is not decoded.
func TestRequestsBeforeTheLogin(t *testing.T) {
	_, dial := serve(t, HandlerFunc(whoami), loginOptions(0), Options{})
	handshake := request(apikey.SaslHandshake, 1, 1, 0, 5, 'P', 'L', 'A', 'I', 'N')
	for name, sent := range map[string][]byte{
		"Metadata": request(apikey.Metadata, 1, 1, 0, 0, 0, 0), "Produce": produce(1, 100), "a large frame": produce(1, 20_000),
		"SaslAuthenticate": request(apikey.SaslAuthenticate, 0, 1, 0, 0, 0, 0), "SaslHandshake of one byte": request(apikey.SaslHandshake, 1, 1, 0),
	} {
		c := dial()
		c.Write(sent)
		mustBeClosed(t, c)
		c = dial()
		c.Write(handshake)
		readReply(t, c)
		if name != "SaslAuthenticate" {
			c.Write(sent)
			mustBeClosed(t, c)
		}
	}
	c := dial() // a pipelined request does not overtake the login
	c.Write(append(handshake, request(apikey.Metadata, 1, 2, 0, 0, 0, 0)...))
	readReply(t, c)
	mustBeClosed(t, c)
}

// Clients before Kafka 1.0 send the SASL messages without Kafka requests around them.
func TestLoginWithoutRequests(t *testing.T) {
	_, dial := serve(t, HandlerFunc(whoami), loginOptions(0), Options{})
	for _, tt := range []struct {
		message string
		ok      bool
	}{{"\x00alice\x00secret", true}, {"\x00alice\x00wrong!", false}, {"", false}, {strings.Repeat("x", 5000), false}} {
		c := dial()
		c.Write(request(apikey.SaslHandshake, 0, 1, 0, 5, 'P', 'L', 'A', 'I', 'N'))
		readReply(t, c)
		c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(tt.message))), tt.message...))
		if !tt.ok {
			mustBeClosed(t, c)
			continue
		}
		if _, err := io.ReadFull(c, make([]byte, 4)); err != nil { // an empty message
			t.Fatal(err)
		}
		if name := askName(t, c); name != "alice" {
			t.Errorf("the client is %q", name)
		}
	}
}

// An expired session allows nothing but another login.
func TestExpiredSession(t *testing.T) {
	_, dial := serve(t, HandlerFunc(whoami), loginOptions(time.Nanosecond), Options{})
	c := dial()
	for range 2 {
		if _, err := logIn(c, sasl.Plain, "secret"); err != nil {
			t.Fatal(err)
		}
	}
	c.Write(request(apikey.Metadata, 1, 7, 0, 0, 0, 0))
	mustBeClosed(t, c)
}

// Nodes log in again on their connections before the session ends, even while requests wait for their
// replies.
func TestNodesLogInAgain(t *testing.T) {
	held, logins := make(chan *Call, 1), atomic.Int32{}
	o := loginOptions(time.Hour)
	o.Security.LoginDone = func(LoginResult) { logins.Add(1) }
	s, dial := serve(t, HandlerFunc(func(c *Call) {
		if c.Header.Key == apikey.Produce {
			held <- c
			return
		}
		resp := kmsg.NewPtrMetadataResponse()
		resp.Version = 1
		c.Reply(resp)
	}), o, Options{})
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	ask := kmsg.NewPtrMetadataRequest()
	ask.Version = 1
	open := func() net.Conn {
		nc, err := loginAs(sasl.Plain, "secret").LogIn(ctx, dial(), "")
		if err != nil {
			t.Fatal(err)
		}
		return nc
	}
	nc := open()
	client, err := Dial(ctx, func(context.Context) (net.Conn, error) { return nc, nil }, "node")
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	produced := make(chan error, 1)
	go func() {
		req := kmsg.NewPtrProduceRequest()
		req.Version = 3
		_, err := client.Do(ctx, req)
		produced <- err
	}()
	waiting := <-held
	client.writing <- struct{}{} // guards the session
	nc.(*session).due = time.Unix(1, 0)
	<-client.writing
	go func() {
		for s.Counters().Requests.Load() < 4 { // until the first request of the next login has arrived
			time.Sleep(time.Millisecond)
		}
		waiting.Reply(kmsg.NewPtrProduceResponse())
	}()
	if _, err := client.Do(ctx, ask); err != nil {
		t.Error(err)
	}
	if err := <-produced; err != nil {
		t.Error(err)
	}
	nc = open()
	defer nc.Close()
	nc.(*session).due = time.Unix(1, 0)
	if _, err := NewExchange(nc, "node").Do(ctx, ask); err != nil {
		t.Error(err)
	}
	if n := logins.Load(); n != 4 {
		t.Errorf("%d logins, want 4", n)
	}
}

func FuzzLogin(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x11\x00\x11\x00\x01\x00\x00\x00\x01\x00\x00\x00\x05PLAIN\x00\x00\x00\x04\x00\x24\x00\x00"))
	f.Add([]byte("\x00\x00\x00\x11\x00\x11\x00\x00\x00\x00\x00\x01\x00\x00\x00\x05PLAIN\x00\x00\x00\x03\x00a\x00"))
	f.Fuzz(func(t *testing.T, sent []byte) {
		l, dial := Pipe()
		s := NewServer(Options{})
		defer s.Close()
		go s.Serve(l, "FUZZ", HandlerFunc(func(c *Call) {
			if c.Header.Key != apikey.ApiVersions {
				t.Errorf("%v is handled before the login", c.Header.Key)
			}
			c.Reply(kmsg.NewPtrApiVersionsResponse())
		}), loginOptions(0))
		c, err := dial(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		go io.Copy(io.Discard, c)
		c.Write(sent)
		c.Close()
	})
}

// The Kerberos tickets of Active Directory can be much larger than the read buffer.
func TestLargeMessageWithoutRequest(t *testing.T) {
	for size, accepted := range map[int]bool{9000: true, 10_001: false} {
		password := strings.Repeat("p", size-len("\x00alice\x00"))
		o := loginOptions(0)
		o.Security.Sasl().Mechanisms[0].Start = sasl.NewPlain(sasl.Passwords{"alice": password}.Check)
		_, dial := serve(t, HandlerFunc(whoami), o, Options{})
		c := dial()
		c.Write(request(apikey.SaslHandshake, 0, 1, 0, 5, 'P', 'L', 'A', 'I', 'N'))
		readReply(t, c)
		c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(size)), "\x00alice\x00"+password...))
		if _, err := io.ReadFull(c, make([]byte, 4)); (err == nil) != accepted {
			t.Errorf("%d bytes: %v", size, err)
		} else if accepted && askName(t, c) != "alice" {
			t.Error("the client is not alice")
		}
	}
}

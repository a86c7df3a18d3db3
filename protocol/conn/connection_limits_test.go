package conn

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/conn/refusal"
)

// serveTwo opens the listeners CLIENTS and BROKERS, and returns a function that connects to one of them.
func serveTwo(t *testing.T, l Limits) (*Server, func(listener string) net.Conn) {
	t.Helper()
	s, at := NewServer(Options{Limits: &l}), map[string]string{}
	t.Cleanup(func() { s.Close() })
	for _, name := range []string{"CLIENTS", "BROKERS"} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		at[name] = l.Addr().String()
		s.Start(l, name, echo, ListenerOptions{})
	}
	return s, func(name string) net.Conn {
		c, err := net.Dial("tcp", at[name])
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
}

// mustServe expects a reply to a request.
func mustServe(t *testing.T, c net.Conn) {
	t.Helper()
	if _, err := c.Write(request(apikey.Metadata, 1, 1, 0, 0, 0, 0)); err != nil {
		t.Fatal(err)
	}
	readReply(t, c)
}

// The limit per address applies to the connections of all listeners together.
func TestConnectionsPerAddress(t *testing.T) {
	l := NoLimits()
	l.PerAddress = 2
	s, dial := serveTwo(t, l)
	a, b := dial("CLIENTS"), dial("BROKERS")
	mustServe(t, a)
	mustServe(t, b)
	mustBeClosed(t, dial("CLIENTS"))
	a.Close()
	waitUntil(t, func() bool { return s.Counters().Open.Load() == 1 })
	mustServe(t, dial("CLIENTS"))

	l.PerAddress, l.Addresses = 0, map[netip.Addr]int{netip.MustParseAddr("127.0.0.1"): 1}
	_, dial = serveTwo(t, l)
	mustServe(t, dial("CLIENTS"))
	mustBeClosed(t, dial("CLIENTS"))
}

// A new connection waits while its listener or the server has the maximum number of connections.
func TestConnectionsWait(t *testing.T) {
	total, one := NoLimits(), NoLimits()
	total.Total = 1
	one.PerListener = map[string]int{"CLIENTS": 1}
	for _, l := range []Limits{total, one} {
		s, dial := serveTwo(t, l)
		a := dial("CLIENTS")
		mustServe(t, a)
		b := dial("CLIENTS")
		b.Write(request(apikey.Metadata, 1, 7, 0, 0, 0, 0))
		waitUntil(t, func() bool { return countStacks("conn.(*Server).waitForSlot(") == 1 })
		a.Close()
		readReply(t, b)
		c := dial("CLIENTS")
		waitUntil(t, func() bool { return countStacks("conn.(*Server).waitForSlot(") == 1 })
		s.SetLimits(NoLimits())
		mustServe(t, c)
		mustServe(t, b)
	}
}

// Connections of brokers are accepted although clients have used up the limit. For each new broker
// connection, the client connection that has been idle for the longest time is closed.
func TestProtectedListener(t *testing.T) {
	l := NoLimits()
	l.Total, l.Protected = 2, "BROKERS"
	_, dial := serveTwo(t, l)
	a, b := dial("CLIENTS"), dial("CLIENTS")
	mustServe(t, a)
	mustServe(t, b)
	// The server notes the time of a write after the write, so b could otherwise seem more recent than a.
	waitUntil(t, func() bool { return countStacks("conn.(*Conn).flushFrom(") == 0 })
	mustServe(t, a)
	broker := dial("BROKERS")
	mustServe(t, broker)
	mustBeClosed(t, b)
	mustServe(t, a)
}

// When a server closes, it does not wait for new connections that are blocked by a limit.
func TestCloseWithWaitingConnections(t *testing.T) {
	l := NoLimits()
	l.Total = 0
	s, dial := serveTwo(t, l)
	full := dial("CLIENTS")
	waitUntil(t, func() bool { return countStacks("conn.(*Server).waitForSlot(") == 1 })
	waitUntil(t, func() bool { return s.Refusals().Total(refusal.ConnectionLimit) > 0 })
	s.Close()
	mustBeClosed(t, full)
}

// If a client must log in and does not, its connection counts as slow, even if the client sends other
// requests.
func TestSlowLogin(t *testing.T) {
	c := &Conn{}
	c.act.expect(0)
	c.loginDue = c.act.due.Load()
	c.act.complete(time.Now())
	if c.slowFrom() != c.loginDue {
		t.Error("a client without login is not slow")
	}
	if c.SetAuthenticated(); c.slowFrom() != 0 {
		t.Error("a client with login is slow")
	}
}

package integration

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"regexp"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
)

// relay is a proxy in front of a node. The node advertises the address of the relay instead of its own. So
// a test sees the requests of other nodes, and can answer them itself.
type relay struct {
	net.Listener
	seen      rig.Output // one line per request: the client id, the type of the request, and its fields
	intercept atomic.Pointer[interceptor]
}

// interceptor is called for each request, from several goroutines. If the second result is false, the
// relay forwards the request to the node. Otherwise the relay sends the first result to the client. If the
// first result is nil, the connection delivers no further request, because TCP cannot lose just one.
type interceptor func(client string, req kmsg.Request) (kmsg.Response, bool)

func newRelay(t *testing.T) *relay {
	t.Helper()
	l, err := loopback.Listen(t, "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return &relay{Listener: l}
}

// forwardTo starts to accept connections, and forwards them to the address of the node.
func (r *relay) forwardTo(address string) *loopback.Relay { return loopback.StartRelay(r, address, 0) }

// Accept returns a connection from which only the requests for the node can be read.
func (r *relay) Accept() (net.Conn, error) {
	c, err := r.Listener.Accept()
	return &interceptedConn{Conn: c, relay: r}, err
}

type interceptedConn struct {
	net.Conn
	relay  *relay
	unread []byte // the rest of a request for the node
}

func (c *interceptedConn) Read(p []byte) (int, error) {
	for len(c.unread) == 0 {
		raw := make([]byte, 4)
		if _, err := io.ReadFull(c.Conn, raw); err != nil {
			return 0, err
		}
		raw = append(raw, make([]byte, binary.BigEndian.Uint32(raw))...)
		if _, err := io.ReadFull(c.Conn, raw[4:]); err != nil {
			return 0, err
		}
		if resp, taken := c.relay.answer(raw[4:]); !taken {
			c.unread = raw
		} else if resp == nil {
			_, _ = io.Copy(io.Discard, c.Conn)
			return 0, io.EOF
		} else if _, err := c.Write(resp); err != nil {
			return 0, err
		}
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// answer records a request, and returns the response of the interceptor.
func (r *relay) answer(raw []byte) (resp []byte, taken bool) {
	h, body, err := frame.ParseHeader(raw)
	if err != nil {
		return nil, false
	}
	req, err := frame.DecodeRequest(h, body)
	if err != nil {
		return nil, false
	}
	fmt.Fprintf(&r.seen, "%s %s %+v\n", h.ClientID, kmsg.NameForKey(int16(h.Key)), req)
	f := r.intercept.Load()
	if f == nil {
		return nil, false
	}
	own, taken := (*f)(h.ClientID, req)
	if own != nil {
		resp = frame.AppendResponse(nil, h.Key, h.Version, h.CorrelationID, own)
	}
	return resp, taken
}

// awaitRequests waits until requests have passed that match the expressions.
func (r *relay) awaitRequests(t *testing.T, expressions ...string) {
	t.Helper()
	end := time.Now().Add(30 * time.Second)
	for _, e := range expressions {
		for line := regexp.MustCompile("(?m)^" + e); !line.MatchString(r.seen.String()); time.Sleep(10 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("no request is %s, only:\n%s", e, &r.seen)
			}
		}
	}
}

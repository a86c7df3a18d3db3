package conn

import (
	"net"
	"testing"
	"testing/synctest"

	"github.com/gregorbroker/gregor/protocol/apikey"
)

// trustsOddFetches verifies the Fetch requests with an odd correlation id.
var trustsOddFetches = HandlerFunc(func(c *Call) {
	if c.Header.Key == apikey.Fetch {
		if err := c.Conn.SetFollower(c.Header.CorrelationID%2 == 1); err != nil {
			c.Close(err)
			return
		}
	}
	answer(c)
})

// tcpPipe is a connection in memory that has an IP address.
type tcpPipe struct{ net.Conn }

func (tcpPipe) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }

// limitOneAddress returns a function that opens a connection, and reports whether the server has accepted it.
func limitOneAddress(t *testing.T, limit int) func(listener string) (net.Conn, bool) {
	l := NoLimits()
	l.PerAddress, l.Protected = limit, "BROKERS"
	s := NewServer(Options{Limits: &l})
	t.Cleanup(func() { s.Close() })
	return func(name string) (net.Conn, bool) {
		client, server := net.Pipe()
		ln := &listener{name: name, handler: trustsOddFetches, options: ListenerOptions{}.withDefaults()}
		c := s.newConn(ln, tcpPipe{server})
		if s.add(ln, c) != nil {
			return nil, false
		}
		go c.serve()
		return client, true
	}
}

func isAnswered(c net.Conn, key apikey.Key, correlation int32) bool {
	version := map[apikey.Key]int16{apikey.Fetch: 4, apikey.ListOffsets: 1}[key]
	if _, err := c.Write(request(key, version, correlation, 0, 0, 0, 0)); err != nil {
		return false
	}
	_, err := c.Read(make([]byte, 64))
	return err == nil
}

func TestOnlyFollowersExceedTheLimitOfAnAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dial := limitOneAddress(t, 1)
		follower := func() net.Conn {
			c, accepted := dial("BROKERS")
			if !accepted || !isAnswered(c, apikey.Fetch, 1) || !isAnswered(c, apikey.ListOffsets, 0) {
				t.Fatal("a follower is refused")
			}
			return c
		}
		follower()
		if _, accepted := dial("CLIENTS"); !accepted {
			t.Fatal("a follower has taken the place of a client")
		}
		for range 2 * maxCandidates {
			follower()
		}
		for _, key := range []apikey.Key{apikey.ApiVersions, apikey.Metadata, apikey.ListOffsets, apikey.Fetch} {
			if c, _ := dial("BROKERS"); isAnswered(c, key, 0) {
				t.Errorf("a client above the limit gets a response to %v", key)
			}
		}
		for _, key := range []apikey.Key{apikey.Metadata, apikey.Fetch} {
			if isAnswered(follower(), key, 0) {
				t.Errorf("a follower above the limit sends %v as a client", key)
			}
		}
		if _, accepted := dial("CLIENTS"); accepted {
			t.Error("a listener for clients accepts a candidate")
		}
		if _, accepted := limitOneAddress(t, 0)("BROKERS"); accepted {
			t.Error("a blocked address has a candidate")
		}
	})
}

func TestCandidatesAreFewAndEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dial := limitOneAddress(t, 1)
		var last net.Conn
		for range 1 + maxCandidates {
			last, _ = dial("BROKERS")
		}
		if _, accepted := dial("BROKERS"); accepted {
			t.Fatal("the candidates have no limit")
		}
		mustBeClosed(t, last)
		synctest.Wait()
		if _, accepted := dial("BROKERS"); !accepted {
			t.Error("closed candidates still count")
		}
	})
}

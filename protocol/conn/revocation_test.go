package conn

import (
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/conn/refusal"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// withRevocableLogin runs a test with a server on which the password of alice is revoked while the flag is set.
func withRevocableLogin(t *testing.T, h HandlerFunc, test func(*testing.T, *Server, *atomic.Bool, func() net.Conn)) {
	synctest.Test(t, func(t *testing.T) {
		var isRevoked atomic.Bool
		o := loginOptions(0)
		o.Security.Sasl().Mechanisms[0].IsCurrent = func(*sasl.Identity) bool { return !isRevoked.Load() }
		s := NewServer(Options{})
		defer s.Close()
		l, _ := Pipe()
		s.Start(l, "TEST", h, o)
		test(t, s, &isRevoked, func() net.Conn {
			nc, err := s.Connect("TEST", netip.MustParseAddr("192.0.2.7"))
			if err == nil {
				_, err = logIn(nc, sasl.Plain, "secret")
			}
			if err != nil {
				t.Fatal(err)
			}
			return nc
		})
	})
}

func TestRevokedConnectionGetsItsLastReply(t *testing.T) {
	slow := func(c *Call) { time.AfterFunc(reviewDelay+RevocationGrace+time.Second, func() { whoami(c) }) }
	withRevocableLogin(t, slow, func(t *testing.T, s *Server, isRevoked *atomic.Bool, connect func() net.Conn) {
		nc := connect()
		isRevoked.Store(true)
		s.ReviewCredentials()
		if name := askName(t, nc); name != "alice" {
			t.Errorf("the reply is %q", name)
		}
		mustBeClosed(t, nc)
		for _, r := range refusal.Reasons() {
			if got := s.Refusals().Total(r); got != map[*refusal.Reason]int64{refusal.Revoked: 1}[r] {
				t.Errorf("%s is counted %d times", r.Name, got)
			}
		}
	})
}

// A client may delay the last message of its login until after the review. Its request never gets a reply here.
func TestLoginAfterTheReviewIsClosed(t *testing.T) {
	withRevocableLogin(t, func(*Call) {}, func(t *testing.T, _ *Server, isRevoked *atomic.Bool, connect func() net.Conn) {
		isRevoked.Store(true)
		nc := connect()
		nc.Write(request(apikey.Metadata, 1, 7, 0, 0, 0, 0))
		mustBeClosed(t, nc)
	})
}

func TestRevokedClientGetsNoDelegationToken(t *testing.T) {
	withRevocableLogin(t, whoami, func(t *testing.T, _ *Server, isRevoked *atomic.Bool, connect func() net.Conn) {
		nc := connect()
		isRevoked.Store(true)
		nc.Write(request(apikey.CreateDelegationToken, 1, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0))
		mustBeClosed(t, nc)
	})
}

func TestCredentialThatReturnsAtOnceKeepsItsConnections(t *testing.T) {
	withRevocableLogin(t, whoami, func(t *testing.T, s *Server, isRevoked *atomic.Bool, connect func() net.Conn) {
		nc := connect()
		isRevoked.Store(true)
		s.ReviewCredentials()
		time.Sleep(RevocationGrace)
		isRevoked.Store(false)
		time.Sleep(time.Minute)
		if name := askName(t, nc); name != "alice" {
			t.Errorf("the reply is %q", name)
		}
	})
}

func TestRevokedConnectionWaitsOnlyForAcknowledgements(t *testing.T) {
	for name, end := range map[string]func(nc net.Conn, hasJobs *atomic.Bool){
		"acknowledged":    func(_ net.Conn, hasJobs *atomic.Bool) { hasJobs.Store(false) },
		"another request": func(nc net.Conn, _ *atomic.Bool) { nc.Write(request(apikey.ListGroups, 0, 7)) },
		"hung worker":     func(net.Conn, *atomic.Bool) { time.Sleep(MaxAcknowledgeTime / 2) },
	} {
		t.Run(name, func(t *testing.T) {
			var hasJobs atomic.Bool
			hasJobs.Store(true)
			worker := func(c *Call) {
				c.Conn.WatchJobs(hasJobs.Load)
				whoami(c)
			}
			withRevocableLogin(t, worker, func(t *testing.T, s *Server, isRevoked *atomic.Bool, connect func() net.Conn) {
				nc := connect()
				askName(t, nc)
				isRevoked.Store(true)
				s.ReviewCredentials()
				time.Sleep(reviewDelay + RevocationGrace + MaxAcknowledgeTime/2)
				askName(t, nc)
				end(nc, &hasJobs)
				nc.SetReadDeadline(time.Now().Add(time.Second))
				if _, err := nc.Read(make([]byte, 1)); err == nil || IsTimeout(err) {
					t.Errorf("the connection is open: %v", err)
				}
				time.Sleep(MaxAcknowledgeTime) // ends the timers
			})
		})
	}
}

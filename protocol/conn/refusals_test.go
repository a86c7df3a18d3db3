package conn

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/gregorbroker/gregor/protocol/apikey"
	"github.com/gregorbroker/gregor/protocol/conn/refusal"
)

// acceptQuota gives each new connection the same verdict.
type acceptQuota struct{ delay, refuse time.Duration }

func (acceptQuota) ChargeWork(*Call, time.Duration) time.Duration { return 0 }

func (q acceptQuota) Accept(string, netip.Addr) (_, _ time.Duration) { return q.delay, q.refuse }

// writeOnlyConn lets a TLS client send its hello, and nothing more.
type writeOnlyConn struct{ net.Conn }

func (c writeOnlyConn) Read([]byte) (int, error) {
	c.Close()
	return 0, io.EOF
}

func TestEachRefusalIsCountedAndLoggedWithItsAddress(t *testing.T) {
	sends := func(b []byte) func(net.Conn) { return func(nc net.Conn) { nc.Write(b) } }
	hello := func(nc net.Conn) {
		tls.Client(nc, &tls.Config{ServerName: "node", RootCAs: x509.NewCertPool()}).Handshake()
	}
	leaves := func(nc net.Conn) { nc.Close() }
	asks := sends(request(apikey.Metadata, 1, 1, 0, 0, 0, 0))
	browses := sends([]byte("GET / HTTP/1.1\r\n\r\n"))
	rejects := func(err *kerr.Error) HandlerFunc {
		return func(c *Call) {
			c.CountError(err.Code)
			answer(c)
		}
	}
	decodes := func(c *Call) {
		_, err := c.Request()
		c.Close(err)
	}
	redirects := func(c *Call) {
		answer(c)
		c.Conn.CloseAfterReplies()
	}
	secure := ListenerOptions{Security: testSecurity(t)}
	for name, test := range map[string]struct {
		want    *refusal.Reason
		client  func(net.Conn)
		options ListenerOptions
		limits  *Limits
		handler HandlerFunc
	}{
		"port check":        {client: leaves},
		"port check of TLS": {client: leaves, options: secure},
		"election":          {client: asks, handler: rejects(kerr.NotLeaderForPartition)},
		"missing ACL":       {want: refusal.Rejected, client: asks, handler: rejects(kerr.TopicAuthorizationFailed)},
		"full server":       {want: refusal.ConnectionLimit, client: asks, limits: &Limits{PerAddress: 1}},
		"full address":      {want: refusal.AddressLimit, client: asks, limits: &Limits{Total: 1}},
		"rate of all":       {want: refusal.ConnectionRate, client: leaves, options: ListenerOptions{Quotas: acceptQuota{delay: 1}}},
		"rate of one":       {want: refusal.AddressRate, client: asks, options: ListenerOptions{Quotas: acceptQuota{refuse: 1}}},
		"unknown CA":        {want: refusal.TLSFailed, client: hello, options: secure},
		"Kafka without TLS": {want: refusal.TLSFailed, client: asks, options: secure},
		"only a hello":      {want: refusal.TLSAbandoned, client: func(nc net.Conn) { hello(writeOnlyConn{nc}) }, options: secure},
		"HTTP without TLS":  {want: refusal.TLSAbsent, client: browses, options: secure},
		"TLS":               {want: refusal.TLSUnexpected, client: hello},
		"HTTP":              {want: refusal.OtherProtocol, client: browses},
		"SSH":               {want: refusal.OtherProtocol, client: sends([]byte("SSH-2.0-test\r\n"))},
		"no login":          {want: refusal.LoginFailed, client: asks, options: loginOptions(0)},
		"old client":        {want: refusal.Unsupported, client: sends(request(apikey.Fetch, 2, 1))},
		"large request":     {want: refusal.TooLarge, client: sends(produce(1, 200)), options: ListenerOptions{MaxFrame: 100}},
		"short request":     {want: refusal.Malformed, client: sends(request(apikey.Metadata, 1, 1)), handler: decodes},
		"idle":              {want: refusal.Idle, client: func(net.Conn) {}, options: ListenerOptions{Idle: time.Second}},
		"redirect":          {want: refusal.Redirected, client: asks, handler: redirects},
		"unknown error":     {want: refusal.Other, client: asks, handler: func(c *Call) { c.Close(errors.New("new")) }},
	} {
		synctest.Test(t, func(t *testing.T) {
			core, logged := observer.New(zap.InfoLevel)
			s := NewServer(Options{Logger: zap.New(core), Limits: test.limits})
			defer s.Close()
			l, _ := Pipe()
			s.Start(l, "TEST", test.handler, test.options)
			for range 2 {
				if nc, err := s.Connect("TEST", netip.MustParseAddr("192.0.2.7")); err == nil {
					test.client(nc)
				}
				time.Sleep(2 * time.Second)
			}
			for _, r := range refusal.Reasons() {
				if got := s.Refusals().Total(r); got != map[*refusal.Reason]int64{test.want: 2}[r] {
					t.Errorf("%s: %s is counted %d times", name, r.Name, got)
				}
			}
			hasOneLine := logged.Len() == 1 && logged.All()[0].ContextMap()["peer"] == "192.0.2.7:0"
			if hasOneLine != (test.want != nil) {
				t.Errorf("%s: the log has %v", name, logged.All())
			}
		})
	}
}

package console

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync"
	"syscall"
	"time"

	"go.uber.org/zap"
	"golang.org/x/net/netutil"

	"github.com/gregorbroker/gregor/internal/neterr"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/conn"
)

const (
	// maxConnections keeps browsers from using up the descriptors of a node.
	maxConnections = 512
	maxHeaderBytes = 256 << 10 // the address of a list of records has an offset for each partition
	headerTimeout  = 10 * time.Second
	// stallTimeout limits the time to read a request, to write one part of a response, and between two requests.
	// A whole response has no limit, because a tail or an export may take any time.
	stallTimeout = time.Minute
	// renewalInterval is the time after which a TLS handshake causes the certificates to be read again.
	renewalInterval = 10 * time.Second
)

// Server is a console with its port. Listen must be called before Start.
type Server struct {
	options Options
	address string
	setting string             // the key or flag that has the address
	tls     func() *tls.Config // nil = HTTP
	// checkRevoked is conn.Security.CheckRevoked for the port; nil if it never asks for certificates.
	checkRevoked func([]*x509.Certificate) error
	stopWatching func() // ends watchClientCertificates; nil if that does not run
	// renewals read the certificates of the port and of the connections to the brokers.
	renewals []*renewal

	listener net.Listener
	console  *Console
	http     *http.Server
}

// Listen opens the port. If anyPort is true and the port is taken, it opens a free one.
func (s *Server) Listen(anyPort bool) (err error) {
	if s.listener, err = conn.Listen(s.address); err != nil && anyPort {
		s.listener, err = conn.Listen(net.JoinHostPort(s.host(), "0"))
	}
	if neterr.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("cannot listen on %s: the port is in use: stop the process that uses it, or change %s", s.address, s.setting)
	} else if err != nil {
		return fmt.Errorf("%w: correct %s", err, s.setting)
	}
	return nil
}

func (s *Server) host() string {
	host, _, _ := net.SplitHostPort(s.address) // its source has checked it
	return host
}

func (s *Server) isLocal() bool { return configs.IsLoopback(s.host()) }

func isWildcard(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }

// URL returns the address for a browser on this machine. That of `gregor console` may contain a secret token.
func (s *Server) URL() string {
	scheme, host := "http://", s.host()
	if s.tls != nil {
		scheme = "https://"
	}
	if isWildcard(host) {
		host = "localhost"
	}
	url := scheme + net.JoinHostPort(host, strconv.Itoa(s.listener.Addr().(*net.TCPAddr).Port))
	if s.options.token != "" {
		url += "/" + s.options.token
	}
	return url
}

// Warnings returns a line for each unsafe setting.
func (s *Server) Warnings() []string {
	switch {
	case s.isLocal():
	case !s.options.Logins:
		return []string{"The console has no authentication: " +
			"anyone who can reach " + s.address + " can use the cluster through it"}
	case s.tls == nil:
		return []string{"The console has logins but no TLS, so passwords and cookies cross the network in clear text: give it a certificate, or put a proxy with TLS in front of it"}
	}
	return nil
}

// ConnectWith replaces TCP as the way to the brokers. It must be called before Start.
func (s *Server) ConnectWith(connect conn.ConnectFunc) { s.options.Connection.Dialer.Connect = connect }

// Start serves the console for the cluster with these bootstrap addresses.
func (s *Server) Start(brokers []string) {
	s.options.Connection.Brokers, s.options.Memory = brokers, memoryLimit()
	s.console = New(s.options)
	debug, _ := zap.NewStdLogAt(s.options.Log, zap.DebugLevel) // for failed handshakes, which anybody can cause; the level is valid
	s.http = &http.Server{Handler: s.console, ErrorLog: debug, MaxHeaderBytes: maxHeaderBytes,
		ReadHeaderTimeout: headerTimeout, ReadTimeout: stallTimeout, IdleTimeout: stallTimeout}
	listener := netutil.LimitListener(deadlineListener{s.listener}, int(s.console.site.Fit(maxConnections, maxConnections/8)))
	serve := func() error { return s.http.Serve(listener) }
	if s.tls != nil {
		s.http.TLSConfig = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			c := s.tls().Clone()
			c.NextProtos = []string{"h2", "http/1.1"} // with HTTP/1.1, six tails use all connections of a browser
			return c, nil
		}}
		s.watchClientCertificates()
		serve = func() error { return s.http.ServeTLS(listener, "", "") }
	}
	go func() {
		if err := serve(); !errors.Is(err, http.ErrServerClosed) {
			s.options.Log.Error("The port of the console has failed", zap.Error(err))
		}
	}()
}

// UsesTLS reports whether Reload has certificates to read.
func (s *Server) UsesTLS() bool { return len(s.renewals) > 0 }

// Reload reads the certificates again.
func (s *Server) Reload() {
	for _, r := range s.renewals {
		r.run(0)
	}
}

// Close closes the port and cancels the running actions. It waits until they have cleaned up, or until ctx ends.
// It may be called at any time.
func (s *Server) Close(ctx context.Context) {
	if s.listener != nil {
		defer s.listener.Close()
	}
	if s.http == nil {
		return
	}
	if s.stopWatching != nil {
		s.stopWatching()
	}
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		s.http.Close()
		s.console.Close()
	}()
	select {
	case <-closed:
	case <-ctx.Done():
		s.options.Log.Warn("An action of the console has not finished its cleanup; 'gregor doctor' shows what it has left")
	}
}

// renewal reads certificates again when they are used, so that an idle console needs no timer.
type renewal struct {
	read func() error // keeps the present certificates after an error
	log  *zap.Logger

	mu      sync.Mutex
	reading bool
	last    time.Time
	failure string // of the last read
}

func (s *Server) addRenewal(read func() error) *renewal {
	r := &renewal{read: read, log: s.options.Log, last: time.Now()}
	s.renewals = append(s.renewals, r)
	return r
}

// run reads the files, unless the last read is in progress or younger than maxAge.
func (r *renewal) run(maxAge time.Duration) {
	r.mu.Lock()
	due := !r.reading && time.Since(r.last) >= maxAge
	r.reading = r.reading || due
	r.mu.Unlock()
	if !due {
		return
	}
	failure := ""
	if err := r.read(); err != nil {
		if failure = err.Error(); failure != r.failure {
			r.log.Error("The console cannot use the new certificates; the current ones remain in use", zap.Error(err))
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reading, r.last, r.failure = false, time.Now(), failure
}

// deadlineListener gives each write a deadline, so that a browser that stops reading does not keep its request.
type deadlineListener struct{ net.Listener }

func (l deadlineListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return deadlineConn{nc}, nil
}

type deadlineConn struct{ net.Conn }

func (c deadlineConn) Write(b []byte) (int, error) {
	_ = c.SetWriteDeadline(time.Now().Add(stallTimeout)) // it fails only on a closed connection
	return c.Conn.Write(b)
}

// Package schema is the client of a schema registry. It also decodes and encodes records with the registry's schemas.
package schema

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

const (
	requestTimeout   = 30 * time.Second
	maxResponseBytes = 64 << 20
	parallelRequests = 8
)

// Registry is a client of a schema registry. Its errors name the registry's address.
type Registry struct {
	api       *sr.Client
	Address   string
	transport *transport
	known     known
}

// Open returns the registry that the user has named, or else the cluster's own. Only the latter gets the user's login and
// certificate for the cluster. Open asks the brokers with cl, or with a new client if that is nil. The caller must close the result.
func Open(ctx context.Context, c dial.Connection, cl *kgo.Client) (*Registry, error) {
	t := &transport{Registry: c.Registry}
	var clusterTLS func(string) *tls.Config
	if c.Dialer.Security != nil {
		clusterTLS = c.Dialer.Security.ClientTLS
	}
	if t.Connect == nil {
		t.Connect = c.Dialer.Connect
	}
	isOwn, shown := t.URLs == nil || t.Inherits, t.URLs
	if t.URLs == nil {
		found, err := discover(ctx, c, cl)
		if err != nil {
			return nil, err
		}
		if shown, err = t.useOwn(found, c.Dialer); err != nil {
			return nil, err
		}
	} else if !isOwn && (t.ClusterLogin != nil && t.Authorization == "" || clusterTLS != nil && t.TLS == nil) {
		own, _ := discover(ctx, c, cl) // after an error the registry counts as another one
		isOwn = !slices.ContainsFunc(t.URLs, func(named string) bool {
			return !slices.ContainsFunc(own, func(s *server) bool { return s.port != nil && s.port.String() == named })
		})
	}
	if !isOwn {
		t.ClusterLogin = nil
	} else if t.TLS == nil {
		t.TLS = clusterTLS
	}
	t.prepare()
	noRedirect := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse } // it would get the login
	api, err := sr.NewClient(sr.URLs(t.URLs...), sr.UserAgent("gregor"), sr.HTTPClient(&http.Client{Transport: t, Timeout: requestTimeout, CheckRedirect: noRedirect}))
	return &Registry{api: api, Address: strings.Join(shown, ","), transport: t}, err
}

// Close closes the connections.
func (r *Registry) Close() {
	r.transport.inner.CloseIdleConnections()
	r.transport.brokers.inner.CloseIdleConnections()
}

// Ping returns nil if the registry answers a request that needs no permission.
func (r *Registry) Ping(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, dial.Timeout)
	defer cancel()
	_, err := r.api.SupportedTypes(ctx)
	return r.explain(err)
}

// transport adds the login to requests, and limits responses.
type transport struct {
	dial.Registry
	inner   http.Transport // to the ports of registries
	brokers brokerRoutes
}

func (t *transport) prepare() {
	dialerFor := func(security *conn.Security) func(context.Context, string, string) (net.Conn, error) {
		d := conn.Dialer{Security: security, Timeout: dial.Timeout, Connect: t.Connect}
		return func(ctx context.Context, _, address string) (net.Conn, error) { return d.Dial(ctx, address) }
	}
	t.inner.DialContext, t.inner.TLSHandshakeTimeout = dialerFor(nil), dial.Timeout
	for _, inner := range []*http.Transport{&t.inner, &t.brokers.inner} {
		inner.MaxIdleConnsPerHost, inner.IdleConnTimeout = parallelRequests, 10*time.Second
	}
	if t.TLS != nil {
		t.inner.DialTLSContext = dialerFor(&conn.Security{ClientTLS: t.TLS})
	}
}

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, forPort, err := t.brokers.route(req)
	if forPort != nil {
		resp, err = t.sendToPort(forPort)
	}
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxResponseBytes)
	}
	return resp, err
}

// sendToPort adds the login. SCRAM and TLS keep the cluster's password off the network, so HTTP must too.
func (t *transport) sendToPort(req *http.Request) (_ *http.Response, err error) {
	header := t.Authorization
	if header == "" && t.ClusterLogin != nil && (t.Inherits || req.URL.Scheme == "https" || configs.IsLoopback(req.URL.Hostname())) {
		if header, err = t.ClusterLogin(req.Context()); err != nil {
			return nil, err
		}
	}
	if header != "" {
		req = req.Clone(req.Context())
		req.Header.Set("Authorization", header)
	}
	return t.inner.RoundTrip(req)
}

// Error is a failed request to a registry.
type Error struct {
	Status int // of HTTP; 0 without an answer of a registry
	text   string
	cause  error
}

func (e *Error) Error() string { return e.text }

func (e *Error) Unwrap() error { return e.cause }

// Status returns the HTTP status of a registry's refusal, and 0 for other errors.
func Status(err error) int {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Status
	}
	return 0
}

// explain returns nil for nil.
func (r *Registry) explain(err error) error {
	if err == nil {
		return nil
	}
	e := &Error{text: err.Error(), cause: err}
	refusal, answered := errors.AsType[*sr.ResponseError](err)
	failure, failed := errors.AsType[*url.Error](err)
	switch {
	case failed && strings.Contains(e.text, "certificate"):
		e.text = failure.Err.Error() + ". Check schema.registry.ssl.truststore.location in the client's properties"
	case failed:
		e.text = failure.Err.Error() + ". Check that a registry runs at this address"
	case !answered:
	case refusal.StatusCode == http.StatusUnauthorized:
		e.Status, e.text = refusal.StatusCode, "the login is missing or wrong. Set basic.auth.user.info=USER:PASSWORD in the client's properties; "+
			"the cluster's login goes only to its own registry, by HTTPS or on this machine"
	case refusal.ErrorCode == 0 || refusal.ErrorCode == http.StatusNotFound:
		e.text = fmt.Sprintf("the answer is HTTP %d %s. Check the address", refusal.StatusCode, http.StatusText(refusal.StatusCode))
	default:
		e.Status = refusal.StatusCode
	}
	e.text = fmt.Sprintf("registry %s: %.2000s", r.Address, human.Text(e.text))
	return e
}

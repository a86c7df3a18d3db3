package schema

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"

	"github.com/gregorbroker/gregor/protocol/conn"
)

// brokerRoutes sends requests to the cluster's registry on connections to its brokers. That needs no other port, trust
// store or password than the cluster does, and works with every kind of login.
type brokerRoutes struct {
	servers map[string]*server // by the broker's address, which is the host of the URLs of requests
	inner   http.Transport
}

// useOwn chooses the addresses of the cluster's registry, and returns them as the user knows them.
func (t *transport) useOwn(found []*server, d *conn.Dialer) (shown []string, problem error) {
	hasOwnSettings := t.Authorization != "" || t.TLS != nil // they are meant for the port
	t.brokers.servers = map[string]*server{}
	for _, s := range found {
		switch {
		case !hasOwnSettings:
			t.brokers.servers[s.broker] = s
			t.URLs, shown = append(t.URLs, "http://"+s.broker), append(shown, s.broker)
		case s.port != nil:
			t.URLs, shown = append(t.URLs, s.port.String()), append(shown, s.port.String())
		default:
			problem = cmp.Or(problem, s.noPort)
		}
	}
	if t.URLs == nil {
		return nil, errUnreachable(problem)
	}
	dialer := *d
	dialer.Connect = t.Connect
	t.brokers.inner.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) {
		return dialer.DialRegistry(ctx, address)
	}
	return slices.Compact(shown), nil
}

// route returns the response of a broker, or else the request to send to a registry's port.
func (b *brokerRoutes) route(req *http.Request) (*http.Response, *http.Request, error) {
	s := b.servers[req.URL.Host]
	switch {
	case s == nil:
		return nil, req, nil
	case req.Method == http.MethodGet || !s.readOnly:
		resp, err := b.inner.RoundTrip(req)
		return resp, nil, err
	case s.port == nil:
		return nil, nil, fmt.Errorf("the clients of this listener may only read, and %w", s.noPort)
	}
	req = req.Clone(req.Context())
	req.URL.Scheme, req.URL.Host, req.Host = s.port.Scheme, s.port.Host, s.port.Host
	return nil, req, nil
}

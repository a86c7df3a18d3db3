package monitor

import (
	"context"
	"net"
	"net/http"

	"github.com/gregorbroker/gregor/internal/bearer"
)

// connKey is the key of the connection in the context of a request.
type connKey struct{}

func withConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// protect returns a handler that requires TLS, if the port has it, and the token. A page without the series that have names
// would disable the alerts on them silently, while a failed scrape raises an alert.
func (o Options) protect(h http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch c, offersTLS := r.Context().Value(connKey{}).(*optionalConn); {
		case offersTLS && c.tls.Load() == nil:
			http.Error(w, "gregor.http.ssl.enable is true: use https", http.StatusForbidden)
		case o.NeedsToken != nil && o.NeedsToken() && !bearer.IsIn(r, o.Token):
			bearer.Reject(w, "gregor.http.metrics.token")
		default:
			h(w, r)
		}
	}
}

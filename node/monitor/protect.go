package monitor

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"net"
	"net/http"
	"strings"
)

// connKey is the key of the connection in the context of a request.
type connKey struct{}

func withConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// protect returns a handler that requires TLS and the token, if the port has them.
func (o Options) protect(h http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch c, offersTLS := r.Context().Value(connKey{}).(*optionalConn); {
		case offersTLS && c.tls.Load() == nil:
			http.Error(w, "gregor.http.ssl.enable is true: use https", http.StatusForbidden)
		case o.Token != "" && !hasToken(r, o.Token):
			w.Header().Set("WWW-Authenticate", `Bearer realm="gregor"`)
			http.Error(w, "the token is missing or wrong: send the value of gregor.http.metrics.token as Authorization: Bearer TOKEN", http.StatusUnauthorized)
		default:
			h(w, r)
		}
	}
}

// hasToken compares hashes, so that its time does not show the length of the token.
func hasToken(r *http.Request, token string) bool {
	scheme, sent, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	got, want := sha256.Sum256([]byte(strings.TrimSpace(sent))), sha256.Sum256([]byte(token))
	return strings.EqualFold(scheme, "Bearer") && subtle.ConstantTimeCompare(got[:], want[:]) == 1
}

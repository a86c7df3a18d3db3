package web

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/console/health"
)

// Request is a request of a user's browser.
type Request struct {
	*http.Request
	Site *Site
	User *User
	// Client is the user's client for requests that neither produce nor consume. User.Connection opens others.
	Client *kgo.Client
	// Monitor is nil only on the page that says that the login has ended.
	Monitor *health.Monitor

	allowed map[string]operations // by resource
}

// WithTimeout returns a copy of the request whose context ends after d.
func (r *Request) WithTimeout(d time.Duration) (*Request, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(r.Context(), d)
	limited := *r
	limited.Request = r.WithContext(ctx)
	return &limited, cancel
}

// Param returns a parameter of the address. Names from the cluster belong there and not into hidden fields, because a
// browser changes line ends and invalid bytes in a field.
func (r *Request) Param(name string) string { return r.URL.Query().Get(name) }

// With returns the request's own address with other parameters, given as name and value. "" removes a parameter.
func (r *Request) With(pairs ...string) string {
	query := r.URL.Query()
	query.Del(doneParam)
	query.Del(editParam)
	return address(r.URL.EscapedPath(), query, pairs)
}

// URL returns a path with parameters, given as name and value. Parameters without a value are left out.
func URL(path string, pairs ...string) string { return address(path, url.Values{}, pairs) }

func address(path string, query url.Values, pairs []string) string {
	for i := 0; i < len(pairs); i += 2 {
		if query.Del(pairs[i]); pairs[i+1] != "" {
			query.Set(pairs[i], pairs[i+1])
		}
	}
	if len(query) == 0 {
		return path
	}
	return path + "?" + query.Encode()
}

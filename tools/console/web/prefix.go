package web

import (
	"context"
	"net/http"
	"strings"

	"github.com/a-h/templ"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
)

// prefixSyntax allows no character that has a meaning in HTML, in a cookie or in an address.
var prefixSyntax = lazyregexp.New(`^(/[\w~-][\w.~-]{0,63}){0,8}$`)

// prefixWriter is the response to a proxy that serves the console below a path.
type prefixWriter struct {
	http.ResponseWriter
	prefix string
}

// WithPrefix returns a response whose links and redirects begin with the path that a proxy has removed from the request.
// Pages know nothing of that path. Other sites cannot make a browser send the header.
func WithPrefix(w http.ResponseWriter, r *http.Request) (http.ResponseWriter, error) {
	switch prefix := strings.TrimSuffix(r.Header.Get("X-Forwarded-Prefix"), "/"); {
	case prefix == "":
		return w, nil
	case prefixSyntax.MatchString(prefix):
		return prefixWriter{w, prefix}, nil
	}
	return w, Invalid("The proxy sends an invalid X-Forwarded-Prefix. Write one path, such as /kafka.")
}

// ExtendPrefix returns a response whose prefix is that of w, followed by a path that the console has removed itself.
func ExtendPrefix(w http.ResponseWriter, path string) http.ResponseWriter {
	if p, hasPrefix := w.(prefixWriter); hasPrefix {
		return prefixWriter{p.ResponseWriter, p.prefix + path}
	}
	return prefixWriter{w, path}
}

// Prefix returns the path of WithPrefix and ExtendPrefix, or "".
func Prefix(w http.ResponseWriter) string {
	p, _ := w.(prefixWriter)
	return p.prefix
}

// Unwrap is for http.ResponseController.
func (w prefixWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w prefixWriter) WriteHeader(status int) {
	if to := w.Header().Get("Location"); strings.HasPrefix(to, "/") {
		w.Header().Set("Location", w.prefix+to)
	}
	w.ResponseWriter.WriteHeader(status)
}

// Render returns a component as HTML for a response.
func Render(w http.ResponseWriter, c templ.Component) (string, error) {
	var html strings.Builder
	// templ refuses to render with a context that has ended, and a page that has run out of time must still appear.
	if err := c.Render(context.Background(), &html); err != nil || Prefix(w) == "" {
		return html.String(), err
	}
	var pairs []string
	for _, attribute := range []string{"href", "src", "action", "data-load", "data-reload", "data-events"} {
		start := " " + attribute + `="` // no name or record can contain this, because templ escapes their quotes
		pairs = append(pairs, start+"/", start+Prefix(w)+"/")
	}
	return strings.NewReplacer(pairs...).Replace(html.String()), nil
}

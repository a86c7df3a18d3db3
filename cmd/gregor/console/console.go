// Package console is the web console. It is a Kafka client of the user who looks at it, and has no rights of its own.
//
// This package decides who gets in. Package web has what pages share, and each other folder has the pages of one subject.
package console

import (
	"net/http"
	"strings"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/console/web"
)

// Options configure a console.
type Options struct {
	Connection  client.Connection
	ReadOnly    bool
	HideRecords bool
}

// Console is an http.Handler.
type Console struct {
	site *web.Site
	user *web.User
}

// New returns a console. It connects when somebody asks for a page.
func New(o Options) *Console {
	brokers := strings.Join(o.Connection.Brokers, ",")
	site := newSite(web.Settings{ReadOnly: o.ReadOnly, HideRecords: o.HideRecords, Cluster: brokers, ClientFlags: []string{"-b", brokers}})
	return &Console{site: site, user: web.NewUser("", o.Connection)}
}

// contentPolicy allows only the console's own files, and no inline script or style.
const contentPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"form-action 'self'; frame-ancestors 'none'; base-uri 'none'"

func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Security-Policy", contentPolicy)
	if strings.HasPrefix(r.URL.Path, "/static/") {
		web.Static(w, r)
		return
	}
	c.site.Serve(w, r, c.user)
}

// Close cancels the running actions, and closes all connections to the cluster.
func (c *Console) Close() { c.user.Close() }

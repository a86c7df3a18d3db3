// Package console is the web console. It is a Kafka client of the user who looks at it, and has no rights of its own.
//
// This package decides who gets in. Package web has what pages share, and each other folder has the pages of one subject.
//
// # Protection
//
//   - Against forms of other sites, the console checks Sec-Fetch-Site or Origin. The cookie is HttpOnly, SameSite=Lax,
//     and Secure with TLS.
//   - Another site may load a page only through a link that the user follows. Browsers mark such requests only for
//     HTTPS and localhost.
//   - Against DNS rebinding, the console refuses unknown host names; see allowsHost.
//   - Against other users of the machine, the address of `gregor console` has a random token; see requireToken.
//   - Names and records are always shown as text, and contentPolicy allows no inline script.
//
// # Connections
//
// Published ports and outside names do not work from inside a node. A node's console therefore connects to the
// inter-broker listener, and turns that connection into one of another listener (extensions.SwitchToListener). The
// user's TLS and login run inside it, so the broker's principal cannot leak, and no node vouches for a user. Users'
// bytes never travel on the connections in memory that need no permissions.
//
// The registry's port is often not published either, so a connection can also switch to the registry
// (extensions.SwitchToRegistry). It keeps the rights of its principal until its session expires.
//
// franz-go cannot exclude a silent broker, so the connections of pages remove it from Metadata responses (package
// health). The commands of actions get the unchanged responses.
package console

import (
	"cmp"
	"context"
	"net/http"
	"path"
	"strings"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/console/health"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// maxRequests limits the concurrent requests of one login, or of all browsers if there are no logins.
const maxRequests = 32

// Options configure a console.
type Options struct {
	// Connection is used for every browser. With Logins, only its addresses and its TLS are used.
	Connection dial.Connection
	// Logins makes each user log in to the cluster with their own password or token.
	Logins bool
	// Mechanism is the SASL mechanism that a login tries first; it may be "".
	Mechanism string
	// AllowAnonymous lets other machines use a console without logins.
	AllowAnonymous bool
	// AllowedHosts are the names, without ports, under which browsers reach the console.
	AllowedHosts []string
	ReadOnly     bool
	HideRecords  bool
	// ClusterName is shown on every page; "" = only the addresses.
	ClusterName string
	// ClientFlags are added to the commands that pages show; nil = the flags for Connection.
	ClientFlags []string
	// Memory is the number of bytes that Go may use in this process; 0 = no limit.
	Memory int64
	Log    *zap.Logger // nil = none

	known *health.Known // nil = only the bootstrap addresses
	token string        // the first element of each path; "" = none
}

// Console is an http.Handler.
type Console struct {
	o    Options
	site *web.Site
	// Without logins, everybody is the only field of these three that is set.
	everybody *visitor
	cluster   *authenticator
	logins    *logins
}

// New returns a console. It connects when somebody asks for a page.
func New(o Options) *Console {
	o.Log = cmp.Or(o.Log, zap.NewNop())
	if o.ClientFlags == nil {
		o.ClientFlags = clientFlags(o)
	}
	c := &Console{o: o, site: newSite(web.Settings{ReadOnly: o.ReadOnly, HideRecords: o.HideRecords,
		Cluster:     web.Cluster{Name: o.ClusterName, Addresses: strings.Join(o.Connection.Brokers, ",")},
		ClientFlags: o.ClientFlags, Memory: o.Memory, Known: o.known})}
	if o.Logins {
		c.cluster, c.logins = newAuthenticator(o.Connection, o.Mechanism, c.site.Known), newLogins(o.Log)
	} else {
		c.everybody = newVisitor(web.NewUser("", o.Connection))
	}
	return c
}

// clientFlags returns the flags for a user's terminal. The console does not know the user's file, so it names an example.
func clientFlags(o Options) (flags []string) {
	if brokers := strings.Join(o.Connection.Brokers, ","); brokers != cli.DefaultBroker {
		flags = append(flags, "-b", brokers)
	}
	if o.Logins || usesTLS(o.Connection) {
		flags = append(flags, "--command-config", "client.properties")
	}
	return flags
}

func usesTLS(c dial.Connection) bool {
	return c.Dialer.Security != nil && c.Dialer.Security.ClientTLS != nil
}

func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	setHeaders(w.Header())
	if status, text := c.o.refusal(r); status != 0 {
		http.Error(w, text, status)
		return
	}
	w, err := web.WithPrefix(w, r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if c.o.token != "" {
		requireToken(c.o.token, w, r, c.route)
		return
	}
	c.route(w, r)
}

func (c *Console) route(w http.ResponseWriter, r *http.Request) {
	defer c.recoverPage(w, r)
	switch p := r.URL.Path; {
	case strings.HasPrefix(p, "/static/") && path.Clean(p) == p && path.Ext(p) != "": // a file, and not a folder
		web.Static(w, r)
	case c.o.Logins:
		c.serveWithLogin(w, r)
	default:
		c.everybody.serve(c.site, w, r)
	}
}

// recoverPage reports a bug in a page. The response may have begun, so only a closed connection tells the browser.
func (c *Console) recoverPage(w http.ResponseWriter, r *http.Request) {
	bug := recover()
	if bug == nil {
		return
	}
	if bug != http.ErrAbortHandler {
		c.o.Log.Error("A page of the console has a bug; please report it", zap.String("path", r.URL.Path), zap.Any("panic", bug), zap.Stack("stack"))
	}
	if w.Header().Get("Content-Type") != "" {
		panic(http.ErrAbortHandler)
	}
	http.Error(w, "This page has a bug. The log of the console has the details.", http.StatusInternalServerError)
}

// Close ends all logins, cancels the running actions, waits until they have cleaned up, and closes all connections to the cluster.
func (c *Console) Close() {
	if c.o.Logins {
		c.logins.close()
		return
	}
	c.everybody.cancel()
	c.everybody.user.Close()
}

// visitor is a user with the requests that are in progress.
type visitor struct {
	user     *web.User
	ctx      context.Context // of the requests
	cancel   context.CancelFunc
	requests atomic.Int32
}

func newVisitor(u *web.User) *visitor {
	v := &visitor{user: u}
	v.ctx, v.cancel = context.WithCancel(context.Background())
	return v
}

func (v *visitor) serve(site *web.Site, w http.ResponseWriter, r *http.Request) {
	defer v.requests.Add(-1)
	if v.requests.Add(1) > maxRequests {
		w.Header().Set("Retry-After", "1")
		http.Error(w, "Too many requests are in progress. Close some tabs of the console, and try again.", http.StatusTooManyRequests)
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(v.ctx, cancel)()
	site.Serve(w, r.WithContext(ctx), v.user)
}

package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"unicode"

	"github.com/twmb/franz-go/pkg/kerr"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// maxLoginBytes limits the login form. An access token may have several kilobytes.
const maxLoginBytes = 64 << 10

// cookieName contains the port, because a browser sends a host's cookies to all of its ports.
func cookieName(r *http.Request) string { return "gregor-console-" + cmp.Or(hostOf(r).Port(), "0") }

// setCookie stores the id of a login in the browser; "" deletes it.
func setCookie(w http.ResponseWriter, r *http.Request, id string) {
	// With SameSite=Strict, a link from a chat would lead to the login page. Origin shows the TLS of a proxy.
	cookie := &http.Cookie{Name: cookieName(r), Value: id, Path: cmp.Or(web.Prefix(w), "/"), HttpOnly: true, SameSite: http.SameSiteLaxMode,
		Secure: r.TLS != nil || strings.HasPrefix(r.Header.Get("Origin"), "https://")}
	if id == "" {
		cookie.MaxAge = -1
	}
	http.SetCookie(w, cookie)
}

func (c *Console) serveWithLogin(w http.ResponseWriter, r *http.Request) {
	var l *login
	if cookie, err := r.Cookie(cookieName(r)); err == nil {
		l = c.logins.use(cookie.Value)
	}
	switch posts := r.Method == http.MethodPost; {
	case r.URL.Path == "/login" && l != nil && !posts:
		http.Redirect(w, r, localAddress(r.URL.Query().Get("next")), http.StatusSeeOther)
	case r.URL.Path == "/login":
		c.serveLogin(w, r, l)
	case r.URL.Path == "/logout" && posts:
		c.logOut(w, r, l)
	case l != nil:
		l.serve(c.site, w, r)
	case r.URL.RequestURI() == "/" || strings.HasPrefix(r.URL.Path, "/jobs/"): // jobs have ended with their login
		http.Redirect(w, r, "/login", http.StatusSeeOther)
	default:
		http.Redirect(w, r, web.URL("/login", "next", r.URL.RequestURI()), http.StatusSeeOther)
	}
}

// loginForm is the content of the login page.
type loginForm struct {
	cluster web.Cluster
	methods []method
	chosen  method
	next    string // the address that the user has asked for
	name    string // of the last attempt
	problem string
}

func (f loginForm) url(m method) string {
	if m.id == f.methods[0].id {
		m.id = ""
	}
	return web.URL("/login", "with", m.id, "next", f.next)
}

// serveLogin shows the form, or checks it. A new login replaces the browser's earlier one, which may be nil.
func (c *Console) serveLogin(w http.ResponseWriter, r *http.Request, earlier *login) {
	f := loginForm{cluster: c.site.Cluster, next: r.URL.Query().Get("next")}
	var err error
	if f.methods, err = c.cluster.methods(r.Context()); err == nil {
		f.chosen = f.methods[max(0, slices.IndexFunc(f.methods, func(m method) bool { return m.id == r.URL.Query().Get("with") }))]
	}
	if err == nil && r.Method == http.MethodPost {
		r.Body = http.MaxBytesReader(w, r.Body, maxLoginBytes)
		f.name = strings.TrimSpace(r.PostFormValue("name"))
		if err = c.logIn(w, r, f.chosen, credentials{method: f.chosen.id, name: f.name, secret: r.PostFormValue("secret")}); err == nil {
			if earlier != nil && earlier.user.HasRunningJob() {
				earlier.cancel() // the job goes on, as after an expiry
			} else if earlier != nil {
				c.logins.end(earlier, "the browser has logged in again")
			}
			http.Redirect(w, r, localAddress(f.next), http.StatusSeeOther)
			return
		}
	}
	status := http.StatusOK
	switch {
	case err == nil:
	case isRefusal(err): // neither the page nor the log has the broker's text, which may quote the input
		c.o.Log.Info("A login to the console was refused", zap.String("browser", r.RemoteAddr))
		status, f.problem = http.StatusForbidden, f.chosen.refusal()
	case errors.Is(err, errBusy):
		status, f.problem = http.StatusTooManyRequests, "Too many logins are in progress. Try again in a moment."
	case r.Context().Err() != nil:
		return
	default:
		c.o.Log.Warn("The console cannot check logins", zap.Error(err))
		status, f.problem = http.StatusBadGateway, "The console cannot log in to the cluster. Its log says why."
	}
	web.Write(w, status, loginPage(f))
}

// refusal returns the possible reasons for a failed login. Brokers do not say which one applies.
func (m method) refusal() string {
	scram := slices.DeleteFunc(slices.Clone(m.mechanisms), func(name string) bool { return name == sasl.Plain })
	switch {
	case m.id == byAccessToken || m.id == byDelegationToken:
		return "The cluster does not accept this token. It may have expired."
	case len(scram) == 1:
		return "The user name or the password is wrong, or the user has no password for " + scram[0] + "."
	}
	return "The user name or the password is wrong."
}

func (c *Console) logIn(w http.ResponseWriter, r *http.Request, m method, given credentials) error {
	checked := given.name // the mechanisms separate their fields by control characters
	if m.id == byAccessToken || m.id == byDelegationToken {
		given.secret = strings.TrimPrefix(strings.TrimSpace(given.secret), "Bearer ")
		checked += given.secret
	}
	if given.secret == "" || given.name == "" && m.id != byAccessToken || strings.ContainsFunc(checked, unicode.IsControl) {
		return kerr.SaslAuthenticationFailed
	}
	valid, err := c.cluster.logIn(r.Context(), given, m.mechanisms)
	if err != nil {
		return err
	}
	l := &login{verify: func(ctx context.Context) error { return c.cluster.verify(ctx, valid) }}
	l.visitor = newVisitor(web.NewUser(valid.userName(), c.cluster.connection(valid, func() { l.refused.Store(true) })))
	if m.id != byDelegationToken {
		l.owner = l.user.Name
	}
	if !c.logins.add(l) {
		return errors.New("the console stops")
	}
	// The audit log has the console's address, so this line is the only record of the browser's.
	c.o.Log.Info("Login to the console", zap.String("user", l.user.Name), zap.String("mechanism", valid.mechanism), zap.String("browser", r.RemoteAddr))
	setCookie(w, r, l.id)
	return nil
}

// logOut ends a login, which may be nil. If that would cancel a job, it asks first.
func (c *Console) logOut(w http.ResponseWriter, r *http.Request, l *login) {
	if l != nil && l.user.HasRunningJob() && !r.URL.Query().Has("cancel") {
		web.Write(w, http.StatusOK, logoutPage(c.site.Cluster))
		return
	}
	if l != nil {
		c.logins.end(l, "the user has logged out")
	}
	setCookie(w, r, "")
	http.Redirect(w, r, "/login", http.StatusSeeOther)
}

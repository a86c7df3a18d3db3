package console

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/a-h/templ"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// offline is a console without a cluster, with pages that wait or fail.
type offline struct {
	*Console
	answer        atomic.Pointer[error] // of the cluster, when a login is verified
	verifications atomic.Int32
}

func newOffline(t *testing.T, o Options) *offline {
	o.Connection = dial.Connection{Brokers: []string{"broker.invalid:9092"}, Dialer: &conn.Dialer{Timeout: time.Second,
		Connect: func(context.Context, string) (net.Conn, error) { return nil, new(net.DNSError) }}} // no other error is explained without the network
	c := &offline{Console: New(o)}
	c.answer.Store(new(error))
	t.Cleanup(c.Close)
	c.site.Stream("GET /test/quick", func(http.ResponseWriter, *web.Request) {})
	c.site.Stream("GET /test/stream", func(_ http.ResponseWriter, r *web.Request) { <-r.Context().Done() })
	c.site.Stream("GET /test/bug", func(http.ResponseWriter, *web.Request) { panic("a bug") })
	c.site.Action("/test/action", web.Action{
		Form: func(*web.Request) (web.View, error) { return web.View{}, nil },
		Plan: func(r *web.Request) (web.Plan, error) {
			return web.Plan{Preview: templ.NopComponent, Check: func(ctx context.Context, _ *kgo.Client) error {
				if r.Param("bug") != "" {
					panic("a bug")
				}
				<-ctx.Done()
				return ctx.Err()
			}}, nil
		},
	})
	return c
}

func (c *offline) logInAs(name, owner string) *login {
	l := &login{visitor: newVisitor(web.NewUser(name, c.o.Connection)), owner: owner, verify: func(context.Context) error {
		c.verifications.Add(1)
		return *c.answer.Load()
	}}
	c.logins.add(l)
	return l
}

func (c *offline) send(l *login, method, path string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest(method, "http://localhost:9080"+path, nil), httptest.NewRecorder()
	if l != nil {
		r.AddCookie(&http.Cookie{Name: cookieName(r), Value: l.id})
	}
	c.ServeHTTP(w, r)
	return w
}

func (c *offline) admits(l *login) bool { return c.send(l, "GET", "/test/quick").Code == http.StatusOK }

// startJob returns the address of the job.
func (c *offline) startJob(l *login, query string) string {
	address := regexp.MustCompile(`action="(/jobs/\w+)"`).FindStringSubmatch(c.send(l, "GET", "/test/action"+query).Body.String())[1]
	c.send(l, "POST", address)
	return address
}

func (c *offline) count() int {
	synctest.Wait()
	c.logins.mu.Lock()
	defer c.logins.mu.Unlock()
	return len(c.logins.byID)
}

func TestLoginsExpire(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newOffline(t, Options{Logins: true})
		idle, active := c.logInAs("ann", "ann"), c.logInAs("bob", "bob")
		c.admits(idle)
		for elapsed := time.Duration(0); elapsed < maxLifetime; elapsed += idleLifetime / 2 {
			if !c.admits(active) {
				t.Fatalf("the login has ended after %v", elapsed)
			}
			if elapsed > idleLifetime && (c.count() != 1 || c.admits(idle)) {
				t.Fatalf("the idle login is kept after %v", elapsed)
			}
			time.Sleep(idleLifetime / 2)
		}
		if c.count() != 0 || c.admits(active) {
			t.Error("the login has outlived its lifetime")
		}
		if n := c.verifications.Load(); n != 23 {
			t.Errorf("%d verifications for 23 requests after a pause", n)
		}
	})
}

func TestLoginEndsWithItsPassword(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newOffline(t, Options{Logins: true})
		reader, streamer, worker := c.logInAs("ann", "ann"), c.logInAs("ann", "ann"), c.logInAs("ann", "ann")
		go c.send(streamer, "GET", "/test/stream")
		c.startJob(worker, "")
		down, refused := errors.New("the broker is down"), error(kerr.SaslAuthenticationFailed)
		c.answer.Store(&down)
		if time.Sleep(10 * verifyInterval); !c.admits(reader) || c.count() != 3 {
			t.Fatal("a cluster that does not answer has ended a login")
		}
		c.answer.Store(&refused)
		if time.Sleep(2 * verifyInterval); c.admits(reader) || c.count() != 0 || streamer.requests.Load() != 0 || worker.user.HasRunningJob() {
			t.Errorf("%d logins, %d streams and a job (%v) are left", c.count(), streamer.requests.Load(), worker.user.HasRunningJob())
		}
	})
}

func TestJobOutlivesTheExpiryButNotTheLogout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newOffline(t, Options{Logins: true})
		stays, leaves := c.logInAs("ann", "ann"), c.logInAs("ann", "ann")
		c.startJob(stays, "")
		c.startJob(leaves, "")
		time.Sleep(2 * idleLifetime)
		if page := c.send(leaves, "POST", "/logout").Body.String(); !strings.Contains(page, "An action is still running") || !c.admits(leaves) {
			t.Fatalf("the logout does not ask:\n%s", page)
		}
		if c.send(leaves, "POST", "/logout?cancel"); c.count() != 1 || leaves.user.HasRunningJob() {
			t.Error("the job has outlived the logout")
		}
		if time.Sleep(maxLifetime); c.admits(stays) || !stays.user.HasRunningJob() {
			t.Error("the expiry must end the cookie, and not the job")
		}
		if c.Close(); stays.user.HasRunningJob() {
			t.Error("the job has outlived the console")
		}
	})
}

func TestOneUserCannotDisplaceTheOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newOffline(t, Options{Logins: true})
		ann := c.logInAs("ann", "ann")
		for range 2 * maxLoginsPerUser {
			time.Sleep(time.Second)
			c.logInAs("bob", "bob")
		}
		if c.count() != 1+maxLoginsPerUser {
			t.Errorf("there are %d logins", c.count())
		}
		for i := range maxLogins + 20 {
			time.Sleep(time.Second)
			c.logInAs(fmt.Sprint("token ", i), "")
		}
		if cid := c.logInAs("cid", "cid"); c.count() != maxLogins || !c.admits(ann) || !c.admits(cid) {
			t.Errorf("there are %d logins, and ann or cid has none", c.count())
		}
	})
}

func TestConcurrentRequestsAreLimited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newOffline(t, Options{Logins: true})
		ann, bob := c.logInAs("ann", "ann"), c.logInAs("bob", "bob")
		for range maxRequests {
			go c.send(ann, "GET", "/test/stream")
		}
		if synctest.Wait(); c.send(ann, "GET", "/test/quick").Code != http.StatusTooManyRequests || !c.admits(bob) {
			t.Error("the limit must apply to ann, and only to ann")
		}
		for range maxAttempts {
			c.cluster.attempts <- struct{}{}
		}
		if _, err := c.cluster.logIn(t.Context(), credentials{}, []string{"PLAIN"}); !errors.Is(err, errBusy) {
			t.Errorf("one attempt too many: %v", err)
		}
	})
}

func TestBugsDoNotEndTheProcess(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newOffline(t, Options{})
		if w := c.send(nil, "GET", "/test/bug"); w.Code != http.StatusInternalServerError || c.everybody.requests.Load() != 0 {
			t.Errorf("a page with a bug has the status %d", w.Code)
		}
		if page := c.send(nil, "GET", c.startJob(nil, "?bug=1")).Body.String(); !strings.Contains(page, "the action has a bug") {
			t.Errorf("a job with a bug shows:\n%s", page)
		}
	})
}

func TestPasswordIsNotDowngradedToClearText(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		offered   string
		encrypted bool
		want      string
	}{
		{"PLAIN SCRAM-SHA-256", false, "[{password Password [SCRAM-SHA-256]} {plain PLAIN [PLAIN]} {delegation Delegation token [SCRAM-SHA-256]}]"},
		{"PLAIN SCRAM-SHA-256", true, "[{password Password [SCRAM-SHA-256 PLAIN]} {delegation Delegation token [SCRAM-SHA-256]}]"},
		{"GSSAPI OAUTHBEARER PLAIN", false, "[{password Password [PLAIN]} {token Access token [OAUTHBEARER]}]"},
		{"GSSAPI", true, "[]"},
	} {
		if got := fmt.Sprint(methodsFor(strings.Fields(c.offered), c.encrypted)); got != c.want {
			t.Errorf("%s with TLS %v: %s", c.offered, c.encrypted, got)
		}
	}
}

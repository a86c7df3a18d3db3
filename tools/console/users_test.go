package console_test

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"golang.org/x/net/html"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tools/console"
	"github.com/gregorbroker/gregor/tools/console/access"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// openAccessAs serves the pages of package access as they appear after a user's login. It cannot run jobs.
func openAccessAs(t *testing.T, c *gregortest.Cluster, name string) *browser {
	site, u := web.NewSite(web.Settings{}), web.NewUser(name, connection(t, c, name))
	access.Add(site)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { site.Serve(w, r, u) }))
	t.Cleanup(func() { server.Close(); u.Close() })
	return &browser{t: t, base: server.URL, http: server.Client()}
}

// inRow returns the part of a page that is the first row of a table with a text.
func (p *page) inRow(text string) *page {
	p.b.t.Helper()
	for _, tr := range p.elements("tr") {
		if strings.Contains(textOf(tr), text) {
			return &page{b: p.b, status: p.status, url: p.url, root: tr}
		}
	}
	p.b.t.Fatalf("%s has no row with %q:\n%s", p.url, text, p.text())
	return nil
}

// offersNothing fails if a preview can be confirmed.
func (p *page) offersNothing() *page {
	p.b.t.Helper()
	for _, form := range p.has("Preview").elements("form") {
		for n := range form.Descendants() {
			if strings.Contains(attribute(form, "class"), "preview") && n.Data == "button" && attribute(n, "type") != "button" {
				p.b.t.Fatalf("%s has a button:\n%s", p.url, p.text())
			}
		}
	}
	return p
}

// waitUntil repeats a check until it succeeds. Brokers learn of a change a moment after the controller.
func waitUntil(t testing.TB, what string, check func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !check(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out:", what)
		}
	}
}

func scramLogin(t *testing.T, c *gregortest.Cluster, name, password string) bool {
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.RequestRetries(0), kgo.SASL(scram.Auth{User: name, Pass: password}.AsSha512Mechanism()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	_, err = kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), cl)
	return err == nil
}

// TestAccess has one cluster for the pages of users, ACLs and quotas.
func TestAccess(t *testing.T) {
	t.Parallel()
	c := startCluster(t, gregortest.ClusterOptions{Users: []gregortest.User{{Name: "root", Super: true}, {Name: "alice"}, {Name: "guest"}},
		ACLs: []gregortest.ACL{{User: "alice", Operation: "Alter", Resource: "Cluster"}}})
	t.Run("users", func(t *testing.T) { testUserPages(t, c) })
	t.Run("acls", func(t *testing.T) { testACLPages(t, c) })
	t.Run("own rights", func(t *testing.T) { testOwnRights(t, c) })
	t.Run("quotas", func(t *testing.T) { testQuotaPages(t, c) })

	guest := open(t, c, "guest")
	for _, path := range []string{"/users", "/acls", "/quotas", "/moves", "/users/delete?user=alice", "/quotas/remove?user=alice", "/moves/cancel"} {
		guest.get(path).is(http.StatusForbidden).has("an administrator grants that").lacks("iterations")
	}
	guest.post("/users/create", "name", "x", "password", "p", "repeat", "p", "SCRAM-SHA-256", "on").is(http.StatusForbidden)
	guest.post("/moves/balance", "throttle", "1MB", "moves", "5").is(http.StatusForbidden)
	open(t, c, "alice").get("/quotas").is(http.StatusForbidden).has("DESCRIBE_CONFIGS on the cluster")

	readOnly := openWith(t, console.Options{Connection: connection(t, c, "root"), ReadOnly: true})
	for path, buttons := range map[string][]string{"/users": {"Create user", "Set password", "Delete"}, "/acls": {"Allow", "Deny", "Remove"},
		"/quotas": {"Set quotas", "Limit connections"}, "/moves": {"Balance", "Drain a broker"}} {
		readOnly.get(path).is(http.StatusOK).lacks(buttons...)
	}
	for _, path := range []string{"/users/delete?user=alice", "/acls/allow", "/quotas/add", "/moves/balance", "/transactions/abort?id=x"} {
		readOnly.post(path).is(http.StatusForbidden).has("read-only")
	}
}

func testUserPages(t *testing.T, c *gregortest.Cluster) {
	const first, second = ` hush0 "a" 'ü' 密 `, "\tHUSH0 $x\\ "
	b, name := open(t, c, "root"), "-"+markup+", b"
	secretFree := func(p *page) *page {
		t.Helper()
		var source strings.Builder
		if err := html.Render(&source, p.root); err != nil || strings.Contains(strings.ToLower(source.String()+p.url), "hush0") { // the random id of a job has no 0
			t.Fatalf("%s shows the password (%v):\n%s", p.url, err, &source)
		}
		return p
	}
	form := b.get("/users").has("alice 4,096 iterations 4,096 iterations").click("Create user")
	for want, fields := range map[string][]string{
		"The passwords differ":   {"repeat", strings.TrimSpace(first)},
		"only ACLs have":         {"name", "User:bob"},
		"with ASCII characters":  {"name", "zoë"},
		"The user alice exists":  {"name", "alice"},
		"Iterations: write":      {"iterations", "12"},
		"at least one mechanism": {"SCRAM-SHA-512", ""},
		"end with a line break":  {"password", "hush0\n", "repeat", "hush0\n"},
	} {
		secretFree(form.submit(append(fields, "name", "bob", "password", first, "repeat", first, "SCRAM-SHA-512", "on")...)).is(http.StatusBadRequest).has(want)
	}
	preview := form.submit("name", name, "password", first, "repeat", first, "SCRAM-SHA-512", "on", "iterations", "4100")
	secretFree(secretFree(preview).has("SCRAM-SHA-512 no password new password, 4,100 iterations").finish()).has(name + ": created")
	waitUntil(t, "the login with the first password", func() bool { return scramLogin(t, c, name, first) })

	row := b.await("/users", name+" no password 4,100 iterations").inRow(name)
	row.click("ACLs").has("ACLs for User:" + name)
	row.click("Quotas").has("apply to the user " + name)
	preview = row.click("Set password").submit("password", second, "repeat", second, "SCRAM-SHA-256", "on")
	secretFree(secretFree(preview).lacks("your own user").finish()).has(name + ": changed")
	waitUntil(t, "the login with the second password", func() bool { return scramLogin(t, c, name, second) })
	b.await("/users?q=onfocus", name+" 4,096 iterations 4,100 iterations").lacks("alice")

	row.click("Delete").submit("confirm", "alice").is(http.StatusBadRequest)
	row.click("Delete").confirm("confirm", name)
	b.await("/users?q=onfocus", "Nothing matches")
	b.get("/users/password?user=" + url.QueryEscape(name)).is(http.StatusNotFound)
}

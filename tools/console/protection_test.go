package console

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/gregorbroker/gregor/protocol/configs"
)

func TestForeignRequestsAreRefused(t *testing.T) {
	t.Parallel()
	const link = " Sec-Fetch-Mode navigate Sec-Fetch-Dest document"
	local, listed, open, logins := Options{}, Options{AllowedHosts: []string{"Console.example"}}, Options{AllowAnonymous: true}, Options{Logins: true}
	for _, c := range []struct {
		o       Options
		request string // method, host, and headers as name and value
		want    int
	}{
		{local, "GET localhost:9080", 0},
		{local, "GET [::1]:9080", 0},
		{local, "GET other.example:9080", 421},
		{local, "GET localhost.other.example", 421},
		{local, "GET 192.0.2.1:9080", 421},
		{listed, "GET console.example.:443", 0},
		{listed, "GET other.example", 421},
		{open, "GET 192.0.2.1:9080", 0},
		{open, "GET other.example", 421},
		{logins, "GET any.example", 0},
		{Options{Logins: true, AllowedHosts: listed.AllowedHosts}, "GET other.example", 421},
		{local, "POST localhost:9080 Sec-Fetch-Site same-origin", 0},
		{local, "POST localhost:9080 Sec-Fetch-Site cross-site" + link, 403},
		{local, "POST localhost:9080 Sec-Fetch-Site same-site" + link, 403},
		{local, "POST localhost:9080 Origin http://localhost:3000", 403},
		{listed, "POST console.example Origin https://console.example", 0}, // a proxy has ended TLS
		{local, "GET localhost:9080 Sec-Fetch-Site cross-site" + link, 0},
		{local, "GET localhost:9080 Sec-Fetch-Site none Sec-Purpose prefetch" + link, 503},
		{local, "GET localhost:9080 Sec-Fetch-Site cross-site Sec-Fetch-Mode no-cors Sec-Fetch-Dest image", 403},
		{local, "GET localhost:9080 Sec-Fetch-Site same-site Sec-Fetch-Mode navigate Sec-Fetch-Dest iframe", 403},
	} {
		words := strings.Fields(c.request)
		r := httptest.NewRequest(words[0], "http://"+words[1]+"/", nil)
		for header := range slices.Chunk(words[2:], 2) {
			r.Header.Set(header[0], header[1])
		}
		if status, _ := c.o.refusal(r); status != c.want {
			t.Errorf("%s with %+v: %d instead of %d", c.request, c.o, status, c.want)
		}
	}
}

func TestHeadersAndStaticFiles(t *testing.T) {
	t.Parallel()
	c := newOffline(t, Options{Logins: true})
	if w := c.send(nil, "GET", "/static/console.css"); w.Code != http.StatusOK || !strings.Contains(w.Header().Get("Cache-Control"), "max-age") {
		t.Errorf("the style sheet has %d and %v", w.Code, w.Header())
	}
	l := c.logInAs("ann", "ann")
	for _, path := range []string{"/static/", "/static/.", "/static/console.css/..", "/static//"} {
		if w := c.send(l, "GET", path); w.Code == http.StatusOK {
			t.Errorf("%s is served:\n%s", path, w.Body)
		}
	}
	got := c.send(l, "GET", "/test/quick").Header()
	for name, want := range map[string]string{"Cache-Control": "no-store", "X-Content-Type-Options": "nosniff", "Referrer-Policy": "same-origin", "Content-Security-Policy": "script-src 'self';"} {
		if !strings.Contains(got.Get(name), want) {
			t.Errorf("%s is %q", name, got.Get(name))
		}
	}
}

func TestAddressNeedsItsToken(t *testing.T) {
	t.Parallel()
	core, logged := observer.New(zap.DebugLevel)
	c := newOffline(t, Options{token: "SESAME", Log: zap.New(core)})
	for _, path := range []string{"/", "/test/quick", "//test/quick", "/SESAM/test/quick", "/SESAMEE/test/quick",
		"/test/quick?token=SESAME", "/static/../SESAME/test/quick", "/static/console.css"} {
		if w := c.send(nil, "GET", path); w.Code != http.StatusForbidden || strings.Contains(w.Body.String(), "SESAME") {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
	if to := c.send(nil, "GET", "/SESAME").Header().Get("Location"); to != "/SESAME/" {
		t.Errorf("the printed address leads to %q", to)
	}
	w := c.send(nil, "GET", "/SESAME/test/action")
	if !strings.Contains(w.Body.String(), `action="/SESAME/jobs/`) || w.Header().Get("Referrer-Policy") != "strict-origin" {
		t.Errorf("%v\n%s", w.Header(), w.Body)
	}
	c.send(nil, "GET", "/SESAME/test/bug")
	if logged.FilterField(zap.String("path", "/test/bug")).Len() != 1 {
		t.Errorf("the log has %v", logged.All())
	}

	r, w := httptest.NewRequest("GET", "http://localhost/SESAME", nil), httptest.NewRecorder()
	r.Header.Set("X-Forwarded-Prefix", "/kafka")
	if c.ServeHTTP(w, r); w.Header().Get("Location") != "/kafka/SESAME/" {
		t.Errorf("behind a proxy, the address leads to %q", w.Header().Get("Location"))
	}
}

func TestLoginLeadsOnlyToTheConsole(t *testing.T) {
	t.Parallel()
	for _, next := range []string{"", "https://other.example", "//other.example", `/\other.example`, `/./\other.example`, "/\t/other.example", "javascript:alert(1)"} {
		if got := localAddress(next); got != "/" {
			t.Errorf("%q leads to %q", next, got)
		}
	}
}

func TestSettingsOfANode(t *testing.T) {
	t.Parallel()
	const (
		scram = " sasl.enabled.mechanisms=SCRAM-SHA-256"
		named = " gregor.console.broker.listener.name="
		wide  = " gregor.console.listener=:9080"
	)
	// The listeners are named A, B and C, and A is that of the brokers.
	for given, want := range map[string]string{
		"PLAINTEXT":                        "uses A",
		"PLAINTEXT,PLAINTEXT":              "uses B",
		"PLAINTEXT,SSL":                    "uses B",
		"SASL_SSL,SASL_SSL" + scram:        "uses B",
		"SASL_PLAINTEXT,PLAINTEXT" + scram: "uses A",
		"PLAINTEXT,SSL,SASL_SSL ssl.client.auth=required" + scram: "uses C",
		"PLAINTEXT,SASL_PLAINTEXT" + scram + named + "a":          "uses A",
		"PLAINTEXT,SASL_PLAINTEXT": "listener B offers only " +
			"GSSAPI",
		"PLAINTEXT,SSL ssl.client.auth=required": "listener B requires a " +
			"client certificate",
		"PLAINTEXT,SASL_SSL listener.name.b.ssl.client.auth=required" + scram + named + "B": "listener B requires a " +
			"client certificate",
		"PLAINTEXT" + named + "CONTROLLER": "advertises no listener " +
			"CONTROLLER",
		"PLAINTEXT" + wide: "or set " +
			"gregor.console.allow.anonymous=true",
		"PLAINTEXT gregor.console.allow.anonymous=true" + wide: "uses A The " +
			"console has no authentication",
		"PLAINTEXT gregor.console.allow.anonymous=true gregor.require.authentication=true" + wide: "gregor.require.authentication is true",
		"SASL_PLAINTEXT" + scram + wide:                            "uses A The console has logins but no TLS",
		"PLAINTEXT gregor.console.listener=https://localhost:9080": "ssl.keystore.location is not set",
		"PLAINTEXT gregor.console.allowed.hosts=a.example:443":     "is not a host name",
		"PLAINTEXT gregor.http.listener=:9080":                     "also the port of gregor.http.listener",
		"PLAINTEXT listeners=A://localhost:9080":                   "also the port of A://localhost:9080",
	} {
		words := strings.Fields(given)
		props := map[string]string{"gregor.console.listener": "localhost:9080", "inter.broker.listener.name": "A", "listener.security.protocol.map": "A:PLAINTEXT"}
		for _, word := range words[1:] {
			key, value, _ := strings.Cut(word, "=")
			props[key] = value
		}
		var advertised []configs.Endpoint
		for i, protocol := range strings.Split(words[0], ",") {
			advertised = append(advertised, configs.Endpoint{Name: string(rune('A' + i)), Protocol: protocol})
		}
		v, _ := configs.Resolve(props) // the keys that only a node needs are missing
		s, i, err := ForNode(v, advertised, zap.NewNop())
		if err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", given, err)
		} else if err == nil && !strings.HasPrefix("uses "+advertised[i].Name+" "+strings.Join(s.Warnings(), ""), want) {
			t.Errorf("%s: uses %s, and warns %q", given, advertised[i].Name, s.Warnings())
		}
	}
}

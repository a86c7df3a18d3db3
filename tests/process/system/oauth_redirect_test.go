package system

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/gregorbroker/gregor/tests/rig"
)

// The URL of the keys may redirect to another server. The certificate of this server must have its own host name.
func TestKeysAfterARedirect(t *testing.T) {
	t.Parallel()
	const key = "listener.name.plaintext.oauthbearer.sasl.oauthbearer.jwks.endpoint.url"
	p := newProvider(t)
	first := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, r.FormValue("to"), http.StatusFound)
	}))
	defer first.Close()
	srv := p.startNode(t, map[string]string{key: first.URL + "?to=" + p.URL, "sasl.oauthbearer.sub.claim.name": "user"})
	if err := rig.Ping(t, srv, oauth.Auth{Token: p.token(t, nil)}.AsMechanism()); err != nil {
		t.Error(err)
	}
	rig.Stop(t, srv)

	withoutTLS := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(p.Keys) }))
	defer withoutTLS.Close()
	for to, want := range map[string]string{
		withoutTLS.URL: "none between https and http",
		strings.Replace(p.URL, "127.0.0.1", "localhost", 1): "x509", // the certificate has only the address
	} {
		if err := srv.Start(key + "=" + first.URL + "?to=" + to); err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("a redirect to %s: %v", to, err)
		}
	}
}

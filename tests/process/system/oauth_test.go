package system

import (
	"encoding/pem"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/certs"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// provider is an identity provider: it publishes its key, and signs tokens. It refuses the second request
// for its key.
type provider struct {
	*httptest.Server
	*certs.Issuer
	keyRequests atomic.Int32
	refused     time.Time          // the time of the second request for the key
	retry       chan time.Duration // the time between the second and the third request
}

func newProvider(t *testing.T) *provider {
	issuer, err := certs.NewIssuer("1")
	if err != nil {
		t.Fatal(err)
	}
	p := &provider{Issuer: issuer, retry: make(chan time.Duration, 1)}
	p.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/token" {
			p.giveToken(t, w, r)
			return
		}
		switch p.keyRequests.Add(1) {
		case 2:
			p.refused = time.Now()
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		case 3:
			p.retry <- time.Since(p.refused)
		}
		_, _ = w.Write(issuer.Keys)
	}))
	t.Cleanup(p.Close)
	return p
}

// giveToken gives a token to two clients. The client named node must ask for the scope "brokers".
func (p *provider) giveToken(t *testing.T, w http.ResponseWriter, r *http.Request) {
	switch id, secret, _ := r.BasicAuth(); id + " " + secret + " " + r.FormValue("scope") {
	case "cli cli-secret ", "node node-secret brokers":
		fmt.Fprintf(w, `{"access_token":"%s"}`, p.token(t, nil))
	default:
		w.WriteHeader(http.StatusUnauthorized)
	}
}

// trust returns options for a login module. With these options, the module accepts the provider's
// certificate.
func (p *provider) trust(t *testing.T) string {
	return `ssl.truststore.type="PEM" ssl.truststore.location="` + p.certificateFile(t) + `"`
}

func (p *provider) certificateFile(t *testing.T) string {
	file := filepath.Join(t.TempDir(), "provider.pem")
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: p.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// token returns a token for alice. The parameter `other` contains claims that are added to the default
// claims, or replace them.
func (p *provider) token(t *testing.T, other map[string]any) string {
	claims := map[string]any{"sub": nil, "user": "alice", "rights": []string{"kafka"}}
	maps.Copy(claims, other)
	token, err := p.Token(claims)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// startNode starts a node that accepts the provider's tokens from clients.
func (p *provider) startNode(t *testing.T, more map[string]string) *node.Server {
	t.Helper()
	const prefix = "listener.name.plaintext.oauthbearer."
	settings := map[string]string{
		"sasl.enabled.mechanisms":                     "SCRAM-SHA-512,OAUTHBEARER",
		prefix + "sasl.jaas.config":                   rig.TokenModule + p.trust(t) + ";",
		prefix + "sasl.server.callback.handler.class": "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
		prefix + "sasl.oauthbearer.jwks.endpoint.url": p.URL,
		"sasl.oauthbearer.expected.issuer":            "https://id.example",
		"sasl.oauthbearer.expected.audience":          "kafka",
	}
	maps.Copy(settings, more)
	return rig.StartAt(t, node.Place{Format: rig.LoginUsers}, rig.WithLogins(settings))
}

func TestLoginWithAccessTokens(t *testing.T) {
	t.Parallel()
	p, foreign := newProvider(t), newProvider(t)
	srv := p.startNode(t, map[string]string{
		"sasl.oauthbearer.sub.claim.name":     "user",
		"sasl.oauthbearer.scope.claim.name":   "rights",
		"sasl.oauthbearer.clock.skew.seconds": "100",

		"sasl.oauthbearer.jwks.endpoint.refresh.ms":       "1000",
		"sasl.oauthbearer.jwks.endpoint.retry.backoff.ms": "900",
	})
	for name, tt := range map[string]struct {
		token    string
		accepted bool
	}{
		"good":           {p.token(t, nil), true},
		"too early":      {p.token(t, map[string]any{"nbf": time.Now().Unix() + 60}), true}, // accepted, because the clocks may differ by 100 s
		"much too early": {p.token(t, map[string]any{"nbf": time.Now().Unix() + 200}), false},
		"expired":        {p.token(t, map[string]any{"exp": time.Now().Unix() - 110}), false},
		"of nobody":      {p.token(t, map[string]any{"user": nil, "sub": "alice"}), false},
		"a right twice":  {p.token(t, map[string]any{"rights": []string{"kafka", "kafka"}}), true},
		"foreign issuer": {p.token(t, map[string]any{"iss": "https://evil.example"}), false},
		"foreign key":    {foreign.token(t, nil), false},
		"not signed":     {"eyJhbGciOiJub25lIn0.eyJzdWIiOiJhbGljZSJ9.", false},
	} {
		if err := rig.Ping(t, srv, oauth.Auth{Token: tt.token}.AsMechanism()); (err == nil) != tt.accepted {
			t.Errorf("%s: %v", name, err)
		}
	}
	commandLogsIn(t, srv, "sasl.mechanism=OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url="+p.URL+"/token",
		"sasl.jaas.config="+rig.TokenModule+`clientId="cli" clientSecret="cli-secret" `+p.trust(t)+";")
	commandLogsIn(t, srv, "sasl.mechanisms=OAUTHBEARER", "sasl.oauthbearer.method=oidc", "sasl.oauthbearer.token.endpoint.url="+p.URL+"/token",
		"sasl.oauthbearer.client.id=node", "sasl.oauthbearer.client.secret=node-secret", "sasl.oauthbearer.scope=brokers",
		"sasl.oauthbearer.extensions=logicalCluster=a,identityPoolId=b", "https.ca.location="+p.certificateFile(t))
	select {
	case pause := <-p.retry:
		if pause < 900*time.Millisecond {
			t.Errorf("the node asks for the keys again after %v", pause)
		}
	case <-time.After(30 * time.Second):
		t.Error("the node never refreshes the keys")
	}
}

// A broker logs in to its controllers with access tokens. It gets them from the identity provider. The
// controllers accept tokens of any issuer and audience, and would not start without these two settings.
func TestNodeGetsAccessTokens(t *testing.T) {
	t.Parallel()
	p := newProvider(t)
	settings := map[string]string{
		"listener.security.protocol.map":                                                "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
		"listener.name.controller.sasl.enabled.mechanisms":                              "OAUTHBEARER",
		"sasl.mechanism.controller.protocol":                                            "OAUTHBEARER",
		"listener.name.controller.oauthbearer.sasl.jaas.config":                         rig.TokenModule + p.trust(t) + ";",
		"listener.name.controller.oauthbearer.sasl.server.callback.handler.class":       "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
		"sasl.oauthbearer.jwks.endpoint.url":                                            p.URL,
		"listener.name.controller.oauthbearer.sasl.oauthbearer.allow.unverified.issuer": "true",
		"sasl.oauthbearer.allow.unverified.audience":                                    "true",
		"sasl.oauthbearer.sub.claim.name":                                               "user",
		"sasl.oauthbearer.scope.claim.name":                                             "rights",
		"sasl.oauthbearer.token.endpoint.url":                                           p.URL + "/token",
		"sasl.oauthbearer.client.credentials.client.id":                                 "node",
		"sasl.oauthbearer.client.credentials.client.secret":                             "node-secret",
		"sasl.oauthbearer.scope":                                                        "brokers",
	}
	controller := rig.StartAt(t, node.Place{ID: 100, Roles: "controller"}, settings)
	rig.StartAt(t, node.Place{ID: 1, Roles: "broker", Controller: controller}, settings) // it starts only if the controller accepts its login
}

// After a failed refresh of the keys, a node waits for the largest backoff that is configured. The default
// would be 10 s.
func TestLargestBackoffForKeys(t *testing.T) {
	t.Parallel()
	p := newProvider(t)
	p.startNode(t, map[string]string{
		"sasl.oauthbearer.jwks.endpoint.refresh.ms":           "10500",
		"sasl.oauthbearer.jwks.endpoint.retry.backoff.ms":     "3600000",
		"sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms": "10400",
	})
	select {
	case pause := <-p.retry:
		if pause < 10400*time.Millisecond {
			t.Errorf("the node asks for the keys again after %v", pause)
		}
	case <-rig.Context(t).Done():
		t.Error("the node never refreshes the keys")
	}
}

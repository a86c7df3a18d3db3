package console_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tools/console"
)

// identityProvider signs access tokens.
type identityProvider struct {
	t        *testing.T
	signer   jose.Signer
	keysFile string
}

func newIdentityProvider(t *testing.T) identityProvider {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	p := identityProvider{t: t, keysFile: filepath.Join(t.TempDir(), "keys")}
	p.signer, err = jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: key, KeyID: "key"}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	keys, _ := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "key"}}}) // the key is valid
	if err := os.WriteFile(p.keysFile, keys, 0o600); err != nil {
		t.Fatal(err)
	}
	return p
}

func (p identityProvider) token(user, audience string, expiry time.Time) string {
	claims, _ := json.Marshal(map[string]any{"iss": "test", "aud": audience, "sub": user, // these values can be encoded
		"iat": expiry.Add(-2 * time.Hour).Unix(), "exp": expiry.Unix()})
	signed, err := p.signer.Sign(claims)
	if err != nil {
		p.t.Fatal(err)
	}
	token, err := signed.CompactSerialize()
	if err != nil {
		p.t.Fatal(err)
	}
	return token
}

func TestLoginWithAnAccessToken(t *testing.T) {
	t.Parallel()
	provider := newIdentityProvider(t)
	c := startCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "orders"}, {Name: "payroll"}},
		Users: []gregortest.User{{Name: "root", Super: true}},
		ACLs:  []gregortest.ACL{{User: "alice", Operation: "All", Resource: "Topic", Name: "orders"}},
		Properties: map[string]string{
			"listener.name.client.sasl.enabled.mechanisms":      "SCRAM-SHA-512,OAUTHBEARER",
			"listener.name.client.oauthbearer.sasl.jaas.config": "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;",
			"sasl.oauthbearer.jwks.endpoint.url":                "file://" + filepath.ToSlash(provider.keysFile),
			"sasl.oauthbearer.expected.issuer":                  "test",
			"sasl.oauthbearer.expected.audience":                "kafka",
			"sasl.oauthbearer.clock.skew.seconds":               "0",
			"connection.failed.authentication.delay.ms":         "0",
		}})
	b := openWith(t, console.Options{Connection: connection(t, c, ""), Logins: true})
	logIn := func(form *page, token string) *page {
		t.Helper()
		return b.post(attribute(form.elements("form")[0], "action"), "secret", token)
	}
	b.post("/login", "name", "root", "secret", "wrong").is(http.StatusForbidden).has("or the user has no password for SCRAM-SHA-512")
	form := b.get("/topics").has("Log in").click("Access token").has("The login ends when the token expires")
	later := time.Now().Add(time.Hour)
	for _, refused := range []string{provider.token("alice", "kafka", time.Now().Add(-time.Minute)),
		provider.token("alice", "other", later), newIdentityProvider(t).token("alice", "kafka", later)} {
		logIn(form, refused).is(http.StatusForbidden).has("does not accept this token").lacks(refused)
	}

	// The token's subject decides what the pages show and allow.
	logIn(form, "Bearer "+provider.token("alice", "kafka", later)).has("orders In sync").lacks("payroll")
	b.get("/topics/payroll").is(http.StatusForbidden)
	b.get("/topics/orders/produce").submit("value", "by alice").confirm()
	b.records("/topics/orders/records").hasValues("by alice")

	// A busy machine may need longer for the login than the token lasts.
	for lifetime := 2 * time.Second; logIn(form, provider.token("alice", "kafka", time.Now().Add(lifetime))).status == http.StatusForbidden; lifetime *= 2 {
		if lifetime > patience {
			t.Fatal("the cluster refuses valid tokens")
		}
	}
	ended := b.await("/topics/orders/records", "Log in").lacks("by alice")
	logIn(ended.click("Access token"), provider.token("alice", "kafka", later)).has("by alice")
}

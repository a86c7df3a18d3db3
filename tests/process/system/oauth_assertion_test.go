package system

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/certs"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// A broker signs an assertion, exchanges it for an access token (KIP-1139), and logs in to its controller
// with the token. A command uses an assertion from a file instead of a client secret (KIP-1258).
func TestNodeGetsTokensForAssertions(t *testing.T) {
	t.Parallel()
	p, dir := newProvider(t), t.TempDir()
	_, id := rig.NewCA(t)
	stores, err := id.Properties(dir, "PEM")
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"keys": string(p.Keys), "template": `{"header":{"kid":"k1"}}`, "assertion": "a.b.c\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	tokens := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("client_assertion") != "a.b.c" {
			var c jwt.Claims
			signed, err := jwt.ParseSigned(r.FormValue("assertion"), []jose.SignatureAlgorithm{jose.ES256})
			if err != nil || signed.Claims(&id.Key.PublicKey, &c) != nil || c.ID == "" ||
				fmt.Sprint(signed.Headers[0].KeyID, c.Audience, c.Issuer, c.Subject, *c.Expiry-*c.IssuedAt, *c.IssuedAt-*c.NotBefore) != "k1[a]is70 7" {
				t.Errorf("assertion %+v, %v", c, err)
			}
		}
		fmt.Fprintf(w, `{"access_token":"%s"}`, p.token(t, map[string]any{"sub": "node"}))
	}))
	t.Cleanup(tokens.Close)
	const classes = "org.apache.kafka.common.security.oauthbearer."
	settings := map[string]string{
		"listener.security.protocol.map":                        "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
		"inter.broker.listener.name":                            "PLAINTEXT",
		"sasl.enabled.mechanisms":                               "OAUTHBEARER",
		"sasl.mechanism.controller.protocol":                    "OAUTHBEARER",
		"sasl.mechanism.inter.broker.protocol":                  "OAUTHBEARER",
		"listener.name.controller.oauthbearer.sasl.jaas.config": rig.TokenModule + ";",
		"listener.name.plaintext.oauthbearer.sasl.jaas.config":  rig.TokenModule + ";",

		"sasl.oauthbearer.jwks.endpoint.url":                "file://" + filepath.Join(dir, "keys"),
		"sasl.oauthbearer.expected.issuer":                  "https://id.example",
		"sasl.oauthbearer.expected.audience":                "kafka",
		"sasl.oauthbearer.token.endpoint.url":               tokens.URL,
		"sasl.oauthbearer.jwt.validator.class":              classes + "BrokerJwtValidator",
		"sasl.oauthbearer.jwt.retriever.class":              classes + "JwtBearerJwtRetriever",
		"sasl.oauthbearer.assertion.algorithm":              "ES256",
		"sasl.oauthbearer.assertion.private.key.file":       stores["ssl.keystore.location"],
		"sasl.oauthbearer.assertion.private.key.passphrase": certs.Password,
		"sasl.oauthbearer.assertion.template.file":          filepath.Join(dir, "template"),
		"sasl.oauthbearer.assertion.claim.aud":              "a",
		"sasl.oauthbearer.assertion.claim.iss":              "i",
		"sasl.oauthbearer.assertion.claim.sub":              "s",
		"sasl.oauthbearer.assertion.claim.exp.seconds":      "70",
		"sasl.oauthbearer.assertion.claim.nbf.seconds":      "7",
		"sasl.oauthbearer.assertion.claim.jti.include":      "true",
	}
	controller := rig.StartAt(t, node.Place{ID: 100, Roles: "controller"}, settings)
	broker := rig.StartAt(t, node.Place{ID: 1, Roles: "broker", Controller: controller}, settings) // it starts only if the controller accepts its login
	commandLogsIn(t, broker, "sasl.mechanism=OAUTHBEARER", "sasl.jaas.config="+rig.TokenModule+";",
		"sasl.oauthbearer.token.endpoint.url="+tokens.URL, "sasl.oauthbearer.assertion.file="+filepath.Join(dir, "assertion"))
}

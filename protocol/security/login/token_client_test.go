package login

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// oauthScope returns the scope of a command. text has its properties as key=value, separated by spaces and without
// "sasl.oauthbearer.". DIR stands for a directory with the files, which are given by name.
func oauthScope(t *testing.T, text string, files map[string]string) scope {
	dir, props := t.TempDir(), map[string]string{}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for property := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(property, "=")
		props["sasl.oauthbearer."+key] = strings.ReplaceAll(value, "DIR", dir)
	}
	v, _ := configs.Resolve(props)
	return scope{values: v}
}

// Apache Kafka 4.3.1 sends the same requests. The provider returns the request as the token.
func TestRequestsForTokens(t *testing.T) {
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, secret, _ := r.BasicAuth()
		_ = r.ParseForm()
		_ = json.NewEncoder(w).Encode(map[string]string{r.URL.Path[1:]: fmt.Sprint(id, ":", secret, " ", r.PostForm)})
	}))
	defer provider.Close()
	const oauth = "urn:ietf:params:oauth:"
	for props, want := range map[string]string{
		"": "a b:s+/ map[grant_type:[client_credentials] scope:[j]]",
		"token.endpoint.url=" + provider.URL + "/id_token":                 "a b:s+/ map[grant_type:[client_credentials] scope:[j]]",
		"header.urlencode=true scope=x":                                    "a+b:s%2B%2F map[grant_type:[client_credentials] scope:[x]]",
		"token.endpoint.url=file:DIR/jwt":                                  "a.b.c",
		"assertion.file=DIR/jwt jwt.retriever.class=" + jwtBearerRetriever: ": map[assertion:[a.b.c] grant_type:[" + oauth + "grant-type:jwt-bearer]]",
		"assertion.file=DIR/jwt": ": map[client_assertion:[a.b.c] client_assertion_type:[" + oauth + "client-assertion-type:jwt-bearer] " +
			"client_id:[a b] grant_type:[client_credentials] scope:[j]]",
	} {
		s := oauthScope(t, "token.endpoint.url="+provider.URL+"/access_token "+props, map[string]string{"jwt": "a.b.c\n"})
		source := tokenSource{scope: s, client: provider.Client(), options: map[string]string{"clientId": "a b", "clientSecret": "s+/", "scope": "j"}}
		if got, err := source.token(t.Context(), s.text(prop.SASLOauthbearerTokenEndpointURL)); got != want || err != nil {
			t.Errorf("%s: %v\ngot  %s\nwant %s", props, err, got, want)
		}
	}
}

// Apache Kafka 4.3.1 writes the same header and the same claims.
func TestSignedAssertion(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	s := oauthScope(t, "assertion.private.key.file=DIR/key assertion.template.file=DIR/template assertion.algorithm=ES256 assertion.claim.iss=i assertion.claim.aud=a",
		map[string]string{"key": string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})),
			"template": `{"header":{"kid":"k1","alg":"none","typ":"Y"},"payload":{"iss":"template","exp":1,"n":12345678901234567}}`})
	text, err := s.assertion(time.Unix(1000, 0))
	if err != nil {
		t.Fatal(err)
	}
	signed, err := jose.ParseSignedCompact(text, []jose.SignatureAlgorithm{jose.ES256})
	if err != nil {
		t.Fatal(err)
	}
	const want = `{"aud":"a","exp":1300,"iat":1000,"iss":"template","n":12345678901234567,"nbf":940}`
	if claims, err := signed.Verify(&key.PublicKey); err != nil || string(claims) != want {
		t.Errorf("%s, %v", claims, err)
	}
	if h := signed.Signatures[0].Protected; h.KeyID != "k1" || h.ExtraHeaders["typ"] != "JWT" {
		t.Errorf("%+v", h)
	}
}

func TestAssertionIsNotSentToAnotherServer(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the redirect was followed") }))
	defer other.Close()
	provider := httptest.NewServer(http.RedirectHandler(other.URL, http.StatusTemporaryRedirect))
	defer provider.Close()
	login, err := oauthScope(t, "assertion.file=DIR/jwt token.endpoint.url="+provider.URL, map[string]string{"jwt": "a.b.c"}).tokenClient(sasl.LoginModule{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := login.Start(t.Context(), ""); err == nil || !strings.Contains(err.Error(), "307") {
		t.Error(err)
	}
}

package sasl

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
)

const tokenTime = int64(1_800_000_000_000) // the time in these tests, in ms

func newKey(t testing.TB) *ecdsa.PrivateKey {
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func sign(t testing.TB, key any, alg jose.SignatureAlgorithm, id string, claims map[string]any) string {
	s, err := jose.NewSigner(jose.SigningKey{Algorithm: alg, Key: jose.JSONWebKey{Key: key, KeyID: id}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	payload, _ := json.Marshal(claims)
	signed, err := s.Sign(payload)
	if err != nil {
		t.Fatal(err)
	}
	token, err := signed.CompactSerialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// This test covers the class of Kafka's CVE-2026-33557: any token is accepted.
func TestAccessTokens(t *testing.T) {
	key := newKey(t)
	public := jose.JSONWebKey{Key: &key.PublicKey, KeyID: "k1", Algorithm: "ES256", Use: "sig"}
	rules := TokenRules{Issuer: "https://id", Audiences: []string{"kafka", "other"}, SubjectClaim: "sub", ScopeClaim: "scope", Skew: 30 * time.Second,
		Keys: func(id string) []jose.JSONWebKey {
			if id == "k1" || id == "" {
				return []jose.JSONWebKey{public}
			}
			return nil
		}}
	good := map[string]any{"iss": "https://id", "aud": "kafka", "sub": "alice", "scope": "a b", "iat": tokenTime/1000 - 60, "exp": tokenTime/1000 + 60}
	with := func(name string, value any) map[string]any {
		c := maps.Clone(good)
		if c[name] = value; value == nil {
			delete(c, name)
		}
		return c
	}
	encode := func(s string) string { return base64.RawURLEncoding.EncodeToString([]byte(s)) }
	claims, _ := json.Marshal(good)
	for name, tt := range map[string]struct {
		token string
		want  string
	}{
		"good":              {sign(t, key, jose.ES256, "k1", good), ""},
		"no key id":         {sign(t, key, jose.ES256, "", good), ""},
		"list of audiences": {sign(t, key, jose.ES256, "k1", with("aud", []string{"x", "other"})), ""},
		"expired, in skew":  {sign(t, key, jose.ES256, "k1", with("exp", tokenTime/1000-29)), ""},
		"expired":           {sign(t, key, jose.ES256, "k1", with("exp", tokenTime/1000-30)), "has expired"},
		"never expires":     {sign(t, key, jose.ES256, "k1", with("exp", nil)), "exp is missing"},
		"no issue time":     {sign(t, key, jose.ES256, "k1", with("iat", nil)), "iat is missing"},
		"not valid yet":     {sign(t, key, jose.ES256, "k1", with("nbf", tokenTime/1000+31)), "not valid yet"},
		"foreign issuer":    {sign(t, key, jose.ES256, "k1", with("iss", "https://evil")), "issuer"},
		"no issuer":         {sign(t, key, jose.ES256, "k1", with("iss", nil)), "issuer"},
		"foreign audience":  {sign(t, key, jose.ES256, "k1", with("aud", "x")), "audience"},
		"no audience":       {sign(t, key, jose.ES256, "k1", with("aud", nil)), "audience"},
		"no subject":        {sign(t, key, jose.ES256, "k1", with("sub", " ")), "sub, which names the client"},
		"scope twice":       {sign(t, key, jose.ES256, "k1", with("scope", []string{"a", "a"})), ""},
		"empty scope":       {sign(t, key, jose.ES256, "k1", with("scope", "")), ""},
		"foreign key":       {sign(t, newKey(t), jose.ES256, "k1", good), "no key"},
		"unknown key id":    {sign(t, key, jose.ES256, "k2", good), "no key"},
		"HMAC":              {sign(t, []byte(strings.Repeat("k", 32)), jose.HS256, "k1", good), "not a JWT"},
		"none":              {encode(`{"alg":"none"}`) + "." + encode(string(claims)) + ".", "not a JWT"},
		"no signature":      {encode(`{"alg":"ES256","kid":"k1"}`) + "." + encode(string(claims)) + ".", "no key"},
		"nonsense":          {"x", "not a JWT"},
	} {
		who, err := rules.Validate(tt.token, tokenTime)
		if tt.want == "" && (err != nil || who.Principal.String() != "User:alice" || who.Expires < tokenTime-30_000) {
			t.Errorf("%s: %+v, %v", name, who, err)
		}
		if tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want) || !reflect.ValueOf(who).IsZero()) {
			t.Errorf("%s: %+v, %v", name, who, err)
		}
	}
}

func TestOAuthBearer(t *testing.T) {
	m := NewOAuthBearer(func(token string, _ int64) (Identity, error) {
		if token != "good" {
			return Identity{}, errors.New("for the log")
		}
		return *user("alice"), nil
	})
	if who, _, err := run(NewOAuthBearerClient("good"), m(nil), 0); err != nil || who == nil || who.Principal.Name != "alice" {
		t.Errorf("%v, %v", who, err)
	}
	_, rounds, err := run(NewOAuthBearerClient("bad"), m(nil), 0)
	l := Login{mechanism: &Enabled{Name: OAuthBearer}}
	if rounds != 2 || l.Explain(err) != invalidToken || !strings.Contains(err.Error(), "for the log") {
		t.Errorf("%d rounds, %v", rounds, err)
	}
	for message, ok := range map[string]bool{
		"n,a=alice,^auth=bearer  good^a=b^^": true, "n,a=bob,^auth=Bearer good^^": false, "n,,^auth=Basic good^^": false, "n,,^auth=Bearer ^^": false,
		"n,,^a=b^^": false, "n,,^auth=Bearer good^auth=Bearer good^^": false, "n,,^auth=Bearer good^": false, "n,,^^": false, "": false, "y,,^auth=Bearer good^^": false,
	} {
		if _, who, err := m(nil).Step(0, []byte(strings.ReplaceAll(message, "^", "\x01"))); (who != nil) != ok || (err == nil) != ok {
			t.Errorf("%s: %v, %v", message, who, err)
		}
	}
}

func FuzzOAuthBearer(f *testing.F) {
	key := newKey(f)
	rules := TokenRules{SubjectClaim: "sub", ScopeClaim: "scope", Keys: func(string) []jose.JSONWebKey { return []jose.JSONWebKey{{Key: &key.PublicKey}} }}
	f.Add([]byte("n,a=alice,\x01auth=Bearer eyJhbGciOiJFUzI1NiJ9.e30.AA\x01a=b\x01\x01"))
	m := NewOAuthBearer(rules.Validate)
	f.Fuzz(func(t *testing.T, message []byte) {
		if _, who, _ := m(nil).Step(0, message); who != nil {
			t.Fatal("logged in without a token")
		}
	})
}

func TestFallbackName(t *testing.T) {
	key := newKey(t)
	rules := TokenRules{SubjectClaim: "name", Fallback: FallbackName{Path: []string{"client", "id"}, Prefix: "app-"},
		Keys: func(string) []jose.JSONWebKey { return []jose.JSONWebKey{{Key: &key.PublicKey}} }}
	for _, c := range []struct {
		name, client any
		want         string
	}{
		{"ann", map[string]any{"id": "shop"}, "ann"},
		{nil, map[string]any{"id": "shop"}, "app-shop"},
		{"", map[string]any{"id": "shop"}, ""},
		{nil, map[string]any{"id": " "}, ""},
		{nil, "shop", ""},
	} {
		claims := map[string]any{"name": c.name, "client": c.client, "iat": 0, "exp": tokenTime/1000 + 60}
		who, err := rules.Validate(sign(t, key, jose.ES256, "", claims), tokenTime)
		if who.Principal.Name != c.want || (err == nil) != (c.want != "") {
			t.Errorf("%+v: %v, %v", c, who, err)
		}
	}
}

func TestRequiredClaims(t *testing.T) {
	key := newKey(t)
	token := sign(t, key, jose.ES256, "", map[string]any{"sub": "alice", "iat": 0, "exp": tokenTime/1000 + 60,
		"tenant": "ours too", "scope": "read write", "verified": true, "level": 3, "id": 9007199254740993,
		"scp": "receive send", "realm": map[string]any{"roles": []string{"reader", "writer"}}})
	for text, want := range map[string]bool{
		"tenant=ours too": true, "tenant=theirs|ours too": true, "tenant=ours": false, "absent=x": false,
		"scope=write": true, "scope=writ": false, "verified=true": true, "verified=false": false,
		"level=3": true, "level=4": false, "id=9007199254740992": false, "id=9007199254740993": true,
		"scp=send": true, "scp=sen": false,
		"realm.roles=writer": true, "realm.roles=admin": false, "realm=roles": false,
		"level=3,verified=true": true, "level=3,verified=false": false,
	} {
		rules := TokenRules{SubjectClaim: "sub", ScopeClaim: "scope",
			Keys: func(string) []jose.JSONWebKey { return []jose.JSONWebKey{{Key: &key.PublicKey}} }}
		for claim := range strings.SplitSeq(text, ",") {
			name, values, _ := strings.Cut(claim, "=")
			rules.Required = append(rules.Required, RequiredClaim{name, strings.Split(values, "|")})
		}
		if _, err := rules.Validate(token, tokenTime); (err == nil) != want {
			t.Errorf("%s: %v", text, err)
		}
	}
}

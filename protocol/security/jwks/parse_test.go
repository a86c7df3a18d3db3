package jwks

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
)

func TestFormsOfKeys(t *testing.T) {
	r, err := rsa.GenerateKey(rand.Reader, 1024)
	if err != nil {
		t.Fatal(err)
	}
	var e *ecdsa.PrivateKey
	var point []byte
	for point == nil || point[1] != 0 { // a key whose x begins with a zero
		if e, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader); err != nil {
			t.Fatal(err)
		}
		point, _ = e.PublicKey.Bytes()
	}
	ofRSA := func(encoding *base64.Encoding, more string) string {
		return fmt.Sprintf(`"kty":"RSA","e":"AQAB","n":"%s"%s`, encoding.EncodeToString(r.N.Bytes()), more)
	}
	plain := base64.RawURLEncoding
	ofEC := func(x, y []byte) string {
		return fmt.Sprintf(`"kty":"EC","crv":"P-256","x":"%s","y":"%s"`, plain.EncodeToString(x), plain.EncodeToString(y))
	}
	for members, want := range map[string]interface{ Equal(crypto.PublicKey) bool }{
		ofRSA(base64.URLEncoding, ""):                          &r.PublicKey,
		ofRSA(base64.StdEncoding, `,"use":"sig"`):              &r.PublicKey,
		ofRSA(plain, `,"x5t":"0A:1B","x5t#S256":"","x5c":[]`):  &r.PublicKey,
		ofRSA(plain, `,"key_ops":["sign","verify"],"x5u":"%"`): &r.PublicKey,
		ofEC(point[2:33], append([]byte{0}, point[33:]...)):    &e.PublicKey,
		ofRSA(plain, `,"key_ops":["encrypt"]`):                 nil,
		ofRSA(plain, `,"key_ops":[]`):                          nil,
		ofRSA(plain, `,"key_ops":"verify"`):                    nil,
		ofRSA(plain, `,"use":"enc"`):                           nil,
		ofRSA(plain, `,"d":"c2VjcmV0"`):                        nil,
		ofEC(point[33:], point[1:33]):                          nil,
		ofEC(point, point):                                     nil,
		`"kty":"RSA","e":"AQAB","n":"!"`:                       nil,
	} {
		set, err := parse([]byte(`{"keys":[{"kid":"k",` + members + `}]}`))
		switch {
		case want != nil && (err != nil || !want.Equal(set.keys[0].Key) || set.keys[0].KeyID != "k"):
			t.Errorf("%s: %v", members, err)
		case want == nil && (err == nil || !strings.Contains(err.Error(), `key "k"`) || strings.Contains(err.Error(), "c2VjcmV0")):
			t.Errorf("%s: %v, want the name of the dropped key", members, err)
		}
	}
}

func TestOpenWhileTheProviderHangs(t *testing.T) {
	answer := make(chan struct{})
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		<-answer
		fmt.Fprint(w, keySet("a"))
	}))
	defer s.Close()
	k, err := Open(Options{URL: s.URL, Refresh: time.Hour, OutageWait: time.Millisecond, Logger: zap.NewNop()})
	close(answer)
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	for len(k.Find("a")) == 0 {
		time.Sleep(time.Millisecond)
	}
}

package jwks

import (
	"crypto/ed25519"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"go.uber.org/zap"
)

// keySet returns a key set with these ids, and entries that must be ignored.
func keySet(ids ...string) string {
	all := []string{`{"kty":"new kind","kid":"x"}`, `{"kty":"oct","kid":"secret","k":"AAAA"}`, `7`}
	for _, id := range ids {
		public, _, _ := ed25519.GenerateKey(nil)
		text, _ := json.Marshal(jose.JSONWebKey{Key: public, KeyID: id})
		all = append(all, string(text))
	}
	return `{"keys":[` + strings.Join(all, ",") + `]}`
}

func TestKeysFollowTheProvider(t *testing.T) {
	var answer atomic.Value
	answer.Store(keySet("a", "b"))
	fetches := make(chan struct{}, 1)
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		select {
		case fetches <- struct{}{}:
		default: // the server cannot close while a request is handled, so the handler must not block
		}
		if text := answer.Load().(string); text != "" {
			fmt.Fprint(w, text)
			return
		}
		w.WriteHeader(http.StatusInternalServerError)
	}))
	defer s.Close()
	o := Options{URL: s.URL, Refresh: 10 * time.Millisecond, Backoff: time.Millisecond, MaxBackoff: 2 * time.Millisecond, Logger: zap.NewNop()}
	if _, err := Open(o); err == nil {
		t.Fatal("the certificate of the provider is not checked")
	}
	o.Client = s.Client()
	k, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	if len(k.Find("")) != 2 || len(k.Find("a")) != 1 || len(k.Find("secret")) != 0 {
		t.Errorf("%d keys", len(k.Find("")))
	}
	answer.Store("") // the provider fails
	for range 5 {
		<-fetches
	}
	if len(k.Find("a")) != 1 {
		t.Error("a failed fetch has removed the keys")
	}
	answer.Store(keySet("c"))
	for len(k.Find("c")) == 0 {
		<-fetches
	}
	if len(k.Find("a")) != 0 {
		t.Error("a key that the provider has withdrawn is still valid")
	}
}

func TestOpenNeedsKeys(t *testing.T) {
	moved := httptest.NewServer(http.RedirectHandler("http://127.0.0.1:1/", http.StatusFound))
	defer moved.Close()
	file := func(text string) string {
		name := filepath.Join(t.TempDir(), "keys.json")
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return (&url.URL{Scheme: "file", Path: name}).String()
	}
	for at, ok := range map[string]bool{file(keySet("a")): true, file(keySet()): false, file("x"): false, "file:///nothing": false, moved.URL: false, "http://127.0.0.1:1/": false} {
		k, err := Open(Options{URL: at, Refresh: time.Hour, Logger: zap.NewNop()})
		if (err == nil) != ok {
			t.Errorf("%s: %v", at, err)
		}
		if err == nil {
			k.Close()
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(keySet("a"))
	f.Fuzz(func(t *testing.T, text string) { _, _ = parse([]byte(text)) })
}

// Kafka follows redirects too.
func TestRedirectWithinTheServer(t *testing.T) {
	mux := http.NewServeMux()
	mux.Handle("/old", http.RedirectHandler("/keys", http.StatusMovedPermanently))
	mux.HandleFunc("/keys", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}`))
	})
	provider := httptest.NewServer(mux)
	defer provider.Close()
	k, err := Open(Options{URL: provider.URL + "/old", Refresh: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	k.Close()
}

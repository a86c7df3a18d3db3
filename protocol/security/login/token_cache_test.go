package login

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/internal/neterr"
	"github.com/gregorbroker/gregor/protocol/security/sasl"
)

// A provider gives tokens that live for an hour, and then fails or hangs.
func TestTokenIsRenewedAndOutlivesAnOutage(t *testing.T) {
	rules := oauthScope(t, "", nil).renewalRules()
	for _, failAfter := range []time.Duration{0, 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			var requests atomic.Int32
			var down atomic.Bool
			c := &tokenCache{rules: rules, fetch: func(context.Context) (string, error) {
				if requests.Add(1); down.Load() {
					time.Sleep(failAfter)
					return "", errors.New("503")
				}
				return "h." + base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, `{"exp":%d}`, time.Now().Add(time.Hour).Unix())) + ".s", nil
			}}
			after := func(d time.Duration) (string, error) {
				time.Sleep(d)
				synctest.Wait()
				return c.get(t.Context())
			}
			var connections sync.WaitGroup
			for range 10 {
				connections.Go(func() { _, _ = c.get(t.Context()) })
			}
			connections.Wait()
			c.renewInBackground(zap.NewNop())
			first, _ := after(47 * time.Minute)
			if requests.Load() != 1 {
				t.Fatalf("%d requests for one token", requests.Load())
			}
			time.Sleep(5 * time.Minute)
			down.Store(true)
			second, _ := after(0)
			if second == first || requests.Load() != 2 {
				t.Fatalf("%d requests after 85 %% of the token's life", requests.Load())
			}
			time.Sleep(time.Until(expiryOf(second)) - time.Second)
			began := time.Now()
			if got, err := after(0); got != second || time.Since(began) > 0 {
				t.Errorf("in the outage: %v after %v", err, time.Since(began))
			}
			if n := requests.Load(); n < 10 || n > 100 {
				t.Errorf("%d requests in the outage", n)
			}
			if _, err := after(time.Second); err == nil {
				t.Error("an expired token is used")
			}
			down.Store(false)
			third, err := after(20 * time.Second)
			if err != nil {
				t.Fatalf("after the outage: %v", err)
			}
			time.Sleep(refusedAge)
			before := requests.Load()
			for range 10 {
				c.refused()
				synctest.Wait()
			}
			if got, _ := after(0); got == third || requests.Load() != before+1 {
				t.Errorf("%d requests after refusals", requests.Load()-before)
			}
			c.renewInBackground(nil)
			if time.Sleep(2 * time.Hour); requests.Load() != before+1 {
				t.Error("renewals continue after their end")
			}
		})
	}
}

// The quorum takes a refused connection for the end of the peer's process.
func TestProviderIsNotMistakenForThePeer(t *testing.T) {
	provider := httptest.NewServer(nil)
	provider.Close()
	login, err := oauthScope(t, "client.credentials.client.id=a token.endpoint.url="+provider.URL, nil).tokenClient(sasl.LoginModule{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := login.Start(t.Context(), ""); err == nil || neterr.Is(err, syscall.ECONNREFUSED) {
		t.Error(err)
	}
}

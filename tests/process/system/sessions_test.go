package system

import (
	"crypto/rand"
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// isOpen sends a request, and reports whether the node answers it or closes the connection.
func isOpen(s *rig.Session) bool {
	req := kmsg.NewPtrMetadataRequest()
	req.Version = 9
	_, err := s.Do(rig.Context(s.T), req)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		s.T.Fatal("the node neither answers nor closes the connection")
	}
	return err == nil
}

// TestClientsAuthenticateAgain: connections.max.reauth.ms limits a session (KIP-368). A client that
// authenticates again keeps its connection. Otherwise the first request after the end of the session
// closes the connection. The client cannot become another principal.
func TestClientsAuthenticateAgain(t *testing.T) {
	t.Parallel()
	p := newProvider(t)
	const listener = "listener.name.plaintext."
	place := node.Place{Format: append(slices.Clone(rig.LoginUsers), "--add-scram", "SCRAM-SHA-256=[name=carol,password=carol-secret]")}
	srv := rig.StartAt(t, place, rig.WithLogins(map[string]string{
		"sasl.enabled.mechanisms":                                   "SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
		listener + "scram-sha-256.connections.max.reauth.ms":        "2000",
		listener + "oauthbearer.connections.max.reauth.ms":          "2000",
		listener + "oauthbearer.sasl.jaas.config":                   rig.TokenModule + p.trust(t) + ";",
		listener + "oauthbearer.sasl.oauthbearer.jwks.endpoint.url": p.URL,
		"sasl.oauthbearer.expected.issuer":                          "https://id.example",
		"sasl.oauthbearer.expected.audience":                        "kafka",
		"sasl.oauthbearer.sub.claim.name":                           "user",
	}))
	for mechanism, as := range map[string]func(t *testing.T, user string) sasl.Client{
		sasl.ScramSHA256: func(_ *testing.T, user string) sasl.Client {
			return sasl.NewScramClient(sasl.ScramSHA256, user, user+"-secret", false, rand.Reader)
		},
		sasl.OAuthBearer: func(t *testing.T, user string) sasl.Client {
			return sasl.NewOAuthBearerClient(p.token(t, map[string]any{"user": user}))
		},
	} {
		t.Run(mechanism, func(t *testing.T) {
			t.Parallel()
			logIn := func(s *rig.Session, user string) time.Duration {
				t.Helper()
				life, err := s.LogIn(mechanism, as(t, user))
				if err != nil || life <= 0 || life > 2*time.Second {
					t.Fatalf("%s: a session of %v, %v", user, life, err)
				}
				return life
			}
			changed := rig.OpenSession(t, srv.Addr())
			logIn(changed, "bob")
			if _, err := changed.LogIn(mechanism, as(t, "carol")); !errors.Is(err, kerr.SaslAuthenticationFailed) {
				t.Errorf("bob becomes carol: %v", err)
			}
			if isOpen(changed) {
				t.Error("the connection is open after a failed authentication")
			}
			for { // until the machine is fast enough to send the last request within the second session
				silent, active := rig.OpenSession(t, srv.Addr()), rig.OpenSession(t, srv.Addr())
				life := max(logIn(silent, "bob"), logIn(active, "bob"))
				end := time.Now().Add(life) // both sessions end before this time
				time.Sleep(life / 2)
				second := time.Now()
				secondEnd := second.Add(logIn(active, "bob"))
				time.Sleep(time.Until(end))
				if isOpen(silent) {
					t.Error("a client that has not authenticated again is still connected")
				}
				if open := isOpen(active); open || time.Now().Before(secondEnd) {
					if !open {
						t.Error("a client that has authenticated again is disconnected")
					}
					return
				}
			}
		})
	}
}

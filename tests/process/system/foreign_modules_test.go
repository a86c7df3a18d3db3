package system

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/gregorbroker/gregor/tests/rig"
)

// A node starts with login modules that gregor cannot run, unless such a module decides who may log in. Their
// options give no client a login.
func TestForeignLoginModules(t *testing.T) {
	t.Parallel()
	const prefix, thirdParty = "listener.name.plaintext.", "io.example.Module required "
	p := newProvider(t)
	srv := p.startNode(t, map[string]string{
		"sasl.enabled.mechanisms":                 "PLAIN,SCRAM-SHA-512,OAUTHBEARER",
		"sasl.oauthbearer.sub.claim.name":         "user",
		prefix + "plain.sasl.jaas.config":         `com.sun.security.auth.module.UnixLoginModule required user_alice="alice-secret";`,
		prefix + "scram-sha-512.sasl.jaas.config": thirdParty + ";",
		prefix + "oauthbearer.sasl.jaas.config":   thirdParty + p.trust(t) + ";", // Kafka reads these options from any module
	})
	if err := rig.Ping(t, srv, rig.PlainUser("alice", "alice-secret")); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("a user in the options of the JDK's module: %v", err)
	}
	if err := errors.Join(rig.Ping(t, srv, rig.Scram512("admin", "scram-secret")), rig.Ping(t, srv, oauth.Auth{Token: p.token(t, nil)}.AsMechanism())); err != nil {
		t.Error(err)
	}
	for _, mechanism := range []string{"plain", "scram-sha-512", "oauthbearer"} {
		rig.LoggedOnce(t, srv, prefix+mechanism+".sasl.jaas.config")
	}
	rig.Stop(t, srv)
	for _, refused := range []string{"plain.sasl.jaas.config=" + thirdParty + ";", "scram-sha-512.sasl.jaas.config=com.sun.security.auth.module.JndiLoginModule required;"} {
		key, _, _ := strings.Cut(prefix+refused, "=")
		if err := srv.Start(prefix+refused, "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512"); err == nil || !strings.Contains(err.Error(), key+": gregor loads no Java classes") {
			t.Fatalf("%s: %v", refused, err)
		}
	}
}

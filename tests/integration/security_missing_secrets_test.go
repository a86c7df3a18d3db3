package integration

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

func TestPasswordWithoutItsProviderIsRejected(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const login = "listener.name.plaintext.plain.sasl.jaas.config=" + rig.PlainModule + `user_eve="${env:X}";`
		if out := rig.Launch(t, "server", rig.Configuration(t, login)).AwaitExit(1); !strings.Contains(out, "has no provider") {
			t.Errorf("the start: %s", out)
		}
		srv := rig.StartAt(t, node.Place{Format: rig.LoginUsers}, rig.WithLogins(nil))
		admin := kadm.NewClient(rig.Client(t, srv, kgo.SASL(rig.PlainUser("admin", "admin-secret"))))
		if err := rig.SetBrokerConfigs(t, admin, login); !errors.Is(err, kerr.InvalidRequest) {
			t.Errorf("as a dynamic value: %v", err)
		}
	})
}

// A node starts if a provider has no value for a secret. Kafka then accepts the placeholder as the secret; gregor accepts nothing.
func TestProviderHasNoValueForSecrets(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const absent, controller = "${env:GREGOR_TEST_ABSENT}", "listener.name.controller."
		srv := rig.StartAt(t, node.Place{Format: rig.LoginUsers}, rig.WithLogins(map[string]string{
			"config.providers": "env", "config.providers.env.class": rig.EnvProvider, "connection.failed.authentication.delay.ms": "0",
			"delegation.token.secret.key":                    "a" + absent,
			"listener.name.plaintext.plain.sasl.jaas.config": rig.PlainModule + `user_alice="alice-secret" user_eve="a` + absent + `";`,
			controller + "sasl.enabled.mechanisms":           "PLAIN,SCRAM-SHA-512",
			controller + "scram-sha-512.sasl.jaas.config":    rig.ScramModule + `username="node" password="` + absent + `";`,
		}))
		for _, password := range []string{"a" + absent, "a"} {
			if err := rig.Ping(t, srv, rig.PlainUser("eve", password)); !errors.Is(err, kerr.SaslAuthenticationFailed) {
				t.Errorf("the password %s: %v", password, err)
			}
		}
		if err := rig.PingController(t, srv, rig.Scram512("node", absent)); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("the node's own user: %v", err)
		}
		alice := rig.Client(t, srv, kgo.SASL(rig.PlainUser("alice", "alice-secret")))
		if r, err := kmsg.NewPtrCreateDelegationTokenRequest().RequestWith(rig.Context(t), alice); err != nil || r.ErrorCode != kerr.DelegationTokenAuthDisabled.Code {
			t.Errorf("alice creates a token: %+v, %v", r, err)
		}
		rig.LoggedOnce(t, srv, "delegation tokens are off")
		rig.LoggedOnce(t, srv, "plaintext.plain.sasl.jaas.config: "+absent)
		if out := srv.Output(); strings.Contains(out, "missing-value-") || strings.Contains(out, "alice-secret") {
			t.Error("the log has a password")
		}
	})
}

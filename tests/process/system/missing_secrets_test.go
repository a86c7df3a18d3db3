package system

import (
	"errors"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// A password in the dynamic configuration has a value when it is set, but none after a restart.
func TestProviderLosesADynamicPassword(t *testing.T) {
	const variable = "GREGOR_TEST_PASSWORD"
	t.Setenv(variable, "eve-secret")
	srv := rig.StartAt(t, node.Place{Format: rig.LoginUsers}, rig.WithLogins(map[string]string{"config.providers": "env", "config.providers.env.class": rig.EnvProvider}))
	adm := kadm.NewClient(rig.Client(t, srv, kgo.SASL(rig.Scram256("bob", "bob-secret"))))
	err := rig.SetBrokerConfigs(t, adm, "listener.name.plaintext.plain.sasl.jaas.config="+rig.PlainModule+`user_carol="carol-secret" user_eve="${env:`+variable+`}";`)
	if err = errors.Join(err, os.Unsetenv(variable)); err != nil {
		t.Fatal(err)
	}
	rig.Restart(t, srv)
	if err := rig.Ping(t, srv, rig.PlainUser("carol", "carol-secret")); err != nil {
		t.Error(err)
	}
	if err := rig.Ping(t, srv, rig.PlainUser("eve", "${env:"+variable+"}")); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("the placeholder as the password: %v", err)
	}
}

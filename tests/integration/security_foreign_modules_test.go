package integration

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// A controller accepts the user with which it logs in to other controllers, but not that of a foreign login module.
func TestUserOfAForeignModuleCannotLogIn(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const prefix = "listener.name.controller."
		srv := rig.StartAt(t, node.Place{Roles: "controller"}, rig.WithLogins(map[string]string{
			"sasl.mechanism.controller.protocol": "SCRAM-SHA-512", prefix + "sasl.enabled.mechanisms": "SCRAM-SHA-512",
			prefix + "scram-sha-512.sasl.jaas.config": `io.example.Module required username="node" password="name-of-a-secret";`}))
		if err := rig.PingController(t, srv, rig.Scram512("node", "name-of-a-secret")); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Error(err)
		}
	})
}

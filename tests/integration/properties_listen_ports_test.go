package integration

import (
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
)

// Testcontainers for .NET ends the advertised listeners with a comma.
func TestListsMayEndWithAComma(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0,", "advertised.listeners=PLAINTEXT://127.0.0.1:0, ",
			"controller.listener.names=CONTROLLER,", "controller.quorum.bootstrap.servers=127.0.0.1:1,", "log.cleanup.policy=delete,")
		if _, err := b.fetch(); err != nil {
			t.Error(err)
		}
	})
}

package integration

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// As Kafka does, a node starts if a listener has only unknown mechanisms. No client can use this listener.
func TestListenerWithOnlyUnknownMechanisms(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartAt(t, node.Place{Format: rig.LoginUsers}, rig.WithLogins(map[string]string{"sasl.enabled.mechanisms": "plain", "sasl.mechanism.inter.broker.protocol": "plain"}))
		for _, m := range []sasl.Mechanism{rig.PlainUser("alice", "alice-secret"), rig.Scram256("bob", "bob-secret")} {
			if err := rig.Ping(t, srv, m); !errors.Is(err, kerr.UnsupportedSaslMechanism) {
				t.Errorf("%s: %v", m.Name(), err)
			}
		}
		rig.RefusedBeforeLogin(t, srv)
		rig.LoggedOnce(t, srv, "it has no known SASL mechanism")
		rig.LoggedOnce(t, srv, "cannot log in to other nodes")
	})
}

// A dynamic change must not take all mechanisms from a listener. A listener that had none prevents no other change.
func TestChangeToUnknownMechanisms(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		srv := rig.StartAt(t, node.Place{Format: rig.LoginUsers}, rig.WithLogins(map[string]string{"listener.name.controller.sasl.enabled.mechanisms": "DIGEST-MD5"}))
		adm := kadm.NewClient(rig.Client(t, srv, kgo.SASL(rig.Scram256("bob", "bob-secret"))))
		if err := rig.SetBrokerConfigs(t, adm, "log.retention.ms=1000000"); err != nil {
			t.Error(err)
		}
		rig.LoggedOnce(t, srv, "it has no known SASL mechanism")
		const protocols = "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT,EXTRA:SASL_PLAINTEXT"
		add := "listeners=PLAINTEXT://" + srv.Addr() + ",CONTROLLER://" + srv.Controller() + ",EXTRA://127.0.0.1:0"
		const mechanisms = "listener.name.extra.sasl.enabled.mechanisms="
		if err := rig.SetBrokerConfigs(t, adm, add, protocols, mechanisms+"scram"); !errors.Is(err, kerr.InvalidRequest) {
			t.Errorf("a new listener without mechanisms: %v", err)
		}
		if err := rig.SetBrokerConfigs(t, adm, add, protocols, mechanisms+"SCRAM-SHA-256"); err != nil {
			t.Fatal(err)
		}
		if err := rig.SetBrokerConfigs(t, adm, mechanisms+"scram"); !errors.Is(err, kerr.InvalidRequest) {
			t.Errorf("a listener loses its mechanisms: %v", err)
		}
	})
}

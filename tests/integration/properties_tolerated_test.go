package integration

import (
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
)

// Apache Kafka 4.3.1 starts with each of these mistakes, and its other listeners and mechanisms work. gregor
// starts too, and names each mistake in a warning.
func TestMistakesThatKafkaTolerates(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t,
			"listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0,TLS://127.0.0.1:0,LOGIN://127.0.0.1:0",
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,TLS:SSL,LOGIN:SASL_PLAINTEXT,",
			"ssl.truststore.location=../../protocol/security/tlsconfig/testdata/stores/ca.p12",
			"sasl.enabled.mechanisms=PLAIN,scram-sha-256",
			"listener.name.login.plain.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required user_a=x;",
			"config.providers=env", "config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider",
			"broker.rack=${env:GREGOR_TEST_ABSENT}")
		for _, want := range []string{"no client can connect: ssl.keystore.location is not set", "has no trusted certificate",
			"A SASL mechanism is unknown", "No client can log in with PLAIN", "the placeholder is not replaced"} {
			if !strings.Contains(b.Stdout.String(), want) {
				t.Errorf("no warning %q in\n%s", want, b.Stdout.String())
			}
		}
		if err := b.Create("t", 1, 1); err != nil {
			t.Error(err)
		}
	})
}

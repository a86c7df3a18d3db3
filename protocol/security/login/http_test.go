package login

import "testing"

func TestUserNameIsThatOfAPassword(t *testing.T) {
	const module = `org.apache.kafka.common.security.scram.ScramLoginModule required username="mirror" password="secret";`
	for protocol, want := range map[string]string{"SASL_SSL": "mirror", "SSL": ""} {
		props := map[string]string{"security.protocol": protocol, "sasl.mechanism": "SCRAM-SHA-512", "sasl.jaas.config": module}
		if got := UserName(props); got != want {
			t.Errorf("%s: %q, want %q", protocol, got, want)
		}
	}
}

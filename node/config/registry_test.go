package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/configs/properties"
)

func TestRegistryIsNoMoreOpenThanTheBroker(t *testing.T) {
	const protocols = "listener.security.protocol.map=C:PLAINTEXT,A:PLAINTEXT,"
	for settings, want := range map[string]string{
		protocols + "B:PLAINTEXT":                                         "B [other machines",
		protocols + "B:PLAINTEXT gregor.require.authentication=true":      "gregor.require.authentication: other machines",
		protocols + "B:PLAINTEXT gregor.registry.listener=localhost:9092": "is also the port of",
		protocols + "B:SASL_SSL inter.broker.listener.name=B":             "B [the clients",
		protocols + "B:SASL_SSL gregor.registry.listener=https://:8081":   "B []",
		protocols + "B:SASL_SSL gregor.registry.broker.listener.name=a":   "A [other machines",
		protocols + "B:SASL_SSL gregor.registry.broker.listener.name=C":   "has no listener C",
		protocols + "B:SSL ssl.client.auth=required":                      "write https://:8081",
	} {
		props := map[string]string{"node.id": "1", "process.roles": "broker", "listeners": "A://localhost:9092,B://localhost:9094", "inter.broker.listener.name": "A",
			"controller.listener.names": "C", "controller.quorum.bootstrap.servers": "localhost:9093", "gregor.registry.listener": ":8081"}
		if err := properties.Override(props, strings.Fields(settings)); err != nil {
			t.Fatal(err)
		}
		n, err := Load(props)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(n.Registry.Listener.Name, " ", n.RegistryWarnings())
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", settings, got, want)
		}
	}
}

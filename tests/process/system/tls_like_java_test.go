package system

import (
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
)

// A listener without a trust store uses the one in Java's options. The name NONE means an empty store.
func TestTrustStoreInKafkaOpts(t *testing.T) {
	t.Parallel()
	ca, id := rig.NewCA(t)
	_, stranger := rig.NewCA(t)
	props, err := id.Properties(t.TempDir(), "JKS")
	if err != nil {
		t.Fatal(err)
	}
	file := props["ssl.truststore.location"]
	delete(props, "ssl.truststore.location")
	listeners := map[string]map[string]string{"MUTUAL": {"ssl.client.auth": "required"}, "OPEN": nil}
	for _, store := range []string{file, "NONE"} {
		srv := rig.StartTLSListeners(t, "-Djavax.net.ssl.trustStore="+store, props, listeners)
		if _, err := srv.Request("OPEN", ca.Client()); err != nil {
			t.Errorf("%s: a client without a certificate: %v", store, err)
		}
		if _, err := srv.Request("MUTUAL", rig.AlwaysSend(id)); (err == nil) != (store == file) {
			t.Errorf("%s: a client of the authority: %v", store, err)
		}
		if _, err := srv.Request("MUTUAL", rig.AlwaysSend(stranger)); err == nil {
			t.Errorf("%s: a client of another authority was accepted", store)
		}
		if store == "NONE" {
			rig.CheckOneWarning(t, srv.Server, "MUTUAL", "no certificate is trusted: set ssl.truststore.location")
		}
	}
}

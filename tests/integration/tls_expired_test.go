package integration

import (
	"crypto/x509"
	"maps"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/security/tlsconfig"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/certs"
)

// A certificate for the connections between brokers that has expired can be replaced without a restart.
func TestExpiredCertificateIsReplaced(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		ca, err := certs.NewCA("ca")
		if err != nil {
			t.Fatal(err)
		}
		valuesWith := func(end time.Time) *configs.Values {
			id, err := ca.Issue("node", func(c *x509.Certificate) { c.NotAfter = end })
			if err != nil {
				t.Fatal(err)
			}
			props, err := id.Properties(t.TempDir(), "PKCS12")
			if err != nil {
				t.Fatal(err)
			}
			maps.Copy(props, map[string]string{"node.id": "1", "process.roles": "broker", "controller.listener.names": "CONTROLLER", "controller.quorum.bootstrap.servers": "h:1"})
			v, err := configs.Resolve(props)
			if err != nil {
				t.Fatal(err)
			}
			return v
		}
		l, err := tlsconfig.Load(valuesWith(time.Now().Add(-time.Minute)), tlsconfig.Options{Name: "PLAINTEXT"})
		if err != nil {
			t.Fatal(err)
		}
		l.InterBroker = true // only now, because Load refuses an expired certificate of this listener
		end := time.Now().Add(time.Hour)
		if changed, err := l.Reload(valuesWith(end)); !changed || err != nil || l.Expires().Before(end.Add(-time.Minute)) {
			t.Errorf("changed: %v, %v; the certificate expires at %v", changed, err, l.Expires())
		}
	})
}

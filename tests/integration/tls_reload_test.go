package integration

import (
	"crypto/x509"
	"maps"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// A new certificate may be for other names if the configuration allows it. The node finds it without a
// signal, because it checks the files every 10 s.
func TestCertificateOfAnotherName(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		ca, id := rig.NewCA(t)
		dir := t.TempDir()
		props, err := id.Properties(dir, "PKCS12")
		if err != nil {
			t.Fatal(err)
		}
		maps.Copy(props, map[string]string{"listener.security.protocol.map": "PLAINTEXT:SSL,CONTROLLER:PLAINTEXT",
			"ssl.allow.dn.changes": "true", "ssl.allow.san.changes": "true"})
		srv := rig.StartAt(t, node.Place{TLS: id.Client()}, props)
		next := rig.IssueCertificate(t, ca, "another", func(c *x509.Certificate) { c.IPAddresses = nil })
		if _, err := next.Properties(dir, "PKCS12"); err != nil {
			t.Fatal(err)
		}
		rig.Until(t, "the new certificate", func() bool { return rig.ServedCertificate(t, srv, id).Equal(next.Cert) })
	})
}

package integration

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/certs"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

func expire(c *x509.Certificate) { c.NotBefore, c.NotAfter = time.Unix(0, 0), time.Unix(1, 0) }

func caUntil(t *testing.T, name string, parent *certs.CA, end time.Time) *certs.CA {
	t.Helper()
	ca, err := certs.NewCAUntil(name, parent, end)
	if err != nil {
		t.Fatal(err)
	}
	return ca
}

// trusting returns the properties of a listener that trusts the given certificates.
func trusting(clientAuth string, trusted ...*x509.Certificate) map[string]string {
	var text []byte
	for _, c := range trusted {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return map[string]string{"ssl.client.auth": clientAuth, "ssl.truststore.type": "PEM", "ssl.truststore.certificates": strings.ReplaceAll(string(text), "\n", `\n`)}
}

// The dates of a trust anchor do not matter, as in Java. All other checks of a client's certificate remain.
func TestExpiredTrustAnchors(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		past := time.Unix(1, 0)
		root, pinned := caUntil(t, "root", nil, past), rig.IssueCertificate(t, nil, "pinned", expire)
		props, err := rig.IssueCertificate(t, root, "node", nil).Properties(t.TempDir(), "JKS")
		if err != nil {
			t.Fatal(err)
		}
		delete(props, "ssl.truststore.location")
		listeners := map[string]map[string]string{"REQUIRED": trusting("required", root.Cert, pinned.Cert), "REQUESTED": trusting("requested", root.Cert, pinned.Cert)}
		srv := rig.StartTLSListeners(t, "", props, listeners)
		for name, c := range map[string]struct {
			id    *certs.Identity
			works bool
		}{
			"expired root":                           {rig.IssueCertificate(t, root, "a", nil), true},
			"valid intermediate":                     {rig.IssueCertificate(t, caUntil(t, "valid", root, time.Time{}), "a", nil), true},
			"expired, self-signed, trusted":          {pinned, true},
			"expired, self-signed, not trusted":      {rig.IssueCertificate(t, nil, "pinned", expire), false},
			"expired leaf":                           {rig.IssueCertificate(t, root, "a", expire), false},
			"expired leaf with the name of the root": {rig.IssueCertificate(t, root, "a", func(c *x509.Certificate) { expire(c); c.RawSubject = root.Cert.RawSubject }), false},
			"expired intermediate":                   {rig.IssueCertificate(t, caUntil(t, "expired", root, past), "a", nil), false},
			"another root with the same name":        {rig.IssueCertificate(t, caUntil(t, "root", nil, past), "a", nil), false},
			"only for servers":                       {rig.IssueCertificate(t, root, "a", func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} }), false},
			"SHA-1":                                  {rig.IssueCertificate(t, root, "a", func(c *x509.Certificate) { c.SignatureAlgorithm = x509.ECDSAWithSHA1 }), false},
		} {
			for listener := range listeners {
				for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
					config := rig.AlwaysSend(c.id)
					config.MaxVersion = version
					if _, err := srv.Request(listener, config); (err == nil) != c.works {
						t.Errorf("%s, %s, %s: %v", name, listener, tls.VersionName(version), err)
					}
				}
			}
		}
		rig.CheckOneWarning(t, srv.Server, "REQUIRED", "expired certificates are still trusted, as in Java: replace or remove CN=root and 1 more")
	})
}

// A broker connects to a controller, although the authority of both has expired.
func TestNodesWithExpiredAuthority(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		id := rig.IssueCertificate(t, caUntil(t, "root", nil, time.Unix(1, 0)), "node", nil)
		props := rig.Secured(t, id, "JKS", map[string]string{"ssl.client.auth": "required"})
		controller := rig.StartAt(t, node.Place{ID: 100, Roles: "controller", TLS: rig.AlwaysSend(id)}, props)
		rig.StartAt(t, node.Place{ID: 1, Roles: "broker", Controller: controller, TLS: rig.AlwaysSend(id)}, props)
	})
}

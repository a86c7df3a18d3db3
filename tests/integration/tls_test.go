package integration

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/certs"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// pings opens a TLS connection and sends a request.
func pings(t *testing.T, srv *node.Server, c *tls.Config) error {
	t.Helper()
	return rig.Client(t, srv, loopback.WithTLS(c), kgo.RetryTimeout(time.Millisecond), kgo.RequestRetries(0)).Ping(rig.Context(t))
}

// A node reads each type of key store. A client without a certificate is refused only if the node
// requires client certificates. A client with a bad certificate is always refused.
func TestTLSWithEveryStoreAndClientAuth(t *testing.T) {
	t.Parallel()
	for i, kind := range certs.Kinds {
		auth := []string{"required", "requested", "none", "required"}[i]
		t.Run(kind+" "+auth, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				ca, id := rig.NewCA(t)
				stranger, _ := rig.NewCA(t)
				expired := rig.IssueCertificate(t, ca, "old", func(c *x509.Certificate) { c.NotBefore, c.NotAfter = time.Unix(0, 0), time.Unix(1, 0) })
				srv := rig.StartAt(t, node.Place{TLS: id.Client()}, rig.Secured(t, id, kind, map[string]string{"ssl.client.auth": auth}))
				if err := pings(t, srv, rig.IssueCertificate(t, ca, "alice", nil).Client()); err != nil {
					t.Errorf("a client with a certificate: %v", err)
				}
				if err := pings(t, srv, ca.Client()); (err == nil) != (auth != "required") {
					t.Errorf("a client without a certificate: %v", err)
				}
				if err := pings(t, srv, expired.Client()); (err == nil) != (auth == "none") {
					t.Errorf("a client with an expired certificate: %v", err)
				}
				if err := pings(t, srv, stranger.Client()); err == nil {
					t.Error("a client accepted a server whose CA it does not know")
				}
			})
		})
	}
}

func TestCertificateForAnotherHostGetsAWarning(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		ca, _ := rig.NewCA(t)
		id := rig.IssueCertificate(t, ca, "node", func(c *x509.Certificate) { c.DNSNames, c.IPAddresses = []string{"other"}, nil })
		toOther := id.Client()
		toOther.ServerName = "other"
		props := rig.Secured(t, id, "PEM", map[string]string{"listener.security.protocol.map": "PLAINTEXT:SSL,CONTROLLER:PLAINTEXT"})
		rig.AwaitLine(t, rig.StartAt(t, node.Place{TLS: toOther}, props), "WARN.*listener PLAINTEXT: clients and other nodes will refuse the certificate")
	})
}

func TestTLSVersions(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		_, id := rig.NewCA(t)
		srv := rig.StartAt(t, node.Place{TLS: id.Client()}, rig.Secured(t, id, "PEM", map[string]string{"ssl.enabled.protocols": "TLSv1.2",
			"ssl.cipher.suites": "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,TLS_DHE_RSA_WITH_AES_256_GCM_SHA384"}))
		for version, works := range map[uint16]bool{tls.VersionTLS11: false, tls.VersionTLS12: true, tls.VersionTLS13: false} {
			c := id.Client()
			c.MinVersion, c.MaxVersion = version, version
			nc, err := loopback.DialTLS(srv.Addr(), c)
			if (err == nil) != works {
				t.Errorf("%s: %v", tls.VersionName(version), err)
			}
			if err == nil {
				if got := nc.ConnectionState().CipherSuite; got != tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384 {
					t.Errorf("cipher suite %s", tls.CipherSuiteName(got))
				}
				nc.Close()
			}
		}
	})
}

// A broker does not connect to a controller whose certificate is for another host. If
// ssl.endpoint.identification.algorithm is empty, the broker does not check the host.
func TestHostNameOfTheControllerIsChecked(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		ca, id := rig.NewCA(t)
		elsewhere := rig.IssueCertificate(t, ca, "elsewhere", func(c *x509.Certificate) { c.DNSNames, c.IPAddresses = []string{"elsewhere"}, nil })
		there := elsewhere.Client()
		there.ServerName = "elsewhere"
		controller := rig.StartAt(t, node.Place{ID: 100, Roles: "controller", TLS: there}, rig.Secured(t, elsewhere, "JKS", nil))
		place := node.Place{ID: 1, Roles: "broker", Controller: controller, TLS: id.Client()}
		broker := rig.NewNode(t, place, rig.Secured(t, id, "JKS", nil))
		started := make(chan error, 1)
		go func() { started <- broker.Start() }()
		rig.Until(t, "the reason in the log", func() bool { return strings.Contains(broker.Output(), "cannot validate certificate for 127.0.0.1") })
		if err := broker.Kill(); err != nil {
			t.Fatal(err)
		}
		if err := <-started; err == nil {
			t.Errorf("the broker has started, and said:\n%s", broker.Output())
		}
		rig.StartAt(t, place, rig.Secured(t, id, "JKS", map[string]string{"ssl.endpoint.identification.algorithm": ""}))
	})
}

// With ssl.principal.mapping.rules, a node derives the principal's name from the subject of the client
// certificate. The audit log has the logins with this name, and the clients without a certificate.
func TestPrincipalOfACertificate(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		ca, id := rig.NewCA(t)
		file := filepath.Join(t.TempDir(), "audit.log")
		srv := rig.StartAt(t, node.Place{TLS: id.Client()}, rig.Secured(t, id, "PKCS12", map[string]string{
			"ssl.client.auth": "required", "ssl.principal.mapping.rules": "RULE:^CN=([a-z]+),O=gregor$/$1/U,DEFAULT",
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:NODE",
			"gregor.audit.log.file": file,
		}))
		adm := kadm.NewClient(rig.Client(t, srv, loopback.WithTLS(id.Client())))
		if _, err := adm.CreateTopic(rig.Context(t), 1, 1, nil, "t"); err != nil {
			t.Error(err)
		}
		if err := pings(t, srv, ca.Client()); err == nil {
			t.Error("a client without a certificate was accepted")
		}
		for _, want := range []string{
			`"event":"login","principal":"User:NODE","host":"127.0.0.1","listener":"PLAINTEXT","mechanism":"SSL"`,
			`"event":"failed login","host":"127.0.0.1","listener":"PLAINTEXT","mechanism":"SSL","error":"`,
		} {
			rig.Until(t, want+" in the audit log", func() bool {
				log, err := os.ReadFile(file)
				return err == nil && strings.Contains(string(log), want)
			})
		}
	})
}

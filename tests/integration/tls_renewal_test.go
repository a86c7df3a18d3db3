package integration

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/certs"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// mountedStores is a folder with PEM stores, in the layout of a Secret of Kubernetes: the files are links into
// ..data, which is a link to the present version.
type mountedStores struct {
	t   *testing.T
	dir string
}

func (m mountedStores) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func mountStores(t *testing.T, id *certs.Identity) mountedStores {
	m := mountedStores{t, t.TempDir()}
	m.swap(id, id, id.CA)
	for _, name := range []string{"keys.pem", "trust.pem"} {
		m.must(os.Symlink(filepath.Join("..data", name), filepath.Join(m.dir, name)))
	}
	return m
}

// swap publishes a new version, with the private key of one identity and the certificate of another or the same.
func (m mountedStores) swap(key, certificate *certs.Identity, trusted ...*certs.CA) {
	m.t.Helper()
	block := func(kind string, der []byte) []byte { return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}) }
	der, err := x509.MarshalPKCS8PrivateKey(key.Key)
	m.must(err)
	version, err := os.MkdirTemp(m.dir, "..version")
	m.must(err)
	var trust []byte
	for _, ca := range trusted {
		trust = append(trust, block("CERTIFICATE", ca.Cert.Raw)...)
	}
	m.must(os.WriteFile(filepath.Join(version, "keys.pem"), append(block("PRIVATE KEY", der), block("CERTIFICATE", certificate.Cert.Raw)...), 0o600))
	m.must(os.WriteFile(filepath.Join(version, "trust.pem"), trust, 0o600))
	m.must(os.Symlink(version, filepath.Join(m.dir, "..new")))
	m.must(os.Rename(filepath.Join(m.dir, "..new"), filepath.Join(m.dir, "..data")))
}

func (m mountedStores) properties() map[string]string {
	return map[string]string{"ssl.keystore.type": "PEM", "ssl.keystore.location": filepath.Join(m.dir, "keys.pem"),
		"ssl.truststore.type": "PEM", "ssl.truststore.location": filepath.Join(m.dir, "trust.pem"),
		"listener.security.protocol.map": "PLAINTEXT:SSL,CONTROLLER:SSL", "gregor.http.listener": "127.0.0.1:0"}
}

// anyServer accepts every certificate, so that a test can see which one a node has.
func anyServer() *tls.Config { return &tls.Config{InsecureSkipVerify: true} }

// serves reports whether both listeners of a node have the certificate of id.
func serves(t *testing.T, srv *node.Server, id *certs.Identity) bool {
	t.Helper()
	for _, address := range []string{srv.Addr(), srv.Controller()} {
		c, err := loopback.DialTLS(address, anyServer())
		if err != nil {
			t.Fatal(err)
		}
		c.Close()
		if !c.ConnectionState().PeerCertificates[0].Equal(id.Cert) {
			return false
		}
	}
	return true
}

func otherCA(t *testing.T, name string) (*certs.CA, *certs.Identity) {
	t.Helper()
	ca, err := certs.NewCA(name)
	if err != nil {
		t.Fatal(err)
	}
	return ca, rig.IssueCertificate(t, ca, "node", nil)
}

// alterBroker sets keys of a node, and returns the error of the request or of its only resource.
func alterBroker(t *testing.T, srv *node.Server, id int32, values map[string]string) error {
	var changes []kadm.AlterConfig
	for key, value := range values {
		changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: key, Value: &value})
	}
	answers, err := kadm.NewClient(rig.Client(t, srv, loopback.WithTLS(anyServer()))).AlterBrokerConfigs(rig.Context(t), changes, id)
	if err == nil && answers[0].Err != nil {
		err = fmt.Errorf("%w: %s", answers[0].Err, answers[0].ErrMessage)
	}
	return err
}

// A node refuses each state of its stores in which nodes could not connect, works meanwhile, and accepts the
// complete renewal.
func TestRenewalsInEveryOrder(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		a, first := otherCA(t, "a")
		b, ofB := otherCA(t, "b")
		c, ofC := otherCA(t, "c")
		d, ofD := otherCA(t, "d")
		second := rig.IssueCertificate(t, a, "node", nil)
		expired := rig.IssueCertificate(t, a, "node", func(c *x509.Certificate) { c.NotBefore, c.NotAfter = time.Unix(0, 0), time.Unix(1, 0) })
		stores := mountStores(t, first)
		srv, inUse := rig.StartAt(t, node.Place{TLS: anyServer()}, stores.properties()), first
		rig.Until(t, "the start", func() bool { return strings.Contains(srv.Output(), "Kafka Server started") })
		for i, step := range []struct {
			name             string
			key, certificate *certs.Identity
			trusted          []*certs.CA
			refusal          string
		}{
			{"an unknown authority", ofB, ofB, []*certs.CA{a}, "unknown authority"},
			{"an expired certificate", expired, expired, []*certs.CA{a}, "is valid only from"},
			{"the key first", second, first, []*certs.CA{a}, "no certificate belongs to the private key"},
			{"then its certificate", second, second, []*certs.CA{a}, ""},
			{"the key store first", ofB, ofB, []*certs.CA{a}, "unknown authority"},
			{"then the trust store", ofB, ofB, []*certs.CA{a, b}, ""},
			{"the trust store first", ofB, ofB, []*certs.CA{c}, "unknown authority"},
			{"then the key store", ofC, ofC, []*certs.CA{c}, ""},
			{"both at once", ofD, ofD, []*certs.CA{d}, ""},
		} {
			before := len(srv.Output())
			stores.swap(step.key, step.certificate, step.trusted...)
			rig.HangUp(t, srv)
			line := step.refusal
			if line == "" {
				line, inUse = "New certificates are in use", step.certificate
			}
			rig.Until(t, step.name+": a line of each listener", func() bool { return strings.Count(srv.Output()[before:], line) >= 2 })
			if !serves(t, srv, inUse) {
				t.Fatalf("%s: another certificate is in use", step.name)
			}
			if refused := strings.Contains(rig.Metrics(t, srv), `gregor_tls_certificate_refused{listener="PLAINTEXT"} 1`); refused != (step.refusal != "") {
				t.Errorf("%s: refused in /metrics: %v", step.name, refused)
			}
			if err := alterBroker(t, srv, 1, map[string]string{"log.retention.ms": fmt.Sprint(1_000_000 + i)}); err != nil {
				t.Errorf("%s: another key cannot be changed: %v", step.name, err)
			}
		}
		rig.Until(t, "a warning about the other nodes", func() bool { return strings.Contains(srv.Output(), "replace the stores of all nodes now") })
		stores.swap(first, first, d)
		if code, err := srv.Term(time.Minute); code != 0 || err != nil {
			t.Fatalf("exit code %d, %v", code, err)
		}
		if err := srv.Start(); err == nil || !strings.Contains(err.Error(), "before it was ready") {
			t.Errorf("a start with a certificate of an unknown authority: %v", err)
		}
	})
}

// A broker has got the stores of a new authority with AlterConfigs. After a restart it needs them to reach its
// controller, whether their records are in the metadata log or in a snapshot.
func TestDynamicStoresAfterARestart(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		a, old := otherCA(t, "a")
		b, renewed := otherCA(t, "b")
		ofController, static, dynamic := mountStores(t, old), mountStores(t, old), mountStores(t, renewed)
		ofController.swap(old, old, a, b)
		dynamic.swap(renewed, renewed, a, b)
		controller := rig.StartAt(t, node.Place{ID: 100, Roles: "controller", TLS: anyServer()}, ofController.properties())
		broker := rig.StartAt(t, node.Place{ID: 1, Roles: "broker", Controller: controller, TLS: anyServer()}, static.properties())
		changes := map[string]string{}
		for _, key := range []string{"ssl.keystore.location", "ssl.truststore.location"} {
			maps.Copy(changes, map[string]string{"listener.name.plaintext." + key: dynamic.properties()[key], "listener.name.controller." + key: dynamic.properties()[key]})
		}
		if err := alterBroker(t, broker, 1, changes); err != nil {
			t.Fatal(err)
		}
		rig.Until(t, "the new stores", func() bool { return strings.Count(broker.Output(), "New certificates are in use") == 2 })
		ofController.swap(renewed, renewed, b)
		rig.HangUp(t, controller)
		rig.Until(t, "the controller's new stores", func() bool { return strings.Contains(controller.Output(), "New certificates are in use") })
		static.must(os.RemoveAll(static.dir))
		for _, from := range []string{"the log", "a snapshot"} {
			if code, err := broker.Term(time.Minute); code != 0 || err != nil {
				t.Fatalf("exit code %d, %v", code, err)
			}
			if err := broker.Start("metadata.log.max.record.bytes.between.snapshots=1"); err != nil {
				t.Fatalf("from %s: %v", from, err)
			}
			if !rig.ServedCertificate(t, broker, renewed).Equal(renewed.Cert) || strings.Contains(broker.Output(), "Cannot use the new certificates") {
				t.Errorf("from %s: the stores of server.properties were used", from)
			}
			rig.Until(t, "a snapshot", func() bool {
				found, _ := filepath.Glob(filepath.Join(broker.MetadataDir(), "*.checkpoint"))
				return len(found) > 0
			})
		}
	})
}

// After the certificate has expired, the node accepts one of a new authority.
func TestRenewalAfterExpiry(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		a, valid := otherCA(t, "a")
		b, renewed := otherCA(t, "b")
		stores := mountStores(t, valid)
		srv := rig.StartAt(t, node.Place{TLS: anyServer()}, stores.properties())
		var short *certs.Identity
		rig.Until(t, "a certificate that expires soon", func() bool { // on a busy machine it may expire before the node reads it
			if short == nil || time.Now().After(short.Cert.NotAfter) {
				short = rig.IssueCertificate(t, a, "node", func(c *x509.Certificate) { c.NotBefore, c.NotAfter = time.Unix(0, 0), time.Now().Add(2*time.Second) })
				stores.swap(short, short, a)
				rig.HangUp(t, srv)
			}
			return serves(t, srv, short)
		})
		rig.Until(t, "its end", func() bool { return time.Now().After(short.Cert.NotAfter) })
		stores.swap(renewed, renewed, a, b)
		rig.HangUp(t, srv)
		rig.Until(t, "the new certificate", func() bool { return serves(t, srv, renewed) })
		if err := pings(t, srv, b.Client()); err != nil {
			t.Error(err)
		}
	})
}

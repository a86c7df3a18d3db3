package login

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/certs"
)

// newAuthority returns client properties that trust a new CA, and a handshake with a certificate of that CA.
func newAuthority(t *testing.T, name string) (map[string]string, tls.ConnectionState) {
	ca, err := certs.NewCA(name)
	if err != nil {
		t.Fatal(err)
	}
	node, err := ca.Issue("node", nil)
	if err != nil {
		t.Fatal(err)
	}
	trusted := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Cert.Raw})
	props := map[string]string{"security.protocol": "SSL", "ssl.truststore.type": "PEM", "ssl.truststore.certificates": string(trusted)}
	return props, tls.ConnectionState{PeerCertificates: []*x509.Certificate{node.Cert}}
}

func TestASlowReadOfTheStoresDelaysNoOtherConnection(t *testing.T) {
	oldProps, _ := newAuthority(t, "old")
	newProps, handshake := newAuthority(t, "new")
	reads := make(chan chan map[string]string)
	security, err := CommandFollowing(oldProps, func() map[string]string {
		result := make(chan map[string]string)
		reads <- result
		return <-result
	})
	if err != nil {
		t.Fatal(err)
	}
	// connect returns when a connection has begun to read the file. finish ends that read, and verifies the new certificate.
	connect := func() (finish func(read map[string]string) error) {
		verified := make(chan error)
		go func() { verified <- security.ClientTLS("localhost").VerifyConnection(handshake) }()
		select {
		case result := <-reads:
			return func(read map[string]string) error {
				result <- read
				return <-verified
			}
		case <-time.After(time.Minute):
			t.Fatal("the connection waits for the read of another one")
			return nil
		}
	}
	finishSlow := connect()
	finishFast := connect()
	if err := finishFast(newProps); err != nil {
		t.Errorf("beside a slow read: %v", err)
	}
	if finishSlow(oldProps) == nil {
		t.Error("the old file trusts the new authority")
	}
	finishUnreadable := connect()
	if err := finishUnreadable(nil); err != nil {
		t.Errorf("the slow read has replaced the later one: %v", err)
	}
}

func TestARevocationListOfLibrdkafkaAppliesToBrokers(t *testing.T) {
	ca, err := certs.NewCA("ca")
	if err != nil {
		t.Fatal(err)
	}
	good, goodErr := ca.Issue("good", nil)
	revoked, revokedErr := ca.Issue("revoked", nil)
	lists := filepath.Join(t.TempDir(), "ca.crl")
	props := map[string]string{"security.protocol": "SSL", "ssl.crl.location": lists, "ssl.endpoint.identification.algorithm": "none",
		"ssl.ca.pem": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Cert.Raw}))}
	if err := errors.Join(goodErr, revokedErr, ca.WriteRevocationList(lists, time.Hour, revoked), AddJavaKeys(props)); err != nil {
		t.Fatal(err)
	}
	security, err := Command(props)
	if err != nil {
		t.Fatal(err)
	}
	for _, broker := range []*certs.Identity{good, revoked} {
		err := security.ClientTLS("localhost").VerifyConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{broker.Cert}})
		if (err == nil) != (broker == good) {
			t.Errorf("%v: %v", broker.Cert.Subject, err)
		}
	}
}

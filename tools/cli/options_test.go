package cli

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig/certs"
)

func TestCommandFollowsItsStores(t *testing.T) {
	t.Run("trust store", func(t *testing.T) { testNewAuthority(t, false) })
	t.Run("certificates in the client file", func(t *testing.T) { testNewAuthority(t, true) })
}

func testNewAuthority(t *testing.T, isInline bool) {
	dir := t.TempDir()
	o := Options{Config: dir + "/client.properties"}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	writeStores := func(authority string) (trustFile string, _ *x509.Certificate) {
		ca, err := certs.NewCA(authority)
		must(err)
		identity, err := ca.Issue("node", nil)
		must(err)
		props, err := identity.Properties(dir, "PEM")
		must(err)
		leaf, err := x509.ParseCertificate(identity.Client().Certificates[0].Certificate[0])
		must(err)
		trustFile = props["ssl.truststore.location"]
		if isInline {
			trusted, err := os.ReadFile(trustFile)
			must(err)
			delete(props, "ssl.truststore.location")
			props["ssl.truststore.certificates"] = string(trusted)
			trustFile = o.Config
		}
		text := "security.protocol=SSL\n"
		for key, value := range props {
			text += key + "=" + strings.Trim(strconv.QuoteToASCII(value), `"`) + "\n"
		}
		must(os.WriteFile(o.Config, []byte(text), 0o600))
		return trustFile, leaf
	}
	trustFile, old := writeStores("old")
	dialer, err := o.Dialer()
	must(err)
	security := dialer.Security
	verify := func(c *x509.Certificate) error {
		return security.ClientTLS("localhost").VerifyConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{c}})
	}
	must(verify(old))
	must(os.Truncate(trustFile, 0))
	must(verify(old))
	_, renewed := writeStores("new")
	must(verify(renewed))
	if verify(old) == nil {
		t.Error("the removed authority is still trusted")
	}
	if !security.ClientTLS("localhost").Certificates[0].Leaf.Equal(renewed) {
		t.Error("the command still presents its old certificate")
	}
}

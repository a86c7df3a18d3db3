package system

import (
	"fmt"
	"maps"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/certs"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// A node uses a new certificate after the certificate's file has changed, and after AlterConfigs has
// set the name of another file. If the new certificate is issued to another name, the node keeps the
// old certificate.
func TestCertificatesChangeWhileTheNodeRuns(t *testing.T) {
	t.Parallel()
	ca, id := rig.NewCA(t)
	dir := t.TempDir()
	props, err := id.Properties(dir, "PKCS12")
	if err != nil {
		t.Fatal(err)
	}
	maps.Copy(props, map[string]string{"listener.security.protocol.map": "PLAINTEXT:SSL,CONTROLLER:PLAINTEXT", "gregor.http.listener": "127.0.0.1:0"})
	srv := rig.StartAt(t, node.Place{TLS: id.Client()}, props)
	replace := func(next *certs.Identity) {
		t.Helper()
		if _, err := next.Properties(dir, "PKCS12"); err != nil {
			t.Fatal(err)
		}
		if err := srv.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
	}

	next := rig.IssueCertificate(t, ca, "node", nil)
	replace(next)
	rig.Until(t, "the new certificate", func() bool { return rig.ServedCertificate(t, srv, id).Equal(next.Cert) })

	refused := `gregor_tls_certificate_refused{listener="PLAINTEXT"} `
	base := rig.HTTPAddress(t, srv)
	replace(rig.IssueCertificate(t, ca, "another", nil))
	rig.Until(t, "the reason in the log", func() bool {
		return strings.Contains(srv.Output(), "the new certificate is for CN=another,O=gregor, the present one for CN=node,O=gregor")
	})
	rig.Until(t, "a metric about the refused certificate", func() bool { return strings.Contains(rig.GetPage(t, base+"/metrics"), refused+"1") })
	if !rig.ServedCertificate(t, srv, id).Equal(next.Cert) {
		t.Error("the certificate of another name is in use")
	}

	last := rig.IssueCertificate(t, ca, "node", nil)
	elsewhere, err := last.Properties(t.TempDir(), "PKCS12")
	if err != nil {
		t.Fatal(err)
	}
	adm := kadm.NewClient(rig.Client(t, srv, loopback.WithTLS(id.Client())))
	set := func(location string) error {
		changes := []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "listener.name.plaintext.ssl.keystore.location", Value: &location}}
		answers, err := adm.AlterBrokerConfigs(rig.Context(t), changes, 1)
		if err != nil {
			return err
		}
		if answers[0].Err != nil {
			return fmt.Errorf("%w: %s", answers[0].Err, answers[0].ErrMessage)
		}
		return nil
	}
	for location, reason := range map[string]string{elsewhere["ssl.keystore.location"] + ".missing": "no such file", os.DevNull: "not a regular file"} {
		if err := set(location); err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("key store %s: %v, want an error with %q", location, err, reason)
		}
	}
	if err := set(elsewhere["ssl.keystore.location"]); err != nil {
		t.Fatal(err)
	}
	rig.Until(t, "the certificate of AlterConfigs", func() bool { return rig.ServedCertificate(t, srv, id).Equal(last.Cert) })
	rig.Until(t, "the end of the metric", func() bool { return !strings.Contains(rig.GetPage(t, base+"/metrics"), refused+"1") })
}

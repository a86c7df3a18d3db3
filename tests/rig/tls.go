package rig

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"maps"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/tests/rig/certs"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// AlwaysSend returns a client that sends its certificate and the issuer, whatever authorities the node names. The
// client does not verify the node.
func AlwaysSend(id *certs.Identity) *tls.Config {
	own := &tls.Certificate{Certificate: [][]byte{id.Cert.Raw}, PrivateKey: id.Key}
	if id.CA != nil {
		own.Certificate = append(own.Certificate, id.CA.Cert.Raw)
	}
	return &tls.Config{InsecureSkipVerify: true, GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own, nil }}
}

// TLSListeners is a node with one additional TLS listener for each case of a test.
type TLSListeners struct {
	*node.Server
	addresses map[string]string
}

// StartTLSListeners starts a node with the given KAFKA_OPTS and common properties. The parameter listeners maps the
// name of each listener to its own properties, without the listener's prefix.
func StartTLSListeners(t *testing.T, kafkaOpts string, common map[string]string, listeners map[string]map[string]string) TLSListeners {
	t.Helper()
	ports, err := Gregor(t).On().FreePorts(len(listeners))
	Must(t, err)
	props := map[string]string{"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"}
	maps.Copy(props, common)
	addresses, endpoints := map[string]string{}, ""
	for name, own := range listeners {
		addresses[name], ports = fmt.Sprint("127.0.0.1:", ports[0]), ports[1:]
		endpoints += "," + name + "://" + addresses[name]
		props["listener.security.protocol.map"] += "," + name + ":SSL"
		for key, value := range own {
			props["listener.name."+strings.ToLower(name)+"."+key] = value
		}
	}
	srv, err := node.New(withKafkaOpts(Gregor(t), kafkaOpts), props)
	Must(t, err)
	t.Cleanup(func() { End(t, srv) })
	if err := srv.Start("listeners=PLAINTEXT://" + srv.Addr() + ",CONTROLLER://" + srv.Controller() + endpoints); err != nil {
		t.Fatal(err)
	}
	Until(t, "all listeners", func() bool { return strings.Contains(srv.Output(), "Kafka Server started") })
	return TLSListeners{srv, addresses}
}

func withKafkaOpts(sw node.Software, options string) node.Software {
	if options == "" {
		return sw
	}
	server := sw.Server
	sw.Server = func(config string, overrides ...string) *exec.Cmd {
		cmd := server(config, overrides...)
		cmd.Env = append(cmd.Environ(), "KAFKA_OPTS="+options)
		return cmd
	}
	return sw
}

// Request connects to a listener and waits for the response to ApiVersions. With TLS 1.3, only a response shows
// that the node has accepted the client's certificate.
func (l TLSListeners) Request(listener string, c *tls.Config) (tls.ConnectionState, error) {
	nc, err := loopback.DialTLS(l.addresses[listener], c)
	if err != nil {
		return tls.ConnectionState{}, err
	}
	defer nc.Close()
	nc.SetDeadline(time.Now().Add(time.Minute))
	if _, err = nc.Write([]byte{0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0xff, 0xff}); err == nil {
		_, err = io.ReadFull(nc, make([]byte, 4))
	}
	return nc.ConnectionState(), err
}

// CheckOneWarning checks that the node has logged one line about the TLS of a listener, and that it contains want.
func CheckOneWarning(t *testing.T, srv *node.Server, listener, want string) {
	t.Helper()
	parts := strings.Split(srv.Output(), "TLS of listener "+listener+": ")
	if line, _, _ := strings.Cut(parts[len(parts)-1], "\n"); len(parts) != 2 || !strings.Contains(line, want) {
		t.Errorf("listener %s: want one warning with %q in\n%s", listener, want, srv.Output())
	}
}

// ServedCertificate returns the certificate that the node's client listener presents.
func ServedCertificate(t *testing.T, srv *node.Server, id *certs.Identity) *x509.Certificate {
	t.Helper()
	c, err := loopback.DialTLS(srv.Addr(), id.Client())
	Must(t, err)
	defer c.Close()
	return c.ConnectionState().PeerCertificates[0]
}

// NewCA returns a certificate authority, and an identity that it has signed.
func NewCA(t *testing.T) (*certs.CA, *certs.Identity) {
	t.Helper()
	ca, err := certs.NewCA("CA of the test")
	Must(t, err)
	return ca, IssueCertificate(t, ca, "node", nil)
}

// IssueCertificate returns an identity that ca has signed. The function change may be nil.
func IssueCertificate(t *testing.T, ca *certs.CA, name string, change func(*x509.Certificate)) *certs.Identity {
	t.Helper()
	id, err := ca.Issue(name, change)
	Must(t, err)
	return id
}

// Secured returns the properties of a node that uses TLS with the given identity on all listeners.
func Secured(t *testing.T, id *certs.Identity, kind string, more map[string]string) map[string]string {
	t.Helper()
	p, err := id.Properties(t.TempDir(), kind)
	Must(t, err)
	p["listener.security.protocol.map"] = "PLAINTEXT:SSL,CONTROLLER:SSL"
	maps.Copy(p, more)
	return p
}

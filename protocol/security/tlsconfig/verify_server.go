package tlsconfig

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
)

// verifyServer returns a function that verifies the certificate of a server. crypto/tls ignores the
// common name of a certificate, but Java accepts it as the host name if there is no alternative name.
// Certificates of Kafka clusters often have only a common name. If host is "", the name is not
// checked. javaRules do not apply, so that doctor can connect and report them.
func (g *generation) verifyServer(host string) func(tls.ConnectionState) error {
	return func(s tls.ConnectionState) error {
		if len(s.PeerCertificates) == 0 {
			return errors.New("the server has no certificate")
		}
		if err := g.verifyPeer(s.PeerCertificates, x509.ExtKeyUsageServerAuth, nil); err != nil {
			return err
		}
		if host == "" {
			return nil
		}
		return verifyHost(s.PeerCertificates[0], host)
	}
}

func verifyHost(leaf *x509.Certificate, host string) error {
	if len(leaf.DNSNames) > 0 || net.ParseIP(host) != nil {
		return leaf.VerifyHostname(host)
	}
	byName := &x509.Certificate{DNSNames: []string{leaf.Subject.CommonName}}
	if byName.VerifyHostname(host) != nil {
		return fmt.Errorf("the certificate is for %s, not for %s", leaf.Subject.CommonName, host)
	}
	return nil
}

package tlsconfig

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"testing"
)

// The common name counts only for a certificate without DNS names, as in Java.
func TestHostNames(t *testing.T) {
	cn := pkix.Name{CommonName: "broker-1.example.com"}
	for _, c := range []struct {
		name string
		cert x509.Certificate
		host string
		ok   bool
	}{
		{"common name", x509.Certificate{Subject: cn}, "broker-1.example.com", true},
		{"another common name", x509.Certificate{Subject: cn}, "broker-2.example.com", false},
		{"wildcard", x509.Certificate{Subject: pkix.Name{CommonName: "*.example.com"}}, "broker-2.example.com", true},
		{"alternative name", x509.Certificate{Subject: cn, DNSNames: []string{"b"}}, "b", true},
		{"common name beside an alternative name", x509.Certificate{Subject: cn, DNSNames: []string{"b"}}, "broker-1.example.com", false},
		{"address", x509.Certificate{IPAddresses: []net.IP{net.IPv4(10, 0, 0, 1)}}, "10.0.0.1", true},
		{"address as common name", x509.Certificate{Subject: pkix.Name{CommonName: "10.0.0.1"}}, "10.0.0.1", false},
		{"no name", x509.Certificate{}, "b", false},
	} {
		if err := verifyHost(&c.cert, c.host); (err == nil) != c.ok {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

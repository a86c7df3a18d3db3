package tlsconfig

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"time"
)

// trustAnchors returns a pool of the certificates of a trust store. Like Java and RFC 5280, the pool ignores
// the dates of authorities and of self-signed certificates. The warning is nil unless one of them has expired.
func trustAnchors(certs []*x509.Certificate) (pool *x509.CertPool, warning error) {
	pool = x509.NewCertPool()
	var expired []*x509.Certificate
	for _, c := range certs {
		if !c.IsCA && !IsRoot(c) {
			pool.AddCert(c)
			continue
		}
		pool.AddCert(withoutDates(c))
		if time.Now().After(c.NotAfter) {
			expired = append(expired, c)
		}
	}
	if len(expired) == 0 {
		return pool, nil
	}
	name := nameOf(expired[0])
	if len(expired) > 1 {
		name += fmt.Sprintf(" and %d more", len(expired)-1)
	}
	return pool, fmt.Errorf("expired certificates are still trusted, as in Java: replace or remove %s", name)
}

// IsRoot reports whether c is its own issuer, and so ends a chain. It checks no signature, because old roots use SHA-1.
// A certificate that links two keys of one CA also has the name of its issuer, but its two key ids differ.
func IsRoot(c *x509.Certificate) bool {
	hasBothIDs := len(c.AuthorityKeyId) > 0 && len(c.SubjectKeyId) > 0
	namesOtherKey := hasBothIDs && !bytes.Equal(c.AuthorityKeyId, c.SubjectKeyId)
	return bytes.Equal(c.RawIssuer, c.RawSubject) && !namesOtherKey
}

// withoutDates returns a copy of c that crypto/x509 accepts at any time. Signatures remain valid, because they
// are checked against the encoded certificate.
func withoutDates(c *x509.Certificate) *x509.Certificate {
	undated := *c
	undated.NotBefore, undated.NotAfter = time.Time{}, time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC)
	return &undated
}

// verifyChain verifies the certificates that a peer has sent, of which the first is its own. If trusted is
// nil, the system's certificates are trusted.
func verifyChain(chain []*x509.Certificate, trusted *x509.CertPool, usage x509.ExtKeyUsage) error {
	o := x509.VerifyOptions{Roots: trusted, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{usage}}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(o)
	if err != nil && trusted != nil && IsRoot(chain[0]) {
		// A chain of length 1 means that this certificate itself is in the trust store. Its dates then do not matter.
		if found, err := withoutDates(chain[0]).Verify(o); err == nil && len(found[0]) == 1 {
			return nil
		}
	}
	return err
}

// verifyClient returns a function that verifies the certificate of a client, also in a resumed session. It replaces
// the check in crypto/tls, which refuses an expired self-signed certificate even if it is in the trust store.
func verifyClient(trusted *x509.CertPool) func(tls.ConnectionState) error {
	return func(s tls.ConnectionState) error {
		if len(s.PeerCertificates) == 0 { // with ssl.client.auth=required, crypto/tls has already refused this client
			return nil
		}
		if err := verifyChain(s.PeerCertificates, trusted, x509.ExtKeyUsageClientAuth); err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: err}
		}
		return nil
	}
}

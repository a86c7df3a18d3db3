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
			pool.AddCert(adapted(c))
			continue
		}
		pool.AddCert(adapted(withoutDates(c)))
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

// verifyChain returns the paths from a peer's own certificate, which is the first of the chain, to the trust store.
func (g *generation) verifyChain(chain []*x509.Certificate, usage x509.ExtKeyUsage) ([][]*x509.Certificate, error) {
	o := x509.VerifyOptions{Roots: g.trust, KeyUsages: []x509.ExtKeyUsage{usage}}
	paths, err := findPaths(chain, g.anchors, o)
	if err != nil && g.trust != nil && IsRoot(chain[0]) {
		// A path of length 1 means that this certificate itself is in the trust store. Its dates then do not matter.
		found, err := findPaths([]*x509.Certificate{withoutDates(chain[0])}, g.anchors, o)
		if err == nil && len(found[0]) == 1 {
			return found, nil
		}
	}
	return paths, err
}

// verifyPeer is verifyChain with further rules and the revocation lists.
func (g *generation) verifyPeer(chain []*x509.Certificate, usage x509.ExtKeyUsage, rules []pathRule) error {
	paths, err := g.verifyChain(chain, usage)
	if err == nil {
		paths, err = keepByRules(paths, rules, usage)
	}
	if err == nil {
		_, err = keepPaths(paths, func(path []*x509.Certificate) error {
			return g.revocations.check(path, g.anchors, time.Now())
		})
	}
	return err
}

// verifyClient verifies the certificate of a client, also in a resumed session. It replaces the check in crypto/tls,
// which refuses an expired self-signed certificate even if it is in the trust store.
func (g *generation) verifyClient(s tls.ConnectionState) error {
	if len(s.PeerCertificates) == 0 { // with ssl.client.auth=required, crypto/tls has already refused this client
		return nil
	}
	if err := g.verifyPeer(s.PeerCertificates, x509.ExtKeyUsageClientAuth, javaRules); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: err}
	}
	return nil
}

package tlsconfig

import (
	"crypto/x509"
	"errors"
	"slices"
)

// Errors of CheckPortable.
var (
	ErrNoRoot         = errors.New("the chain does not end at a valid self-signed root of the trust store")
	ErrNoIntermediate = errors.New("the server does not send the certificate of an intermediate CA")
)

// Trusted returns the certificates of the trust store, or nil if the listener trusts those of the system.
func (l *Listener) Trusted() []*x509.Certificate { return l.current.Load().anchors }

// PathsOfOpenSSL removes the paths that leave the trust store again. After the first trusted issuer, OpenSSL ignores
// the certificates that the server has sent.
func PathsOfOpenSSL(paths [][]*x509.Certificate, trusted []*x509.Certificate) [][]*x509.Certificate {
	isTrusted := func(c *x509.Certificate) bool { return slices.ContainsFunc(trusted, c.Equal) }
	return slices.DeleteFunc(paths, func(path []*x509.Certificate) bool {
		for i := 2; i < len(path); i++ {
			if isTrusted(path[i-1]) && !isTrusted(path[i]) {
				return true
			}
		}
		return false
	})
}

// CheckPortable says why other clients would refuse a server's chain that Go and Java accept with this trust store.
// Both end a chain at any trusted certificate. OpenSSL continues to a self-signed root, and checks the root's dates.
func CheckPortable(sent, trusted []*x509.Certificate) error {
	roots := x509.NewCertPool()
	for _, c := range trusted {
		if IsRoot(c) {
			roots.AddCert(c)
		}
	}
	reachesRoot := func(intermediates []*x509.Certificate) bool {
		o := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
		for _, c := range intermediates {
			o.Intermediates.AddCert(c)
		}
		paths, _ := sent[0].Verify(o)
		return len(PathsOfOpenSSL(paths, trusted)) > 0
	}
	switch {
	case reachesRoot(sent):
		return nil
	case reachesRoot(slices.Concat(sent, trusted)):
		return ErrNoIntermediate
	}
	return ErrNoRoot
}

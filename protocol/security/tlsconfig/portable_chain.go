package tlsconfig

import (
	"bytes"
	"crypto/rsa"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"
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

// CheckPortable says why Java or OpenSSL would refuse a server's chain that gregor accepts with this trust store.
// Go and Java end a chain at any trusted certificate. OpenSSL continues to a self-signed root, and checks its dates.
func CheckPortable(sent, trusted []*x509.Certificate, now time.Time) error {
	roots := slices.DeleteFunc(slices.Clone(trusted), func(c *x509.Certificate) bool { return !IsRoot(c) })
	pathsWith := func(chain []*x509.Certificate) [][]*x509.Certificate {
		paths, _ := Paths(chain, roots, x509.VerifyOptions{CurrentTime: now})
		return PathsOfOpenSSL(paths, trusted)
	}
	paths := pathsWith(sent)
	switch {
	case len(paths) > 0:
	case len(pathsWith(slices.Concat(sent, trusted))) > 0:
		return ErrNoIntermediate
	default:
		return ErrNoRoot
	}
	paths, err := keepByRules(paths, javaRules, x509.ExtKeyUsageServerAuth)
	if err != nil {
		return &RejectedError{"Java's clients", err}
	}
	_, err = keepPaths(paths, func(path []*x509.Certificate) error { return checkOpenSSLRules(path, trusted, now) })
	if err != nil {
		return &RejectedError{"librdkafka and other OpenSSL clients", err}
	}
	return nil
}

// RejectedError is the error of CheckPortable for a complete chain. Its Reason names the fix.
type RejectedError struct {
	Clients string
	Reason  error
}

func (e *RejectedError) Error() string {
	return e.Clients + " reject the certificate: " + e.Reason.Error()
}

// minRSABits is the limit of OpenSSL's default security level since version 3.2, and of most distributions before.
const minRSABits = 2048

func checkOpenSSLRules(path, trusted []*x509.Certificate, now time.Time) error {
	for i, c := range path {
		if key, isRSA := c.PublicKey.(*rsa.PublicKey); isRSA && key.N.BitLen() < minRSABits {
			return fmt.Errorf("the RSA key of %s has fewer than %d bits: replace it", nameOf(c), minRSABits)
		}
		if len(c.ExtKeyUsage) > 0 && !slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageServerAuth) {
			return fmt.Errorf("the extended key usage of %s is missing serverAuth: issue it again with that usage",
				nameOf(c))
		}
		if i == 0 {
			continue
		}
		if hasOnlyExpiredCopies(trusted, c, now) {
			return fmt.Errorf("the trust store has an expired certificate of %s, "+
				"which they prefer to the renewed one: remove it", nameOf(c))
		}
		if err := checkKeyID(path[i-1], c); err != nil {
			return err
		}
	}
	return checkConstraints(path[len(path)-1], path[:len(path)-1], altNamesAndSubject)
}

// hasOnlyExpiredCopies reports whether OpenSSL would choose an expired certificate for a CA. It looks at the
// certificates that the server has sent only if the trust store has none with the same name and key.
func hasOnlyExpiredCopies(trusted []*x509.Certificate, ca *x509.Certificate, now time.Time) bool {
	copies := slices.DeleteFunc(slices.Clone(trusted), func(c *x509.Certificate) bool {
		return !bytes.Equal(c.RawSubject, ca.RawSubject) ||
			!bytes.Equal(c.RawSubjectPublicKeyInfo, ca.RawSubjectPublicKeyInfo)
	})
	return len(copies) > 0 && !slices.ContainsFunc(copies, func(c *x509.Certificate) bool {
		return now.Before(c.NotAfter)
	})
}

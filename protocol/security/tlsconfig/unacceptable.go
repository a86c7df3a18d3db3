package tlsconfig

import (
	"crypto/x509"
	"errors"
	"slices"
)

// Unacceptable returns the reason why clients refuse all certificates of an advertised listener, whichever authorities
// they trust. It does not check the dates.
func (l *Listener) Unacceptable() error {
	if l.Host == "" {
		return nil
	}
	g := l.current.Load()
	err := errors.New("the listener has no certificate")
	for _, c := range g.server.Certificates {
		switch {
		case !isForServers(c.Leaf):
			err = errors.New("the certificate's extended key usage is missing serverAuth")
		case g.source.identification == "":
			return nil
		default:
			if err = verifyHost(c.Leaf, l.Host); err == nil {
				return nil
			}
		}
	}
	return err
}

func isForServers(c *x509.Certificate) bool {
	usages := c.ExtKeyUsage
	return len(usages) == 0 || slices.Contains(usages, x509.ExtKeyUsageServerAuth) || slices.Contains(usages, x509.ExtKeyUsageAny)
}

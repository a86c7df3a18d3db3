package tlsconfig

import (
	"crypto/x509"
	"fmt"
	"strings"
)

// CheckRevoked returns an error if the chain of a connected client is revoked, or no longer leads to the trust store.
// Time alone closes no connection: neither an expired certificate nor an expired or missing list is an error here.
func (l *Listener) CheckRevoked(chain []*x509.Certificate) error {
	g := l.current.Load()
	undated := make([]*x509.Certificate, len(chain))
	for i, c := range chain {
		undated[i] = withoutDates(c)
	}
	err := g.verifyPeer(undated, x509.ExtKeyUsageClientAuth, javaRules)
	if err == nil || isRevocation(err) {
		return err
	}
	if err := g.withRevocations(nil).verifyPeer(undated, x509.ExtKeyUsageClientAuth, javaRules); err != nil {
		return fmt.Errorf("the certificate of %s is no longer trusted: %w", nameOf(chain[0]), err)
	}
	// A list is missing or has expired. That of a revoked CA usually is.
	for i := 1; i < len(undated); i++ {
		if err := g.verifyPeer(undated[i:], x509.ExtKeyUsageAny, nil); isRevocation(err) {
			return err
		}
	}
	return nil
}

func isRevocation(err error) bool { return err != nil && strings.HasSuffix(err.Error(), " is revoked") }

package tlsconfig

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// checkRenewal returns an error if the generation next must not replace the generation now. It may add a warning to next.
//
// The new stores need to fit only each other. So the order in which the files of one node change does not matter: a
// state in between is refused, and the complete one is accepted.
func (l *Listener) checkRenewal(now, next *generation) error {
	if err := now.checkNames(next); err != nil {
		return err
	}
	if next.trustsNobody() && !now.trustsNobody() {
		return errors.New("the new trust store has no trusted certificate: add one with keytool -importcert")
	}
	if err := now.checkDates(next, time.Now()); err != nil {
		return err
	}
	if next.selfTest != nil && (l.InterBroker || now.selfTest == nil) {
		return fmt.Errorf("%w: correct the key store, or add its authority to the trust store", next.selfTest)
	}
	if l.connectsNodes() && tryHandshake(now, now) == nil && (tryHandshake(now, next) != nil || tryHandshake(next, now) != nil) {
		next.warnings = append(next.warnings, errors.New("nodes with the previous stores and this node do not accept each other's new connections: "+
			"replace the stores of all nodes now"))
	}
	return nil
}

// connectsNodes reports whether this node is both a server and a client of this listener.
func (l *Listener) connectsNodes() bool {
	return l.InterBroker || !l.ClientOnly && slices.Contains(l.NodeListeners, l.Name)
}

// selfTest returns an error if nodes would not accept the certificate of g. It returns nil for a listener
// with its own stores for clients, whose authority the nodes need not know.
func (l *Listener) selfTest(g *generation, v *configs.Values) error {
	if l.connectsNodes() {
		return tryHandshake(g, g)
	}
	if !slices.ContainsFunc(l.NodeListeners, func(other string) bool { return storesOf(v, other) == storesOf(v, l.Name) }) {
		return nil
	}
	for _, c := range g.server.Certificates {
		chain, _ := parseCertificates(c.Certificate) // they were parsed before
		if _, err := g.verifyChain(chain, x509.ExtKeyUsageAny); err != nil {
			return fmt.Errorf("the nodes do not accept this certificate: %w", err)
		}
	}
	return nil
}

// storesOf returns the properties that name the stores of a listener.
func storesOf(v *configs.Values, listener string) [4]string {
	v = v.Listener(listener)
	return [4]string{v.String(prop.SSLKeystoreLocation), string(v.Secret(prop.SSLKeystoreCertificateChain)),
		v.String(prop.SSLTruststoreLocation), string(v.Secret(prop.SSLTruststoreCertificates))}
}

// checkDates returns an error if valid certificates would be replaced by one that is not valid at the given time.
func (g *generation) checkDates(next *generation, at time.Time) error {
	if len(g.server.Certificates) == 0 || g.invalidAt(at) != nil {
		return nil
	}
	if c := next.invalidAt(at); c != nil {
		return fmt.Errorf("the new certificate is valid only from %s to %s", c.NotBefore.Format(time.RFC3339), c.NotAfter.Format(time.RFC3339))
	}
	return nil
}

// invalidAt returns a certificate of the listener that is not valid at the given time, or nil.
func (g *generation) invalidAt(at time.Time) *x509.Certificate {
	for _, c := range g.server.Certificates {
		if at.Before(c.Leaf.NotBefore) || at.After(c.Leaf.NotAfter) {
			return c.Leaf
		}
	}
	return nil
}

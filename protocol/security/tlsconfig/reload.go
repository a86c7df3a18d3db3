package tlsconfig

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/protocol/configs"
)

// Reload reads the properties and the files again. If something has changed, new connections use the
// new configuration. Calls must not be concurrent.
//
// After an error the present configuration remains, except that a new trust store is used if it fits the present key
// store. Otherwise a node that refuses its new certificate would also refuse the new certificates of the other nodes.
//
// New revocation lists are used independently of the stores.
func (l *Listener) Reload(v *configs.Values) (changed bool, err error) {
	hasNewLists, listErr := l.ReloadRevocations(v)
	hasNewStores, storeErr := l.ReloadStores(v)
	return hasNewLists || hasNewStores, errors.Join(listErr, storeErr)
}

// ReloadStores is Reload without the revocation lists.
func (l *Listener) ReloadStores(v *configs.Values) (changed bool, err error) {
	s, err := l.read(v)
	if err != nil {
		return false, l.describe(err)
	}
	g, err := l.changedConfig(s, v)
	if err != nil {
		onlyTrust := l.current.Load().source
		onlyTrust.trustStore = s.trustStore
		g, _ = l.changedConfig(onlyTrust, v) // the first error describes the files
	}
	if g != nil {
		l.current.Store(g)
	}
	return g != nil, err
}

// Expires returns the earliest time at which a certificate of the listener expires; zero if it has no
// certificate.
func (l *Listener) Expires() (at time.Time) {
	for _, c := range l.current.Load().server.Certificates {
		if at.IsZero() || c.Leaf.NotAfter.Before(at) {
			at = c.Leaf.NotAfter
		}
	}
	return at
}

// Check returns the error that Reload would return for v.
func (l *Listener) Check(v *configs.Values) error {
	if _, err := readRevocations(v.Listener(l.Name)); err != nil {
		return l.describe(err)
	}
	s, err := l.read(v)
	if err != nil {
		return l.describe(err)
	}
	_, err = l.changedConfig(s, v)
	return err
}

// changedConfig returns the configuration for s, or nil if the listener already uses this configuration.
func (l *Listener) changedConfig(s source, v *configs.Values) (*generation, error) {
	now := l.current.Load()
	if s == now.source {
		return nil, nil
	}
	g, err := l.build(s)
	if err == nil {
		g.selfTest = l.selfTest(g, v)
		err = l.checkRenewal(now, g)
	}
	if err != nil {
		return nil, l.describe(err)
	}
	return g.withRevocations(now.revocations), nil
}

func (g *generation) trustsNobody() bool { return g.trust != nil && g.trust.Equal(x509.NewCertPool()) }

// checkNames returns an error if the certificates of the new configuration have other names than the
// present certificates. This prevents the use of another service's certificate by mistake.
func (g *generation) checkNames(next *generation) error {
	old, young := g.server.Certificates, next.server.Certificates
	s := next.source
	if len(old) != len(young) && !(s.allowNameChanges && s.allowAltNamesChanges) {
		return fmt.Errorf("the new key store has %d private keys, the present one has %d", len(young), len(old))
	}
	for i := range min(len(old), len(young)) {
		was, is := old[i].Leaf, young[i].Leaf
		if a, b := nameOf(was), nameOf(is); !s.allowNameChanges && !strings.EqualFold(a, b) {
			return fmt.Errorf("the new certificate is for %s, the present one for %s: correct it, or set ssl.allow.dn.changes=true", b, a)
		}
		names := altNames(is)
		for _, name := range altNames(was) {
			if !s.allowAltNamesChanges && !slices.Contains(names, name) {
				return fmt.Errorf("the new certificate has no alternative name %s: correct it, or set ssl.allow.san.changes=true", name)
			}
		}
	}
	return nil
}

func nameOf(c *x509.Certificate) string {
	name, _ := distinguishedName(c.RawSubject) // it cannot fail, because x509 has already parsed this name
	return name
}

func altNames(c *x509.Certificate) []string {
	out := slices.Concat(c.DNSNames, c.EmailAddresses)
	for _, ip := range c.IPAddresses {
		out = append(out, ip.String())
	}
	for _, uri := range c.URIs {
		out = append(out, uri.String())
	}
	return out
}

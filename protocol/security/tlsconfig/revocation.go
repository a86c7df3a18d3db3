package tlsconfig

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// revocations are the certificate revocation lists (RFC 5280, 5) of a file. As in Java, each certificate below the
// trust anchor needs a current list of its issuer. A nil value checks nothing.
type revocations struct {
	lists []*revocationList
}

// check returns an error unless the lists show that no certificate of a path is revoked.
func (r *revocations) check(path, anchors []*x509.Certificate, now time.Time) error {
	if r == nil {
		return nil
	}
	for i, c := range path[:len(path)-1] {
		if err := r.checkIssued(c, path[i+1], anchors, now); err != nil {
			return err
		}
	}
	return nil
}

func (r *revocations) checkIssued(c, issuer *x509.Certificate, anchors []*x509.Certificate, now time.Time) error {
	name, points := canonicalName(c.RawIssuer), distributionPointsOf(c)
	problem := "is missing"
	var covered reasons
	// An expired list still revokes until its signer replaces it, because another CA may have the same name.
	isRevokedBy, hasCurrentList := map[*x509.Certificate]bool{}, map[*x509.Certificate]bool{}
	for _, list := range r.lists {
		if list.issuer != name {
			continue
		}
		coverage := list.scope.coverage(c, points)
		if coverage == 0 {
			continue
		}
		switch signer := list.signerFor(c, issuer, anchors); {
		case signer == nil:
			problem = unknownSigner
		case list.isFromFuture(now):
			problem = notValidYet
		case !list.isCurrent(now):
			problem = "has expired"
			isRevokedBy[signer] = isRevokedBy[signer] || list.entries.revokes(c.SerialNumber, now)
		case list.entries.revokes(c.SerialNumber, now):
			return revokedError(c)
		default:
			hasCurrentList[signer] = true
			covered |= coverage
		}
	}
	for signer, isRevoked := range isRevokedBy {
		if isRevoked && !hasCurrentList[signer] {
			return revokedError(c)
		}
	}
	if covered == allReasons {
		return nil
	}
	return listError(nameOf(issuer), problem)
}

const (
	unknownSigner = "is signed with an unknown key (add the certificate of a CA's new key to the trust store)"
	notValidYet   = "is not valid yet (check the clocks)"
)

func revokedError(c *x509.Certificate) error {
	return fmt.Errorf("the certificate of %s with the serial number %X is revoked", nameOf(c), c.SerialNumber)
}

func listError(issuer, problem string) error {
	return fmt.Errorf("the revocation list of %s %s: put a current one into the file of %s",
		issuer, problem, prop.GregorSSLCRLLocation)
}

// signerFor returns the certificate whose key has signed the list, or nil if the list says nothing about c. After a CA
// gets a new key, it may sign with that key for its older certificates too (RFC 5280, 6.3.3 f). Like Java, signerFor
// looks for that key in the trust store, and only if both c and the list have the id of a key.
func (l *revocationList) signerFor(c, issuer *x509.Certificate, anchors []*x509.Certificate) *x509.Certificate {
	if (maySignLists(issuer) || slices.ContainsFunc(anchors, issuer.Equal)) && l.isSignedBy(issuer) {
		return issuer
	}
	if len(c.AuthorityKeyId) == 0 || len(l.keyID) == 0 {
		return nil
	}
	for _, other := range anchors {
		if bytes.Equal(other.SubjectKeyId, l.keyID) && maySignLists(other) && l.isSignedBy(other) {
			return other
		}
	}
	return nil
}

func maySignLists(c *x509.Certificate) bool {
	return c.KeyUsage == 0 || c.KeyUsage&x509.KeyUsageCRLSign != 0
}

// unusable returns an error for each list that is not valid yet or has no trusted signer, and has no replacement.
func (r *revocations) unusable(anchors []*x509.Certificate, now time.Time) (errs []error) {
	if r == nil {
		return nil
	}
	problemOf := func(list *revocationList) string {
		isIssuer := func(c *x509.Certificate) bool { return canonicalName(c.RawSubject) == list.issuer }
		switch {
		case list.isFromFuture(now):
			return notValidYet
		case !slices.ContainsFunc(anchors, list.isSignedBy) && slices.ContainsFunc(anchors, isIssuer):
			return unknownSigner
		}
		return ""
	}
	for _, list := range r.lists {
		isReplacement := func(other *revocationList) bool { return other.hasScopeOf(list) && problemOf(other) == "" }
		if problem := problemOf(list); problem != "" && !slices.ContainsFunc(r.lists, isReplacement) {
			errs = append(errs, listError(list.issuerText, problem))
		}
	}
	return errs
}

// RevocationsDue returns the earliest expiry of the revocation lists that are in the last tenth of their validity and
// have no successor in the file. It is zero if there is none. A fixed time would not fit: lists are valid for hours or
// for a year.
func (l *Listener) RevocationsDue(now time.Time) (at time.Time) {
	r := l.current.Load().revocations
	if r == nil {
		return at
	}
	for _, list := range r.lists {
		isSuccessor := func(other *revocationList) bool {
			leavesNoGap := other.isCurrent(now) || other.isCurrent(list.NextUpdate)
			return other.hasScopeOf(list) && other.NextUpdate.After(list.NextUpdate) && leavesNoGap
		}
		isDue := list.NextUpdate.Sub(now) < list.NextUpdate.Sub(list.ThisUpdate)/10
		if isDue && !slices.ContainsFunc(r.lists, isSuccessor) && (at.IsZero() || list.NextUpdate.Before(at)) {
			at = list.NextUpdate
		}
	}
	return at
}

// RevocationWarnings returns a line for each reason why the lists reject certificates that they should accept, or
// soon will.
func (l *Listener) RevocationWarnings(now time.Time) (out []string) {
	if at := l.RevocationsDue(now); !at.IsZero() {
		verb := "expires"
		if at.Before(now) {
			verb = "has expired"
		}
		out = append(out, l.describe(fmt.Errorf("a revocation list %s at %s: replace the file of %s; without a "+
			"current list, all certificates of its CA are rejected",
			verb, at.UTC().Format(time.RFC3339), prop.GregorSSLCRLLocation)).Error())
	}
	g := l.current.Load()
	for _, err := range g.revocations.unusable(g.anchors, now) {
		out = append(out, l.describe(err).Error())
	}
	if err := l.checkOwnRevocation(g); err != nil {
		out = append(out, l.describe(fmt.Errorf("nodes cannot connect to each other: %w", err)).Error())
	}
	return out
}

// withRevocations returns a copy of g that checks its peers with other lists.
func (g *generation) withRevocations(r *revocations) *generation {
	next := *g
	next.revocations = r
	next.server = g.server.Clone()
	next.server.VerifyConnection = next.verifyClient
	return &next
}

// ReloadRevocations uses new lists whatever the state of the stores is, and even if they revoke the node's own
// certificate. Otherwise the other revoked certificates would still be accepted. After an error the present lists
// remain. Calls must not be concurrent with each other or with Reload.
func (l *Listener) ReloadRevocations(v *configs.Values) (changed bool, err error) {
	now := l.current.Load()
	r, err := readRevocations(v.Listener(l.Name))
	if err != nil {
		return false, l.describe(err)
	}
	if r != now.revocations {
		l.current.Store(now.withRevocations(r))
	}
	return r != now.revocations, nil
}

// checkOwnRevocation returns an error if nodes with these lists would reject the listener's own certificate.
func (l *Listener) checkOwnRevocation(g *generation) error {
	if g.revocations == nil || !l.connectsNodes() || g.selfTest != nil {
		return nil
	}
	for _, own := range g.server.Certificates {
		chain, _ := parseCertificates(own.Certificate) // they were parsed before
		if err := g.verifyPeer(chain, x509.ExtKeyUsageAny, nil); err != nil {
			return err
		}
	}
	return nil
}

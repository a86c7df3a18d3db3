package setup

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/security/tlsconfig"
)

// trustPath leads from a node's certificate to a trusted authority.
type trustPath []*x509.Certificate

// verify checks the store as a client of the host would. It prefers a path that OpenSSL accepts, and then the one that
// expires last.
func (s keyStore) verify(host string, trusted []*x509.Certificate, now time.Time) (trustPath, error) {
	if len(s.chain) == 0 || !s.hasKeyOf(s.chain[0]) {
		return nil, errors.New("its files need a certificate and the private key of that certificate")
	}
	paths, err := tlsconfig.Paths(slices.Concat(s.chain, trusted), trusted,
		x509.VerifyOptions{DNSName: host, CurrentTime: now})
	if _, isUnknown := errors.AsType[x509.UnknownAuthorityError](err); isUnknown {
		err = errors.New("the authority of ca.pem has not signed it: " +
			"add the intermediate certificates to its file, or correct ca.pem")
	}
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(paths, func(a, b []*x509.Certificate) int { return trustPath(b).expiry().Compare(trustPath(a).expiry()) })
	if portable := tlsconfig.PathsOfOpenSSL(slices.Clone(paths), trusted); len(portable) > 0 {
		paths = portable
	}
	for _, path := range paths {
		if tlsconfig.IsRoot(path[len(path)-1]) {
			return path, nil
		}
	}
	return paths[0], nil
}

func (p trustPath) expiry() time.Time {
	return slices.MinFunc(p, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }).NotAfter
}

// checkClients fails for a path that Go accepts, but Java or OpenSSL does not if a node sends this chain.
func (p trustPath) checkClients(sent, trusted []*x509.Certificate, now time.Time) error {
	if rejected, ok := errors.AsType[*tlsconfig.RejectedError](tlsconfig.CheckPortable(sent, trusted, now)); ok {
		return rejected
	}
	last := p[len(p)-1]
	if tlsconfig.IsRoot(last) {
		return nil
	}
	return fmt.Errorf("%s is missing the root certificate or a link to it, so librdkafka and other clients with OpenSSL cannot connect: "+
		"append the certificate of %s and its issuers", AuthorityFile, last.Issuer)
}

// served returns the chain that a node sends: every known intermediate, because a client may trust only a root.
func (p trustPath) served(known []*x509.Certificate, now time.Time) []*x509.Certificate {
	chain := slices.Concat(p[:1], slices.DeleteFunc(slices.Clone(p[1:]), tlsconfig.IsRoot))
	isNext := func(c *x509.Certificate) bool {
		isUseful := !tlsconfig.IsRoot(c) && now.Before(c.NotAfter) && !slices.ContainsFunc(chain, c.Equal)
		return isUseful && hasSigned(c, chain[len(chain)-1])
	}
	for i := slices.IndexFunc(known, isNext); i >= 0; i = slices.IndexFunc(known, isNext) {
		chain = append(chain, known[i])
	}
	return chain
}

func hasSigned(issuer, c *x509.Certificate) bool {
	return bytes.Equal(c.RawIssuer, issuer.RawSubject) && c.CheckSignatureFrom(issuer) == nil
}

package tlsconfig

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"slices"
)

// Paths returns the paths from the first certificate of a chain to the trusted ones. It is Certificate.Verify, but
// also accepts the certificates that adapted describes. It sets the pools of the options.
func Paths(chain, trusted []*x509.Certificate, o x509.VerifyOptions) ([][]*x509.Certificate, error) {
	o.Roots = x509.NewCertPool()
	for _, c := range trusted {
		o.Roots.AddCert(adapted(c))
	}
	return findPaths(chain, trusted, o)
}

// findPaths is like Paths, for options whose Roots already contain the adapted anchors.
func findPaths(chain, anchors []*x509.Certificate, o x509.VerifyOptions) ([][]*x509.Certificate, error) {
	copies := make([]*x509.Certificate, len(chain))
	for i, c := range chain {
		copies[i] = adapted(c)
	}
	respellIssuers(copies, slices.Concat(chain, anchors))
	o.Intermediates = x509.NewCertPool()
	for _, c := range copies[1:] {
		o.Intermediates.AddCert(c)
	}
	paths, err := copies[0].Verify(o)
	if err != nil {
		return nil, err
	}
	return keepPaths(paths, checkCriticalConstraints)
}

// keepPaths returns the paths that pass a check, or the error of the last path if none does.
func keepPaths(paths [][]*x509.Certificate, check func([]*x509.Certificate) error) ([][]*x509.Certificate, error) {
	var kept [][]*x509.Certificate
	var err error
	for _, path := range paths {
		if err = check(path); err == nil {
			kept = append(kept, path)
		}
	}
	if len(kept) == 0 {
		return nil, err
	}
	return kept, nil
}

// adapted returns a copy of c in which crypto/x509 does not reject critical extensions for the kinds of names in them.
// Company CAs use distinguished names and user principal names there. The caller must call checkCriticalConstraints.
// Signatures remain valid, because they are checked against the encoded certificate.
func adapted(c *x509.Certificate) *x509.Certificate {
	isAboutNames := func(id asn1.ObjectIdentifier) bool { return id.Equal(oidNameConstraints) || id.Equal(oidAltNames) }
	out := *c
	out.UnhandledCriticalExtensions = slices.DeleteFunc(slices.Clone(c.UnhandledCriticalExtensions), isAboutNames)
	return &out
}

// respellIssuers changes each issuer that equals the subject of a candidate only in its canonical form. crypto/x509
// compares the bytes, but a CA that renews its certificate may encode its name with another type of string.
func respellIssuers(certs, candidates []*x509.Certificate) {
	var subjects map[string][]byte // by canonical form
	for _, c := range certs {
		isIssuer := func(candidate *x509.Certificate) bool { return bytes.Equal(candidate.RawSubject, c.RawIssuer) }
		if slices.ContainsFunc(candidates, isIssuer) {
			continue
		}
		if subjects == nil {
			subjects = map[string][]byte{}
			for _, candidate := range candidates {
				subjects[canonicalName(candidate.RawSubject)] = candidate.RawSubject
			}
		}
		if subject, ok := subjects[canonicalName(c.RawIssuer)]; ok {
			c.RawIssuer = subject
		}
	}
}

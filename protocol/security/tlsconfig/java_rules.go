package tlsconfig

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
)

var (
	oidKeyUsage           = asn1.ObjectIdentifier{2, 5, 29, 15}
	oidDistributionPoints = asn1.ObjectIdentifier{2, 5, 29, 31}
	oidPolicies           = asn1.ObjectIdentifier{2, 5, 29, 32}
	oidNetscapeType       = asn1.ObjectIdentifier{2, 16, 840, 1, 113730, 1, 1}
)

// pathRule is a check that Java makes, and crypto/x509 does not. Its path has at least two certificates.
type pathRule func(path []*x509.Certificate, usage x509.ExtKeyUsage) error

// javaRules are compared with the verdicts of Java by TestChainsAreJudgedAsByJavaAndOpenSSL.
var javaRules = []pathRule{
	checkKeyUsage,
	checkNetscapeType,
	func(path []*x509.Certificate, _ x509.ExtKeyUsage) error { return checkAllConstraints(path) },
	checkCriticalExtensions,
	checkAnchorKeyID,
}

// keepByRules returns the paths that pass all rules, or the reason why none does.
func keepByRules(paths [][]*x509.Certificate, rules []pathRule, usage x509.ExtKeyUsage) ([][]*x509.Certificate, error) {
	return keepPaths(paths, func(path []*x509.Certificate) error {
		if len(path) == 1 { // Java checks nothing in a certificate that is itself in the trust store
			return nil
		}
		for _, rule := range rules {
			if err := rule(path, usage); err != nil {
				return err
			}
		}
		return nil
	})
}

func checkKeyUsage(path []*x509.Certificate, _ x509.ExtKeyUsage) error {
	leaf := path[0]
	if extensionOf(leaf.Extensions, oidKeyUsage).Id != nil && leaf.KeyUsage&x509.KeyUsageDigitalSignature == 0 {
		return fmt.Errorf("the key usage of %s is missing digitalSignature: issue it again with that usage", nameOf(leaf))
	}
	return nil
}

func checkNetscapeType(path []*x509.Certificate, usage x509.ExtKeyUsage) error {
	e := extensionOf(path[0].Extensions, oidNetscapeType)
	if e.Id == nil {
		return nil
	}
	bit, role := 0, "client"
	if usage == x509.ExtKeyUsageServerAuth {
		bit, role = 1, "server"
	}
	var types asn1.BitString
	if _, err := asn1.Unmarshal(e.Value, &types); err != nil || types.At(bit) == 0 {
		return fmt.Errorf("the nsCertType of %s is missing %s: issue it again without that extension", nameOf(path[0]), role)
	}
	return nil
}

func checkCriticalExtensions(path []*x509.Certificate, _ x509.ExtKeyUsage) error {
	for i, c := range path[:len(path)-1] {
		if len(c.Subject.Names) == 0 && !extensionOf(c.Extensions, oidAltNames).Critical {
			return errors.New("a certificate has no subject, and its alternative names are not critical: " +
				"issue it again")
		}
		if extensionOf(c.Extensions, oidDistributionPoints).Critical {
			return fmt.Errorf("the CRL distribution points of %s are critical: issue it again without that flag",
				nameOf(c))
		}
		if e := extensionOf(c.Extensions, oidPolicies); i > 0 && e.Critical && hasQualifiers(e.Value) {
			return fmt.Errorf("the policies of %s have qualifiers and are critical: "+
				"issue it again without that flag", nameOf(c))
		}
	}
	return nil
}

func hasQualifiers(encodedPolicies []byte) bool {
	var policies [][]asn1.RawValue                    // each has an id, and may have qualifiers
	_, _ = asn1.Unmarshal(encodedPolicies, &policies) // crypto/x509 has parsed them before
	return slices.ContainsFunc(policies, func(policy []asn1.RawValue) bool { return len(policy) > 1 })
}

func checkAnchorKeyID(path []*x509.Certificate, _ x509.ExtKeyUsage) error {
	return checkKeyID(path[len(path)-2], path[len(path)-1])
}

func checkKeyID(issued, issuer *x509.Certificate) error {
	hasBothIDs := len(issued.AuthorityKeyId) > 0 && len(issuer.SubjectKeyId) > 0
	if hasBothIDs && !bytes.Equal(issued.AuthorityKeyId, issuer.SubjectKeyId) {
		return fmt.Errorf("%s names another key id than the certificate of %s has: issue it again",
			nameOf(issued), nameOf(issuer))
	}
	return nil
}

// ErrOwnCertificate means that the nodes would reject this node as their client, as those of Apache Kafka would.
var ErrOwnCertificate = errors.New("the nodes would reject this node's certificate")

// checkOwnCertificates applies javaRules to the certificates with which this node connects to the others.
func (l *Listener) checkOwnCertificates(g *generation) error {
	if !l.connectsNodes() || g.source.clientAuth == "none" {
		return nil
	}
	for _, own := range g.server.Certificates {
		chain, _ := parseCertificates(own.Certificate) // they were parsed before
		paths, err := g.verifyChain(chain, x509.ExtKeyUsageClientAuth)
		if err != nil {
			continue // selfTest reports it
		}
		if _, err := keepByRules(paths, javaRules, x509.ExtKeyUsageClientAuth); err != nil {
			return fmt.Errorf("%w: %w", ErrOwnCertificate, err)
		}
	}
	return nil
}

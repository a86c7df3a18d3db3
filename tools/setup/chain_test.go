package setup

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/security/tlsconfig"
)

func (s site) issue(signer *keyStore, name string, validity time.Duration) *keyStore {
	p := Plan{request: Request{Now: time.Now()}}
	store, err := p.issue(signer, &x509.Certificate{Subject: pkix.Name{CommonName: name}, DNSNames: []string{name},
		IsCA: strings.HasSuffix(name, "ca"), NotAfter: time.Now().Add(validity)})
	s.must(err)
	return &store
}

func (s site) save(name string, store *keyStore, issuers ...*x509.Certificate) {
	text, err := store.text()
	s.must(err)
	s.write(name, text+encodeCertificates(issuers))
}

func TestANodeSendsAllIntermediates(t *testing.T) {
	own := newSite(t)
	root := own.issue(nil, "root-ca", time.Hour)
	policy := own.issue(root, "policy-ca", time.Hour)
	issuing := own.issue(policy, "issuing-ca", time.Hour)
	own.save("issuing.key", issuing)
	middle := slices.Concat(issuing.chain, policy.chain)
	all := slices.Concat(root.chain, middle)
	for name, c := range map[string]struct {
		trusted, appended []*x509.Certificate
		key               string
	}{
		"in both files":  {trusted: all, appended: all},
		"only in ca.pem": {trusted: all},
		"issued by init": {trusted: all, key: filepath.Join(own.dir, "issuing.key")},
		"with a gap":     {trusted: slices.Concat(issuing.chain, root.chain), appended: middle},
		"without a root": {trusted: issuing.chain, appended: middle},
	} {
		own.write(AuthorityFile, encodeCertificates(c.trusted))
		own.save("a.pem", own.issue(issuing, "a", time.Hour), c.appended...)
		s := newSite(t)
		p := s.run(Request{Combined: hosts("a"), Certificates: own.dir, AuthorityKey: c.key})
		if got := s.store("a/node.pem").chain[1:]; !slices.EqualFunc(got, middle, (*x509.Certificate).Equal) {
			t.Errorf("%s: node.pem has %d intermediates, want both in their order", name, len(got))
		}
		if warns := strings.Contains(fmt.Sprint(p.Warnings), "is missing the root"); warns == tlsconfig.IsRoot(c.trusted[0]) {
			t.Errorf("%s: got the warnings %q", name, p.Warnings)
		}
	}
}

func TestARotationBelowOneRootReplacesTheCertificates(t *testing.T) {
	s, own := newSite(t), newSite(t)
	s.run(Request{Combined: hosts("a")})
	root := own.issue(nil, "root-ca", time.Hour)
	for _, name := range hosts("first-ca second-ca") {
		issuing := own.issue(root, name, time.Hour)
		own.save("a.pem", own.issue(issuing, "a", time.Hour))
		own.write(AuthorityFile, encodeCertificates(slices.Concat(issuing.chain, root.chain)))
		for _, step := range allSteps {
			r := stepOf(Authority, step)
			r.Certificates = own.dir
			s.run(r)
		}
		if got := s.store("a/node.pem").chain[0].Issuer.CommonName; got != name {
			t.Errorf("the node's issuer is %s, want %s", got, name)
		}
	}
}

func TestANodeSendsTheIntermediateThatExpiresLast(t *testing.T) {
	s, own := newSite(t), newSite(t)
	root := own.issue(nil, "root-ca", time.Hour)
	renewed := own.issue(nil, "issuing-ca", time.Hour)
	trusted := slices.Clone(root.chain)
	for _, validity := range []time.Duration{10 * time.Minute, time.Hour, 20 * time.Minute} {
		template := *renewed.chain[0]
		template.NotAfter, template.SignatureAlgorithm = time.Now().Add(validity), 0
		der, err := x509.CreateCertificate(rand.Reader, &template, root.chain[0], template.PublicKey, root.key)
		s.must(err)
		c, err := x509.ParseCertificate(der)
		s.must(err)
		trusted = append(trusted, c)
	}
	own.write(AuthorityFile, encodeCertificates(trusted))
	own.save("a.pem", own.issue(renewed, "a", time.Hour))
	s.run(Request{Combined: hosts("a"), Certificates: own.dir})
	if got := s.store("a/node.pem").chain[1]; !got.Equal(trusted[2]) {
		t.Errorf("the intermediate expires at %v, want %v", got.NotAfter, trusted[2].NotAfter)
	}
}

func TestAnExpiredCopyOfTheIntermediateIsNamed(t *testing.T) {
	s, own := newSite(t), newSite(t)
	root := own.issue(nil, "root-ca", time.Hour)
	renewed := own.issue(root, "issuing-ca", time.Hour)
	template := *renewed.chain[0]
	template.NotAfter = time.Now().Add(-time.Second)
	der, err := x509.CreateCertificate(rand.Reader, &template, root.chain[0], template.PublicKey, root.key)
	s.must(err)
	expired, err := x509.ParseCertificate(der)
	s.must(err)
	own.write(AuthorityFile, encodeCertificates([]*x509.Certificate{root.chain[0], expired}))
	own.save("a.pem", own.issue(renewed, "a", time.Hour), renewed.chain...)
	p := s.run(Request{Combined: hosts("a"), Certificates: own.dir})
	if !strings.Contains(fmt.Sprint(p.Warnings), "an expired certificate of CN=issuing-ca") {
		t.Errorf("got the warnings %q", p.Warnings)
	}
}

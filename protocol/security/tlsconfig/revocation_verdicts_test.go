package tlsconfig

import (
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

const listVerdictsFile = "testdata/revocation/verdicts.txt"

// differentFromJava are the cases in which gregor has the other verdict. docs/reference/compatibility.md lists them.
var differentFromJava = []string{"delta/valid", "delta/revoked", "indirect/valid", "expired-before-new-key/revoked"}

// listCase is a chain with its lists. Each case is judged twice: with lists that lack the leaf, and with lists that
// have its entry.
type listCase struct {
	*chain
	entry listChange
	lists string
}

// add adds a list of the issuing CA.
func (c *listCase) add(changes ...listChange) { c.addOf(c.ca, c.caKey, changes...) }

func (c *listCase) addOf(signer *cert, key crypto.Signer, changes ...listChange) {
	c.lists += listOf(signer, key, append([]listChange{c.entry}, changes...)...)
}

// renewed returns another certificate with the name of the issuing CA.
func (c *listCase) renewed(key crypto.Signer, change func(*cert)) *cert {
	template := cert{Subject: c.ca.Subject, IsCA: true, BasicConstraintsValid: true, KeyUsage: c.ca.KeyUsage,
		SubjectKeyId: []byte("new key")}
	change(&template)
	return sign(template, c.root, nil, key, c.rootKey)
}

// listRecipe changes a chain, and adds the lists of its issuing CA.
type listRecipe struct {
	draft func(*draft)
	lists func(*listCase)
}

func usualChain(*draft) {}

func unchanged(*cert) {}

func withoutEntries(l *x509.RevocationList) { l.RevokedCertificateEntries = nil }

func issuedIn(d time.Duration) listChange {
	return func(l *x509.RevocationList) { l.ThisUpdate = time.Now().Add(d) }
}

func oneList(changes ...listChange) listRecipe {
	return listRecipe{usualChain, func(c *listCase) { c.add(changes...) }}
}

func withEntry(change func(*x509.RevocationListEntry)) listRecipe {
	return oneList(func(l *x509.RevocationList) {
		for i := range l.RevokedCertificateEntries {
			change(&l.RevokedCertificateEntries[i])
		}
	})
}

// ofNewKey is a list that another key of the CA has signed. The trust store has that key.
func ofNewKey(key func() crypto.Signer, change func(*cert), changes ...listChange) listRecipe {
	return listRecipe{usualChain, func(c *listCase) {
		key := key()
		next := c.renewed(key, change)
		c.trusted = append(c.trusted, next)
		signer := *next
		signer.KeyUsage = x509.KeyUsageCRLSign // or else crypto/x509 signs nothing
		c.addOf(&signer, key, changes...)
	}}
}

var rsaKey = sync.OnceValue(func() crypto.Signer { return value(rsa.GenerateKey(rand.Reader, 2048)) })

func edKey() crypto.Signer { return ed25519.NewKeyFromSeed([]byte(rand.Text() + "......")) }

func signedWith(key func() crypto.Signer, algorithm x509.SignatureAlgorithm) listRecipe {
	return ofNewKey(key, unchanged, func(l *x509.RevocationList) { l.SignatureAlgorithm = algorithm })
}

// withUsage changes the key usage of the issuing CA.
func withUsage(usage x509.KeyUsage, isTrusted bool) listRecipe {
	return listRecipe{func(d *draft) { d.ca.KeyUsage = usage }, func(c *listCase) {
		if isTrusted {
			c.sent, c.trusted = []*cert{c.leaf}, []*cert{c.ca}
		}
		signer := *c.ca
		signer.KeyUsage = x509.KeyUsageCRLSign
		c.addOf(&signer, c.caKey)
	}}
}

func uri(text string) pointName {
	return pointName{Full: []asn1.RawValue{{Class: asn1.ClassContextSpecific, Tag: tagURI, Bytes: []byte(text)}}}
}

func inDirectory(names ...string) pointName {
	sequence := pkix.Name{Organization: []string{"Example"}}.ToRDNSequence()
	for _, name := range names {
		sequence = append(sequence, pkix.Name{CommonName: name}.ToRDNSequence()...)
	}
	return pointName{Full: []asn1.RawValue{tagged(tagDirectoryName, value(asn1.Marshal(sequence))...)}}
}

func relative(name string) pointName {
	return pointName{Relative: tagged(1, value(asn1.Marshal(pkix.Name{CommonName: name}.ToRDNSequence()[0][0]))...)}
}

func withPoints(points ...encodedPoint) func(*draft) {
	return func(d *draft) { extend(&d.leaf, oidDistributionPoints, false, points) }
}

func scoped(p issuingPoint) listChange { return critically(oidIssuingPoint, p) }

// part is a list for the certificates with one distribution point.
func part(ofLeaf, ofList pointName) listRecipe {
	return listRecipe{withPoints(encodedPoint{Name: ofLeaf}), oneList(scoped(issuingPoint{Name: ofList})).lists}
}

var (
	address      = uri("http://localhost/a%2fb.crl")
	firstReasons = asn1.BitString{Bytes: []byte{0xe0}, BitLength: 3}
	otherReasons = asn1.BitString{Bytes: []byte{0x1f, 0x80}, BitLength: 9}
)

var listRecipes = map[string]listRecipe{
	"plain":            oneList(),
	"missing":          {usualChain, func(*listCase) {}},
	"expired":          oneList(until(yesterday())),
	"expired-just-now": oneList(until(time.Now().Add(-time.Minute))),
	"issued-tomorrow":  oneList(issuedIn(24 * time.Hour)),
	"issued-soon":      oneList(issuedIn(10 * time.Minute)),
	"expired-before-current": {usualChain, func(c *listCase) {
		c.add(until(yesterday()))
		c.add(withoutEntries)
	}},
	"future-after-current": {usualChain, func(c *listCase) {
		c.add(withoutEntries)
		c.add(issuedIn(24 * time.Hour))
	}},
	"delta": {usualChain, func(c *listCase) {
		c.add(withoutEntries)
		c.add(critically(asn1.ObjectIdentifier{2, 5, 29, 27}, 1))
	}},
	"unknown-critical": oneList(critically(asn1.ObjectIdentifier{1, 2, 3}, 1)),
	"indirect":         oneList(scoped(issuingPoint{Indirect: true})),

	"entry-on-hold":  withEntry(func(e *x509.RevocationListEntry) { e.ReasonCode = 6 }),
	"entry-removed":  withEntry(func(e *x509.RevocationListEntry) { e.ReasonCode = 8 }),
	"entry-of-today": withEntry(func(e *x509.RevocationListEntry) { e.RevocationTime = time.Now().Add(-time.Minute) }),
	"entry-of-1990":  withEntry(func(e *x509.RevocationListEntry) { e.RevocationTime = time.Unix(20*365*86400, 0) }),
	"entry-of-later": withEntry(func(e *x509.RevocationListEntry) { e.RevocationTime = time.Now().AddDate(40, 0, 0) }),

	"new-key":              ofNewKey(newKey, unchanged),
	"new-key-for-lists":    ofNewKey(newKey, func(c *cert) { c.IsCA, c.KeyUsage = false, x509.KeyUsageCRLSign }),
	"new-key-may-not-sign": ofNewKey(newKey, func(c *cert) { c.KeyUsage = x509.KeyUsageCertSign }),
	"new-key-of-other-ca":  ofNewKey(newKey, func(c *cert) { c.Subject = company("Other") }),
	"new-key-for-leaf-without-id": {func(d *draft) { d.issuerOfLeaf = func(c *cert) { c.SubjectKeyId = nil } },
		ofNewKey(newKey, unchanged).lists},
	"new-key-not-trusted": {usualChain, func(c *listCase) {
		key := newKey()
		c.addOf(c.renewed(key, unchanged), key)
	}},
	"new-key-forged": {usualChain, func(c *listCase) {
		c.trusted = append(c.trusted, c.renewed(newKey(), unchanged))
		key := newKey()
		c.addOf(c.renewed(key, unchanged), key)
	}},
	"expired-before-new-key": {usualChain, func(c *listCase) {
		c.add(until(yesterday()))
		ofNewKey(newKey, unchanged, withoutEntries).lists(c)
	}},
	"ca-may-not-sign":         withUsage(x509.KeyUsageCertSign, false),
	"ca-without-usages":       withUsage(0, false),
	"trusted-ca-may-not-sign": withUsage(x509.KeyUsageCertSign, true),

	"signed-ecdsa-sha1":   signedWith(newKey, x509.ECDSAWithSHA1),
	"signed-ecdsa-sha384": signedWith(newKey, x509.ECDSAWithSHA384),
	"signed-ecdsa-sha512": signedWith(newKey, x509.ECDSAWithSHA512),
	"signed-ed25519":      signedWith(edKey, x509.PureEd25519),
	"signed-rsa-sha1":     signedWith(rsaKey, x509.SHA1WithRSA),
	"signed-rsa-sha256":   signedWith(rsaKey, x509.SHA256WithRSA),
	"signed-rsa-sha384":   signedWith(rsaKey, x509.SHA384WithRSA),
	"signed-rsa-sha512":   signedWith(rsaKey, x509.SHA512WithRSA),
	"signed-pss-sha256":   signedWith(rsaKey, x509.SHA256WithRSAPSS),
	"signed-pss-sha384":   signedWith(rsaKey, x509.SHA384WithRSAPSS),
	"signed-pss-sha512":   signedWith(rsaKey, x509.SHA512WithRSAPSS),

	"part-uri":                part(address, address),
	"part-uri-respelled":      part(address, uri("HTTP://LocalHost/a%2Fb.crl")),
	"part-uri-other-path":     part(address, uri("http://localhost/A%2fb.crl")),
	"part-directory":          part(inDirectory("CRL1"), inDirectory("crl1")),
	"part-directory-other":    part(inDirectory("CRL1"), inDirectory("CRL2")),
	"part-relative-for-uri":   part(address, relative("CRL2")),
	"part-relative-as-full":   part(inDirectory("Issuing CA", "CRL1"), relative("CRL1")),
	"part-named-as-issuer":    oneList(scoped(issuingPoint{Name: inDirectory("Issuing CA")})),
	"part-that-leaf-lacks":    oneList(scoped(issuingPoint{Name: address})),
	"only-users":              oneList(scoped(issuingPoint{OnlyUsers: true})),
	"only-cas":                oneList(scoped(issuingPoint{OnlyCAs: true})),
	"only-some-reasons":       oneList(scoped(issuingPoint{OnlyReasons: firstReasons})),
	"point-with-some-reasons": {withPoints(encodedPoint{Name: address, Reasons: firstReasons}), oneList().lists},
	"point-of-other-issuer": {withPoints(encodedPoint{Name: address, Issuers: inDirectory("Other").Full}),
		oneList().lists},
	"reasons-in-two-lists": {usualChain, func(c *listCase) {
		c.add(scoped(issuingPoint{OnlyReasons: firstReasons}))
		c.add(scoped(issuingPoint{OnlyReasons: otherReasons}), withoutEntries)
	}},
}

func listCases() map[string]*listCase {
	cases := map[string]*listCase{}
	for name, recipe := range listRecipes {
		for _, state := range []string{"valid", "revoked"} {
			c := &listCase{chain: generate(recipe.draft), entry: withoutEntries}
			if c.lists = listOf(c.root, c.rootKey); state == "revoked" {
				c.entry = func(l *x509.RevocationList) {
					revoking(c.leaf)(l)
					l.RevokedCertificateEntries[0].RevocationTime = l.ThisUpdate
				}
			}
			recipe.lists(c)
			cases[name+"/"+state] = c
		}
	}
	return cases
}

func TestListsAreJudgedAsByJava(t *testing.T) {
	cases := listCases()
	if *record {
		recordListVerdicts(t, cases)
	}
	verdicts := readVerdicts(listVerdictsFile)
	for name, c := range cases {
		accepted, isRecorded := verdicts[name]
		if !isRecorded {
			t.Fatalf("%s has no verdicts: run the test with -record", name)
		}
		l, err := Load(valuesWithLists(t, c.chain, c.lists), Options{Name: "SSL"})
		if err == nil {
			err = l.Server().VerifyConnection(tls.ConnectionState{PeerCertificates: c.sent})
		}
		want := strings.Contains(accepted, "java-client") != slices.Contains(differentFromJava, name)
		if (err == nil) != want {
			t.Errorf("%s: %v, want accepted: %v", name, err, want)
		}
	}
}

func recordListVerdicts(t *testing.T, cases map[string]*listCase) {
	dir, names := t.TempDir(), slices.Sorted(maps.Keys(cases))
	for name, c := range cases {
		for suffix, text := range map[string]string{".sent": inPEM(c.sent...), ".trusted": inPEM(c.trusted...),
			".lists": c.lists} {
			writeFile(t, filepath.Join(dir, name+suffix), text)
		}
	}
	byJava := value(exec.Command("java", append([]string{"testdata/chains/Verdicts.java", dir}, names...)...).Output())
	version, lines, _ := strings.Cut(string(byJava), "\n")
	text := "# The roles in which Java " + version + " accepts a chain with each kind of revocation list.\n"
	for i, accepted := range strings.Split(lines, "\n")[:len(names)] {
		text += names[i] + ":" + accepted + "\n"
	}
	writeFile(t, listVerdictsFile, text)
}

func writeFile(t *testing.T, path, text string) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

package tlsconfig

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"math/big"
	"net"
	"time"
)

type cert = x509.Certificate

// draft describes a chain of a root, an intermediate CA and a leaf before it is signed.
type draft struct {
	root, ca, leaf cert
	leafKey        crypto.Signer
	// issuerOfLeaf and issuerOfCA change what a certificate says about its issuer.
	issuerOfLeaf, issuerOfCA func(*cert)
	// arrange changes which certificates are sent and trusted.
	arrange func(*chain)
}

// chain is a signed draft.
type chain struct {
	root, ca, leaf         *cert
	expiredCA              *cert // has the name and the key of ca
	rootKey, caKey, ownKey crypto.Signer
	sent, trusted          []*cert
}

func value[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newKey() crypto.Signer { return value(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)) }

func company(name string) pkix.Name {
	return pkix.Name{Organization: []string{"Example"}, CommonName: name}
}

func sign(template cert, issuer *cert, changeIssuer func(*cert), key, issuerKey crypto.Signer) *cert {
	template.SerialNumber = value(rand.Int(rand.Reader, big.NewInt(1<<62)))
	template.NotBefore = time.Now().AddDate(-1, 0, 0)
	if template.NotAfter.IsZero() {
		template.NotAfter = time.Now().AddDate(1, 0, 0)
	}
	parent := template
	if issuer != nil {
		parent = *issuer
	}
	if changeIssuer != nil {
		changeIssuer(&parent)
	}
	return value(x509.ParseCertificate(value(x509.CreateCertificate(rand.Reader, &template, &parent, key.Public(),
		issuerKey))))
}

func generate(change func(*draft)) *chain {
	authority := cert{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign}
	d := draft{root: authority, ca: authority, leafKey: newKey(), arrange: func(*chain) {}}
	d.root.Subject, d.ca.Subject = company("Root CA"), company("Issuing CA")
	d.leaf = cert{Subject: company("app"), DNSNames: []string{"app.example.com"},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}
	change(&d)
	c := &chain{rootKey: newKey(), caKey: newKey(), ownKey: d.leafKey}
	c.root = sign(d.root, nil, nil, c.rootKey, c.rootKey)
	c.ca = sign(d.ca, c.root, d.issuerOfCA, c.caKey, c.rootKey)
	c.leaf = sign(d.leaf, c.ca, d.issuerOfLeaf, d.leafKey, c.caKey)
	d.ca.NotAfter = yesterday()
	c.expiredCA = sign(d.ca, c.root, nil, c.caKey, c.rootKey)
	c.sent, c.trusted = []*cert{c.leaf, c.ca}, []*cert{c.root}
	d.arrange(c)
	return c
}

func yesterday() time.Time { return time.Now().AddDate(0, 0, -1) }

func extend(c *cert, id asn1.ObjectIdentifier, critical bool, content any) {
	c.ExtraExtensions = append(c.ExtraExtensions,
		pkix.Extension{Id: id, Critical: critical, Value: value(asn1.Marshal(content))})
}

func tagged(tag int, content ...byte) asn1.RawValue {
	return asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: tag, IsCompound: true, Bytes: content}
}

func directory(organization string) []subtree {
	name := pkix.Name{Organization: []string{organization}}
	return []subtree{{tagged(tagDirectoryName, value(asn1.Marshal(name.ToRDNSequence()))...)}}
}

// principalName returns the alternative name that Active Directory gives to users.
func principalName(name string) asn1.RawValue {
	id := value(asn1.Marshal(asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 311, 20, 2, 3}))
	text := value(asn1.Marshal(tagged(0, value(asn1.MarshalWithParams(name, "utf8"))...)))
	return tagged(0, append(id, text...)...)
}

func inUTF8(name pkix.Name) []byte {
	sequence := name.ToRDNSequence()
	for _, set := range sequence {
		set[0].Value = asn1.RawValue{Tag: asn1.TagUTF8String, Bytes: []byte(set[0].Value.(string))}
	}
	return value(asn1.Marshal(sequence))
}

func policyWithStatement() any {
	type qualifier struct {
		ID  asn1.ObjectIdentifier
		URL string `asn1:"ia5"`
	}
	type policy struct {
		ID         asn1.ObjectIdentifier
		Qualifiers []qualifier
	}
	statement := qualifier{asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 2, 1}, "http://127.0.0.1/cps"}
	return []policy{{asn1.ObjectIdentifier{1, 2, 3, 4}, []qualifier{statement}}}
}

func constrain(c *cert, critical bool, n nameConstraints) { extend(c, oidNameConstraints, critical, n) }

func onlyFor(usage x509.ExtKeyUsage) []x509.ExtKeyUsage { return []x509.ExtKeyUsage{usage} }

func netscapeType(bits byte) asn1.BitString { return asn1.BitString{Bytes: []byte{bits}, BitLength: 2} }

func withOnlyName(name string) func(*draft) {
	return func(d *draft) {
		if net.ParseIP(name) == nil {
			d.ca.PermittedDNSDomains = []string{"example.com"}
		}
		_, network, _ := net.ParseCIDR("127.0.0.0/24")
		d.ca.PermittedIPRanges = []*net.IPNet{network}
		d.leaf.DNSNames = nil
		d.leaf.Subject.CommonName = name
	}
}

func withOnlyEmail(address string) func(*draft) {
	return func(d *draft) {
		d.ca.PermittedEmailAddresses = []string{"example.com"}
		d.leaf.DNSNames = nil
		encoded := asn1.RawValue{Tag: asn1.TagIA5String, Bytes: []byte(address)}
		d.leaf.Subject.ExtraNames = []pkix.AttributeTypeAndValue{{Type: oidEmailAddress, Value: encoded}}
	}
}

func arranged(arrange func(*chain)) func(*draft) { return func(d *draft) { d.arrange = arrange } }

var generatedChains = map[string]func(*draft){
	"plain":                  func(*draft) {},
	"leaf-expired":           func(d *draft) { d.leaf.NotAfter = yesterday() },
	"leaf-is-ca":             func(d *draft) { d.leaf.IsCA, d.leaf.BasicConstraintsValid = true, true },
	"leaf-without-usages":    func(d *draft) { d.leaf.KeyUsage, d.leaf.ExtKeyUsage = 0, nil },
	"leaf-only-enciphers":    func(d *draft) { d.leaf.KeyUsage = x509.KeyUsageKeyEncipherment },
	"leaf-only-agrees":       func(d *draft) { d.leaf.KeyUsage = x509.KeyUsageKeyAgreement },
	"leaf-for-servers":       func(d *draft) { d.leaf.ExtKeyUsage = onlyFor(x509.ExtKeyUsageServerAuth) },
	"leaf-for-clients":       func(d *draft) { d.leaf.ExtKeyUsage = onlyFor(x509.ExtKeyUsageClientAuth) },
	"leaf-for-anything":      func(d *draft) { d.leaf.ExtKeyUsage = onlyFor(x509.ExtKeyUsageAny) },
	"leaf-netscape-client":   func(d *draft) { extend(&d.leaf, oidNetscapeType, false, netscapeType(0x80)) },
	"leaf-netscape-server":   func(d *draft) { extend(&d.leaf, oidNetscapeType, false, netscapeType(0x40)) },
	"leaf-netscape-both":     func(d *draft) { extend(&d.leaf, oidNetscapeType, false, netscapeType(0xc0)) },
	"leaf-rsa-1024":          func(d *draft) { d.leafKey = value(rsa.GenerateKey(rand.Reader, 1024)) },
	"leaf-sha1":              func(d *draft) { d.leaf.SignatureAlgorithm = x509.ECDSAWithSHA1 },
	"leaf-unknown-extension": func(d *draft) { extend(&d.leaf, asn1.ObjectIdentifier{1, 2, 3}, false, 1) },
	"leaf-unknown-critical":  func(d *draft) { extend(&d.leaf, asn1.ObjectIdentifier{1, 2, 3}, true, 1) },
	"leaf-policy":            func(d *draft) { extend(&d.leaf, oidPolicies, false, policyWithStatement()) },
	"leaf-critical-policy":   func(d *draft) { extend(&d.leaf, oidPolicies, true, policyWithStatement()) },
	"leaf-list-address":      func(d *draft) { d.leaf.CRLDistributionPoints = []string{"http://127.0.0.1/ca.crl"} },
	"leaf-critical-list-address": func(d *draft) {
		address := append([]byte{0x86, 16}, "http://127.0.0.1"...)
		extend(&d.leaf, oidDistributionPoints, true,
			[]subtree{{tagged(0, value(asn1.Marshal(tagged(0, address...)))...)}})
	},
	"leaf-critical-principal-name": func(d *draft) {
		extend(&d.leaf, oidAltNames, true, []asn1.RawValue{principalName("app@example.com")})
	},
	"leaf-without-subject": func(d *draft) { d.leaf.Subject = pkix.Name{} },
	"leaf-without-subject-and-flag": func(d *draft) {
		d.leaf.Subject = pkix.Name{}
		extend(&d.leaf, oidAltNames, false, []asn1.RawValue{{Class: asn1.ClassContextSpecific, Tag: tagDNS,
			Bytes: []byte("a")}})
	},
	"leaf-other-key-id":    func(d *draft) { d.issuerOfLeaf = func(c *cert) { c.SubjectKeyId = []byte("other") } },
	"leaf-respells-issuer": func(d *draft) { d.issuerOfLeaf = func(c *cert) { c.RawSubject = inUTF8(d.ca.Subject) } },
	"ca-respells-issuer": func(d *draft) {
		d.issuerOfCA = func(c *cert) {
			c.RawSubject = inUTF8(company("ROOT  ca"))
		}
	},
	"ca-other-issuer": func(d *draft) {
		d.issuerOfCA = func(c *cert) {
			c.RawSubject = inUTF8(company("Other"))
		}
	},
	"ca-other-key-id":       func(d *draft) { d.issuerOfCA = func(c *cert) { c.SubjectKeyId = []byte("other") } },
	"ca-expired":            func(d *draft) { d.ca.NotAfter = yesterday() },
	"ca-is-no-ca":           func(d *draft) { d.ca.IsCA = false },
	"ca-without-usages":     func(d *draft) { d.ca.KeyUsage = 0 },
	"ca-may-not-sign":       func(d *draft) { d.ca.KeyUsage = x509.KeyUsageDigitalSignature },
	"ca-for-servers":        func(d *draft) { d.ca.ExtKeyUsage = onlyFor(x509.ExtKeyUsageServerAuth) },
	"ca-for-anything":       func(d *draft) { d.ca.ExtKeyUsage = onlyFor(x509.ExtKeyUsageAny) },
	"ca-critical-policy":    func(d *draft) { extend(&d.ca, oidPolicies, true, policyWithStatement()) },
	"ca-permits-domain":     func(d *draft) { d.ca.PermittedDNSDomains = []string{"example.com"} },
	"ca-forbids-domain":     func(d *draft) { d.ca.PermittedDNSDomains = []string{"example.org"} },
	"ca-permits-cn":         withOnlyName("app.example.com"),
	"ca-forbids-cn":         withOnlyName("app.example.org"),
	"ca-forbids-short-cn":   withOnlyName("admin"),
	"ca-ignores-cn":         withOnlyName("Jane Doe"),
	"ca-permits-cn-address": withOnlyName("127.0.0.1"),
	"ca-forbids-cn-address": withOnlyName("127.0.1.1"),
	"ca-permits-email":      withOnlyEmail("app@example.com"),
	"ca-forbids-email":      withOnlyEmail("app@example.org"),

	"ca-permits-subject": func(d *draft) {
		constrain(&d.ca, false, nameConstraints{Permitted: directory("example")})
	},
	"ca-permits-subject-critical": func(d *draft) {
		constrain(&d.ca, true, nameConstraints{Permitted: directory("Example")})
	},
	"ca-forbids-subject": func(d *draft) {
		constrain(&d.ca, false, nameConstraints{Permitted: directory("Exam")})
	},
	"ca-forbids-subject-critical": func(d *draft) {
		constrain(&d.ca, true, nameConstraints{Permitted: directory("Other")})
	},
	"ca-excludes-subject": func(d *draft) {
		constrain(&d.ca, true, nameConstraints{Excluded: directory("Example")})
	},
	"ca-excludes-other-subject": func(d *draft) {
		constrain(&d.ca, true, nameConstraints{Excluded: directory("Other")})
	},
	"ca-forbids-alternative-subject": func(d *draft) {
		constrain(&d.ca, false, nameConstraints{Permitted: directory("Example")})
		extend(&d.leaf, oidAltNames, false, []asn1.RawValue{directory("Other")[0].Base})
	},
	"ca-limits-unused-principal-names": func(d *draft) {
		constrain(&d.ca, true, nameConstraints{Permitted: []subtree{{principalName("@example.com")}}})
	},
	"ca-limits-principal-names": func(d *draft) {
		constrain(&d.ca, false, nameConstraints{Permitted: []subtree{{principalName("@example.com")}}})
		extend(&d.leaf, oidAltNames, false, []asn1.RawValue{principalName("app@example.com")})
	},

	"root-expired":        func(d *draft) { d.root.NotAfter = yesterday() },
	"root-allows-no-ca":   func(d *draft) { d.root.MaxPathLenZero = true },
	"root-forbids-domain": func(d *draft) { d.root.PermittedDNSDomains = []string{"example.org"} },
	"root-permits-subject-critical": func(d *draft) {
		constrain(&d.root, true, nameConstraints{Permitted: directory("Example")})
	},
	"root-forbids-subject": func(d *draft) {
		constrain(&d.root, false, nameConstraints{Permitted: directory("Other")})
	},
	"root-forbids-subject-critical": func(d *draft) {
		constrain(&d.root, true, nameConstraints{Permitted: directory("Other")})
	},

	"sent-with-root":       arranged(func(c *chain) { c.sent = []*cert{c.leaf, c.ca, c.root} }),
	"sent-out-of-order":    arranged(func(c *chain) { c.sent = []*cert{c.leaf, c.root, c.ca} }),
	"sent-without-ca":      arranged(func(c *chain) { c.sent = []*cert{c.leaf} }),
	"sent-with-both-cas":   arranged(func(c *chain) { c.sent = []*cert{c.leaf, c.expiredCA, c.ca} }),
	"trusts-only-ca":       arranged(func(c *chain) { c.trusted = []*cert{c.ca} }),
	"trusts-only-leaf":     arranged(func(c *chain) { c.trusted = []*cert{c.leaf} }),
	"trusts-expired-ca":    arranged(func(c *chain) { c.trusted = []*cert{c.expiredCA, c.root} }),
	"trusts-both-cas":      arranged(func(c *chain) { c.trusted = []*cert{c.expiredCA, c.ca, c.root} }),
	"trusts-another-chain": arranged(func(c *chain) { c.trusted = []*cert{generate(func(*draft) {}).root} }),
}

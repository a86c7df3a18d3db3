// Package certs makes certificates for tests, and the stores and properties with which
// nodes and Java clients use them. It also makes access tokens.
package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"net"
	"time"
)

// CA signs certificates.
type CA struct {
	Cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// Identity is a private key with the certificate for it.
type Identity struct {
	Cert *x509.Certificate
	Key  *ecdsa.PrivateKey
	CA   *CA
	// PlainKey leaves the private key in PEM files without encryption. Java 17 cannot read the
	// encryption that gregor and OpenSSL use.
	PlainKey bool
}

// NewCA returns a certificate authority with a new key.
func NewCA(name string) (*CA, error) { return NewCAUntil(name, nil, time.Time{}) }

// NewCAUntil returns a certificate authority that parent has signed, or a self-signed one if parent is nil. Its
// certificate expires at the time end, or after a day if end is zero.
func NewCAUntil(name string, parent *CA, end time.Time) (*CA, error) {
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true,
		KeyUsage:  x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		NotBefore: time.Unix(0, 0), NotAfter: end}
	id, err := issue(template, parent)
	if err != nil {
		return nil, err
	}
	return &CA{Cert: id.Cert, key: id.Key}, nil
}

// Issue returns an identity for a node or a client. The certificate is valid for localhost and
// 127.0.0.1 for a day. The second parameter may be a function that alters the certificate before it is
// signed, or nil. If ca is nil, the certificate is self-signed.
func (ca *CA) Issue(name string, change func(*x509.Certificate)) (*Identity, error) {
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name, Organization: []string{"gregor"}},
		DNSNames: []string{"localhost"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	if change != nil {
		change(template)
	}
	return issue(template, ca)
}

// issue creates an identity from the template. The certificate is signed with the key of ca, or with
// its own key if ca is nil.
func issue(template *x509.Certificate, ca *CA) (*Identity, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	if template.SerialNumber, err = rand.Int(rand.Reader, big.NewInt(1<<62)); err != nil {
		return nil, err
	}
	if template.NotAfter.IsZero() {
		template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(24*time.Hour)
	}
	parent, signer := template, key
	if ca != nil {
		parent, signer = ca.Cert, ca.key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	if err != nil {
		return nil, err
	}
	cert, err := x509.ParseCertificate(der)
	return &Identity{Cert: cert, Key: key, CA: ca}, err
}

// Client returns the configuration of a Go client that has the identity and trusts its CA.
func (i *Identity) Client() *tls.Config {
	c := i.CA.Client()
	c.Certificates = []tls.Certificate{{Certificate: [][]byte{i.Cert.Raw}, PrivateKey: i.Key}}
	return c
}

// Client returns the configuration of a Go client that trusts ca and has no certificate.
func (ca *CA) Client() *tls.Config {
	pool := x509.NewCertPool()
	pool.AddCert(ca.Cert)
	return &tls.Config{RootCAs: pool, ServerName: "localhost"}
}
